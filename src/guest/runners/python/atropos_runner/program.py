"""Installs the simulation, runs the program as `__main__`, and ends the process as Python does."""

from __future__ import annotations

import atexit
import builtins
import gc
import os
import site
import sys
from importlib.machinery import SourceFileLoader
from types import ModuleType

from . import (
    clocks,
    entropy,
    files,
    fork_server,
    host,
    imports,
    link,
    pipes,
    scheduler,
    signals,
    threads,
)

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import BinaryIO, NoReturn

# Separates the program's random numbers from the scheduler's, as the seed has 64 bits.
ENTROPY_STREAM = 1 << 64
PID_BITS = 24


def run(events: BinaryIO) -> NoReturn:
    del sys.argv[0]
    path = os.path.realpath(sys.argv[0])
    folder = os.path.dirname(path)

    gc.disable()
    link.connect(events)
    _install(folder)
    resources = fork_server.IS_REQUESTED and fork_server.describe_resources()

    # Python was started without `site`, whose start-up files can import `threading` or `random`.
    site.main()

    if fork_server.IS_REQUESTED:
        # The simulator then starts each node by itself.
        if fork_server.describe_resources() != resources:
            _exit(1)
        fork_server.serve()

    _, monotonic_ns, wall_ns, seed = link.read_start()
    sys.path.insert(0, folder)

    scheduler.start(int(monotonic_ns), int(wall_ns), int(seed))
    entropy.start(ENTROPY_STREAM + int(seed))
    host.start(entropy.draw_bits(PID_BITS))

    code = _run_main(path)
    if code == 0:
        _join_threads()
    atexit._run_exitfuncs()

    for file in (sys.stdout, sys.stderr):
        if file is not None and not getattr(file, "closed", False):
            file.flush()
    _exit(code)


def _install(folder: str) -> None:
    imports.install(folder)
    threads.install()
    clocks.install()
    entropy.install()
    pipes.install()
    files.install()
    host.install()
    signals.install()

    imports.replace(os, _exit=_exit, sched_yield=lambda: clocks.sleep(0))
    imports.after_import_load("select", "readiness", "patch_select")
    imports.after_import_load("selectors", "selector", "patch_selectors")
    imports.after_import_load("asyncio.futures", "event_loop", "patch_futures")
    imports.after_import_load("asyncio.tasks", "event_loop", "patch_tasks")
    imports.after_import_load("asyncio.selector_events", "event_loop", "patch_selector_events")
    imports.after_import_load("asyncio.base_events", "executor", "patch_base_events")


def _run_main(path: str) -> int:
    """Returns the exit code."""
    loader = SourceFileLoader("__main__", path)
    module = ModuleType("__main__")
    vars(module).update(__file__=path, __cached__=None, __loader__=loader, __builtins__=builtins)
    sys.modules["__main__"] = module

    try:
        code = compile(loader.get_data(path), os.path.basename(path), "exec", dont_inherit=True)
        exec(code, vars(module))  # noqa: S102
    except SystemExit as request:
        if request.code is None or isinstance(request.code, int):
            return (request.code or 0) % 256

        print(request.code, file=sys.stderr)
        return 1
    except BaseException as error:  # noqa: BLE001
        # The first frame is this function.
        error.__traceback__ = error.__traceback__ and error.__traceback__.tb_next
        sys.excepthook(type(error), error, error.__traceback__)
        host.excuse(error)
        return 1

    return 0


def _join_threads() -> None:
    threading = sys.modules.get("threading")
    if threading is not None:
        threading._shutdown()


def _exit(status: int) -> NoReturn:
    pipes.stdout.close()
    pipes.stderr.close()
    link.exit_process(status)
