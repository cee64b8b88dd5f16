"""Patches standard modules as the program imports them, and hides the path of the program."""

from __future__ import annotations

import os
import sys
from functools import partial
from importlib.machinery import BuiltinImporter, PathFinder, SourceFileLoader
from types import BuiltinFunctionType, FunctionType

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from importlib.machinery import ModuleSpec
    from types import CodeType, ModuleType
    from typing import Any

    Patch = Callable[[Any], None]

# These wait in native code. A program that treats them as optional runs without them.
NATIVE_EVENT_LOOPS = {"uvloop", "gevent"}

# The runner starts without `site`, so the path has little more than the standard library.
_standard_path = list(sys.path)
_patches: dict[str, Patch] = {}


def install(program_folder: str) -> None:
    sys.meta_path.insert(0, Finder())
    _shorten_file_names(os.path.join(program_folder, ""))


def after_import(name: str, patch: Patch) -> None:
    """Calls `patch` with the standard module `name`, before any other code can use the module."""
    if name in sys.modules:
        patch(sys.modules[name])
    else:
        _patches[name] = patch


def after_import_load(name: str, runner_module: str, function: str) -> None:
    """Like `after_import`, for a function in a module of the runner that is not yet loaded."""

    def patch(module: ModuleType) -> None:
        loaded = __import__(f"{__package__}.{runner_module}", fromlist=[function])
        getattr(loaded, function)(module)

    after_import(name, patch)


def replace(module: object, **attributes: object) -> None:
    """Replaces those of the attributes that the module has in this version and on this system."""
    for name, value in attributes.items():
        if not hasattr(module, name):
            continue

        if isinstance(getattr(module, name), BuiltinFunctionType) and type(value) is FunctionType:
            value = BuiltinFunction(value, name)

        setattr(module, name, value)


class BuiltinFunction(partial):  # type: ignore[type-arg]
    """A function that does not become a method in a class, as in `converter = time.gmtime`."""

    def __new__(cls, function: Callable[..., object], name: str) -> Any:
        instance = super().__new__(cls, function)
        vars(instance).update(__name__=name, __qualname__=name)
        return instance

    def __get__(self, instance: object, owner: object = None) -> BuiltinFunction:
        return self

    def __repr__(self) -> str:
        return f"<built-in function {vars(self)['__name__']}>"


class Finder:
    def find_spec(
        self, name: str, path: Sequence[str] | None, target: object = None
    ) -> ModuleSpec | None:
        if name in NATIVE_EVENT_LOOPS:
            raise ImportError(f"atropos cannot simulate {name}: it waits in native code", name=name)
        if name not in _patches:
            return None

        spec = BuiltinImporter.find_spec(name) or PathFinder.find_spec(name, path)
        if spec is None or not _is_standard(spec):
            return None

        spec.loader = PatchingLoader(spec.loader, _patches[name])  # type: ignore[assignment]
        return spec


class PatchingLoader:
    def __init__(self, loader: Any, patch: Patch) -> None:
        self.loader = loader
        self.patch = patch

    def __getattr__(self, name: str) -> Any:
        return getattr(self.loader, name)

    def exec_module(self, module: ModuleType) -> None:
        self.loader.exec_module(module)
        self.patch(module)


def _is_standard(spec: ModuleSpec) -> bool:
    """The program may have a module of its own with a standard name, such as `queue.py`."""
    if spec.origin == "built-in":
        return True

    folder = os.path.dirname(spec.origin or "")
    for _ in range(spec.name.count(".")):
        folder = os.path.dirname(folder)

    return folder in _standard_path


def _shorten_file_names(prefix: str) -> None:
    """Makes tracebacks equal in all checkouts. Python finds the source lines through `sys.path`."""
    get_cached_code = SourceFileLoader.get_code

    def get_code(loader: SourceFileLoader, name: str) -> CodeType | None:
        # A virtual environment can be in the program's folder. Its modules keep their caches.
        relative_path = loader.path.removeprefix(prefix)
        if not relative_path.startswith(name.replace(".", os.sep)):
            return get_cached_code(loader, name)

        return compile(loader.get_data(loader.path), relative_path, "exec", dont_inherit=True)

    replace(SourceFileLoader, get_code=get_code)
