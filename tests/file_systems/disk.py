"""A real file system on a disk with a volatile cache, whose power can be cut in hindsight."""

import errno
import fcntl
import itertools
import multiprocessing
import os
import random
import signal
import struct
import subprocess
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

from calls import call, libc
from recorder import BLOCK_BYTES, Event, read_events, serve

LOOP_CONFIGURE = 0x4C0A
LOOP_CTL_GET_FREE = 0x4C82
LO_FLAGS_AUTOCLEAR = 4
BLKFLSBUF = 0x1261
CLONE_NEWNS = 0x20000
MS_REC = 0x4000
MS_PRIVATE = 0x40000
MNT_DETACH = 2

# The command that makes each file system, and the smallest disk that it accepts, in MiB.
FILE_SYSTEMS = {
    "ext4": (
        "mkfs.ext4 -q -T default -b 4096 -E nodiscard,lazy_itable_init=0,lazy_journal_init=0",
        16,
    ),
    "xfs": ("mkfs.xfs -q -K -s size=4096", 300),
    "btrfs": ("mkfs.btrfs -q -K -m single", 128),
}

# The blocks of a disk by their offsets. All others have zeros.
Image = dict[int, bytes]


@dataclass
class Cut:
    """What a power cut leaves on the disk."""

    image: Image
    # The last position of the log at which the cut can fall.
    latest: int


class Device:
    """A loop device on `file`, which shows the bytes of `backing`."""

    def __init__(self, file: Path, backing: Path, stack: ExitStack) -> None:
        self.backing = os.open(backing, os.O_RDWR)
        self.descriptor, self.path = attach_loop_device(file)
        stack.callback(os.close, self.backing)
        stack.callback(os.close, self.descriptor)

    def load(self, image: Image) -> None:
        fcntl.ioctl(self.descriptor, BLKFLSBUF)

        size = os.fstat(self.backing).st_size
        os.ftruncate(self.backing, 0)
        os.ftruncate(self.backing, size)
        for offset, block in image.items():
            os.pwrite(self.backing, block, offset)


class Disk:
    """Keeps its files in the empty folder `work`, which should be in memory."""

    def __init__(self, kind: str, work: Path, stack: ExitStack, mebibytes: int = 0) -> None:
        command, min_mebibytes = FILE_SYSTEMS[kind]
        self.kind = kind
        self.folder, self.log, self.stall = work / "mounted", work / "log", work / "stall"
        recorded, crashed, fuse = work / "recorded", work / "crashed", work / "fuse"

        self.folder.mkdir()
        fuse.mkdir()
        self.log.touch()
        for file in (recorded, crashed):
            file.touch()
            os.truncate(file, max(mebibytes, min_mebibytes) << 20)

        self.empty = make_file_system(command, recorded)
        # With this feature, ext4 has only small folios (`ext4_should_enable_large_folio`), as before Linux 6.16.
        self.empty_with_small_folios = (
            make_file_system(f"{command} -F -O verity", recorded) if kind == "ext4" else self.empty
        )

        start_recorder(recorded, self.log, self.stall, fuse, stack)
        self.recorded = Device(fuse / "disk", recorded, stack)
        self.crashed = Device(crashed, crashed, stack)

    @contextmanager
    def record(self, image: Image) -> Iterator[Path]:
        """Mounts `image`, and logs all writes from then on."""
        os.truncate(self.log, 0)
        with self.mount(self.recorded, image):
            yield self.folder
            self.stall.unlink(missing_ok=True)

    @contextmanager
    def recover(self, image: Image) -> Iterator[Path]:
        """Mounts `image`, which replays its journal."""
        with self.mount(self.crashed, image):
            yield self.folder

    @contextmanager
    def mount(self, device: Device, image: Image) -> Iterator[None]:
        device.load(image)
        folder = bytes(self.folder)
        call(libc.mount(bytes(device.path), folder, self.kind.encode(), 0, None))
        try:
            yield
        finally:
            call(libc.umount(folder))

    def tell(self) -> int:
        """Returns the position of the log."""
        return self.log.stat().st_size

    def replay(self, image: Image) -> Image:
        """Returns `image` with all writes of the log."""
        return apply(image, list(read_events(self.log.read_bytes())))

    def list_cuts(
        self, image: Image, start: int, end: int, limit: int, draws: random.Random
    ) -> Iterator[Cut]:
        """Lists the cuts between two positions of the log, which began with `image`.

        Any of the writes since the last flush can survive. Before each flush, and at the end,
        up to `limit` of their subsets are tried.
        """
        events = [event for event in read_events(self.log.read_bytes()) if event.position <= end]
        cached: list[Event] = []

        for event in [*events, Event(end + 1, 0, b"")]:
            if event.data:
                cached.append(event)
                continue

            if event.position > start:
                for kept in choose_subsets(cached, limit, draws):
                    yield Cut(apply(image, kept), event.position - 1)

            image, cached = apply(image, cached), []


def isolate_mounts() -> None:
    """The mounts of this process stay invisible to others, and end with it."""
    # As after Ctrl-C, the images are then removed.
    signal.signal(signal.SIGTERM, signal.default_int_handler)

    call(libc.unshare(CLONE_NEWNS))
    call(libc.mount(None, b"/", None, MS_REC | MS_PRIVATE, None))


def start_recorder(image: Path, log: Path, stall: Path, folder: Path, stack: ExitStack) -> None:
    process = multiprocessing.Process(target=serve, args=(image, log, stall, folder))
    process.start()
    stack.callback(process.join)
    stack.callback(libc.umount2, bytes(folder), MNT_DETACH)

    while not os.path.ismount(folder):
        if not process.is_alive():
            raise RuntimeError("the recorder has not started; it needs /dev/fuse")
        time.sleep(0.01)


def attach_loop_device(file: Path) -> tuple[int, Path]:
    """The device detaches itself when the returned descriptor is closed."""
    with open("/dev/loop-control", "rb") as control, open(file, "r+b") as backing:
        # `struct loop_config`: the file, the size of a sector, and `lo_flags`.
        config = struct.pack("<II52xI240x", backing.fileno(), BLOCK_BYTES, LO_FLAGS_AUTOCLEAR)

        while True:
            path = Path(f"/dev/loop{fcntl.ioctl(control, LOOP_CTL_GET_FREE)}")
            descriptor = os.open(path, os.O_RDWR)
            try:
                fcntl.ioctl(descriptor, LOOP_CONFIGURE, config)
                return descriptor, path
            except OSError as error:
                os.close(descriptor)
                # Another process has taken the device first.
                if error.errno != errno.EBUSY:
                    raise


def make_file_system(command: str, file: Path) -> Image:
    subprocess.run([*command.split(), file], check=True, stdout=subprocess.DEVNULL)

    with open(file, "rb") as source:
        blocks = enumerate(iter(lambda: source.read(BLOCK_BYTES), b""))
        zeros = bytes(BLOCK_BYTES)
        return {number * BLOCK_BYTES: block for number, block in blocks if block != zeros}


def apply(image: Image, events: list[Event]) -> Image:
    return image | {event.offset: event.data for event in events if event.data}


def choose_subsets(writes: list[Event], limit: int, draws: random.Random) -> list[list[Event]]:
    """Returns all subsets if there are at most `limit`. Otherwise none, all, and random ones."""
    if 2 ** len(writes) <= limit:
        sizes = range(len(writes) + 1)
        return [list(kept) for size in sizes for kept in itertools.combinations(writes, size)]

    drawn = [[write for write in writes if draws.random() < 0.5] for _ in range(limit - 2)]
    return [[], writes, *drawn]
