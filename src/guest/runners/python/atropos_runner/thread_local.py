"""Replaces `threading.local`, as one real thread runs many of the program's threads in turn."""

from __future__ import annotations

from _weakref import ref

from . import scheduler

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any


class Local:
    """Each access first installs the attributes of the current thread."""

    __slots__ = ("__dict__", "__weakref__", "_atropos_arguments", "_atropos_attributes")

    def __new__(cls, /, *arguments: object, **options: object) -> Any:
        instance = object.__new__(cls)
        object.__setattr__(instance, "_atropos_arguments", (arguments, options))
        object.__setattr__(instance, "_atropos_attributes", {})
        _add_attributes(instance)

        return instance

    def __getattribute__(self, name: str) -> Any:
        _select_attributes(self)
        return object.__getattribute__(self, name)

    def __setattr__(self, name: str, value: object) -> None:
        _select_attributes(self)
        object.__setattr__(self, name, value)

    def __delattr__(self, name: str) -> None:
        _select_attributes(self)
        object.__delattr__(self, name)


def _select_attributes(local: Local) -> None:
    attributes = object.__getattribute__(local, "_atropos_attributes")
    is_first_access = scheduler.current.ident not in attributes
    if is_first_access:
        _add_attributes(local)

    object.__setattr__(local, "__dict__", attributes[scheduler.current.ident])

    if is_first_access:
        arguments, options = object.__getattribute__(local, "_atropos_arguments")
        type(local).__init__(local, *arguments, **options)


def _add_attributes(local: Local) -> None:
    object.__getattribute__(local, "_atropos_attributes")[scheduler.current.ident] = {}
    reference = ref(local)

    def remove_attributes() -> None:
        survivor = reference()
        if survivor is not None:
            object.__setattr__(survivor, "__dict__", {})
            del object.__getattribute__(survivor, "_atropos_attributes")[scheduler.current.ident]

    if scheduler.current is not scheduler.main:
        scheduler.current.tasks.append(remove_attributes)
