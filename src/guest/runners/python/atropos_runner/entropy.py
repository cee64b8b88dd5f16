"""Derives all random numbers from the seed: `os.urandom`, `random`, `secrets` and `uuid`."""

from __future__ import annotations

import os
import sys
from _random import Random

from . import imports

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

# As in Maelstrom, all nodes have one host. This is a locally administered address.
MAC_ADDRESS = 0x02_00_00_00_00_01

_generator = Random(0)


def install() -> None:
    for module in (os, sys.modules["posix"]):
        imports.replace(module, urandom=urandom, getrandom=lambda size, flags=0: urandom(size))

    imports.after_import("random", _patch_random)
    imports.after_import("uuid", _patch_uuid)


def start(seed: int) -> None:
    """Forgets all earlier draws. Start-up files of installed packages may have made some."""
    _generator.seed(seed)

    # The shared generator has a seed of its own, whenever `random` is imported.
    shared_seed = draw_bits(128)
    imports.after_import("random", lambda random: _patch_random(random, shared_seed))


def draw_bits(count: int) -> int:
    return _generator.getrandbits(count)


def urandom(size: int) -> bytes:
    if size < 0:
        raise ValueError("negative argument not allowed")

    return draw_bits(8 * size).to_bytes(size, "little")


def _patch_random(random: Any, shared_seed: int = 0) -> None:
    seed_explicitly = random.Random.seed

    def seed(generator: object, a: object = None, version: int = 2) -> None:
        seed_explicitly(generator, draw_bits(128) if a is None else a, version)

    random.Random.seed = seed
    random.seed = random._inst.seed
    random.seed(shared_seed)


def _patch_uuid(uuid: Any) -> None:
    # Without the native generator, `uuid1` uses `time` and `random`.
    imports.replace(uuid, _generate_time_safe=None, _UuidCreate=None, _node=MAC_ADDRESS)
