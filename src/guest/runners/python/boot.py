"""Loads the compiled runner from stdin, and starts it. Python gets this text with `-c`."""

import sys

# `-c` puts the working directory on the path, where a file could hide a standard module.
if sys.path[0] == "":
    del sys.path[0]

# Nearly every program needs `json`, which a fork server thus imports only once.
import json  # noqa: F401
import marshal
import os
from importlib.machinery import ModuleSpec
from types import CodeType, ModuleType


class Importer:
    """Imports the files of the runner from memory."""

    def __init__(self, files: "dict[str, CodeType]") -> None:
        self.files = files

    def find_spec(self, name: str, path: object, target: object = None) -> "ModuleSpec | None":
        stem = name.replace(".", "/")
        for file in (f"{stem}.py", f"{stem}/__init__.py"):
            if file in self.files:
                spec = ModuleSpec(name, self, origin=file)  # type: ignore[arg-type]
                if file.endswith("/__init__.py"):
                    spec.submodule_search_locations = []
                return spec

        return None

    def create_module(self, spec: ModuleSpec) -> None:
        return None

    def exec_module(self, module: ModuleType) -> None:
        assert module.__spec__ and module.__spec__.origin
        exec(self.files[module.__spec__.origin], vars(module))  # noqa: S102


def boot() -> None:
    events = os.fdopen(os.dup(0), "rb")
    size = int(events.readline())
    sys.meta_path.insert(0, Importer(marshal.loads(events.read(size))))

    from atropos_runner import program

    program.run(events)


boot()
