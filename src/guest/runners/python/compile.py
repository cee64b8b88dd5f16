"""Compiles the files of the runner for `boot.py`: from JSON on stdin to `marshal` on stdout."""

import sys

# `-c` puts the working directory on the path, where a file could hide a standard module.
if sys.path[0] == "":
    del sys.path[0]

import json
import marshal

if sys.implementation.name != "cpython":
    sys.exit(f"it is {sys.implementation.name}, not CPython")

sources: "dict[str, str]" = json.load(sys.stdin.buffer)
codes = {name: compile(text, f"<{name}>", "exec") for name, text in sources.items()}
sys.stdout.buffer.write(marshal.dumps(codes))
