"""Executes the calls of a program as system calls, and describes the files that it leaves."""

import ctypes
import errno
import fcntl
import itertools
import mmap
import os
from contextlib import ExitStack
from pathlib import Path

libc = ctypes.CDLL(None, use_errno=True)

PAGE = 4096
MAX_FILE_BYTES = 3 * PAGE

SYNC_FILE_RANGE_WRITE = 2
SYNC_FILE_RANGE_WRITE_AND_WAIT = 7
FALLOC_FL_KEEP_SIZE = 1
MS_SYNC = 4
BTRFS_IOC_START_SYNC = 0x8008_9418
BTRFS_IOC_WAIT_SYNC = 0x4008_9416

FLAGS_OF_WRITES = {
    "append": os.O_APPEND,
    "direct": os.O_DIRECT,
    "dsync": os.O_DSYNC,
    "sync": os.O_SYNC,
}
WAYS_OF_WRITES = ["", "mapped", *FLAGS_OF_WRITES]


class Journal:
    """Commits the running transaction of the journal, as its timer does."""

    def __init__(self, mounted: Path, stack: ExitStack) -> None:
        self.bystander = os.open(mounted / "bystander", os.O_RDWR | os.O_CREAT)
        stack.callback(os.close, self.bystander)

    def commit(self) -> None:
        os.utime(self.bystander)
        os.fsync(self.bystander)

        # btrfs has only logged that one file.
        try:
            transaction = fcntl.ioctl(self.bystander, BTRFS_IOC_START_SYNC, bytes(8))
            fcntl.ioctl(self.bystander, BTRFS_IOC_WAIT_SYNC, transaction)
        except OSError as error:
            if error.errno != errno.ENOTTY:
                raise


class Process:
    """Keeps all descriptors and mappings until `stack` ends, because a `close` can start writes."""

    def __init__(self, folder: Path, stack: ExitStack) -> None:
        self.folder = folder
        self.stack = stack
        # The inode and the offset of each written page, and a descriptor of its file.
        self.written_pages: dict[tuple[int, int], int] = {}

    def execute(self, words: list[str]) -> None:
        path = self.folder / "".join(words[1:2])

        match words:
            case ["create", _]:
                self.open(path, os.O_RDWR | os.O_CREAT | os.O_EXCL)
            case ["mkdir", _]:
                path.mkdir()
            case ["rmdir", _]:
                path.rmdir()
            case ["rename", _, target]:
                path.rename(self.folder / target)
            case ["link", _, target]:
                os.link(path, self.folder / target)
            case ["unlink", _]:
                path.unlink()
            case ["write", _, offset, letter, count, *way] if "".join(way) in WAYS_OF_WRITES:
                self.write(path, int(offset), letter.encode() * int(count), "".join(way))
            case ["truncate", _, size]:
                self.truncate(path, int(size))
            case ["allocate", _, offset, count, *keeps] if keeps in ([], ["keep"]):
                mode = FALLOC_FL_KEEP_SIZE if keeps else 0
                call(libc.fallocate(self.open(path), mode, *to_longs(offset, count)))
            case ["close", _]:
                os.close(os.open(path, os.O_RDWR))
            case ["fsync", _]:
                os.fsync(self.open(path, os.O_RDONLY))
            case ["fdatasync", _]:
                os.fdatasync(self.open(path))
            case ["syncfs", _]:
                call(libc.syncfs(self.open(path, os.O_RDONLY)))
            case ["msync", _, offset, count]:
                self.sync_mapping(path, int(offset), int(count))
            case ["writeout", _, offset, count, *starts] if starts in ([], ["start"]):
                write_out(self.open(path), int(offset), int(count), waits=not starts)
            case _:
                raise ValueError(f"unknown call: {' '.join(words)}")

    def open(self, path: Path, flags: int = os.O_RDWR) -> int:
        descriptor = os.open(path, flags)
        self.stack.callback(os.close, descriptor)
        return descriptor

    def write(self, path: Path, offset: int, data: bytes, way: str) -> None:
        descriptor = self.open(path, os.O_RDWR | FLAGS_OF_WRITES.get(way, 0))

        # Within one tick of the clock, a write changes the time of a file only if someone has read it.
        inode = os.fstat(descriptor).st_ino
        for start in range(offset - offset % PAGE, offset + len(data), PAGE):
            self.written_pages[inode, start] = descriptor

        if way == "mapped":
            mapping = self.stack.enter_context(mmap.mmap(descriptor, 0))
            mapping.madvise(mmap.MADV_RANDOM)
            mapping[offset : offset + len(data)] = data
            return

        # `O_DIRECT` needs aligned memory.
        with mmap.mmap(-1, len(data)) as aligned:
            aligned.write(data)
            os.pwrite(descriptor, aligned, offset)

    def truncate(self, path: Path, size: int) -> None:
        descriptor = self.open(path)
        os.ftruncate(descriptor, size)

        # Linux clears the rest of the last page.
        if size % PAGE:
            self.written_pages[os.fstat(descriptor).st_ino, size - size % PAGE] = descriptor

    def sync_mapping(self, path: Path, offset: int, count: int) -> None:
        # Python maps nothing behind the end of a file.
        libc.mmap.restype = ctypes.c_void_p
        size, zero = to_longs(MAX_FILE_BYTES, 0)
        protection = mmap.PROT_READ | mmap.PROT_WRITE
        start = libc.mmap(None, size, protection, mmap.MAP_SHARED, self.open(path), zero)
        self.stack.callback(libc.munmap, ctypes.c_void_p(start), size)

        call(libc.msync(ctypes.c_void_p(start + offset), *to_longs(count), MS_SYNC))


def call(result: int) -> None:
    if result != 0:
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number))


def to_longs(*numbers: int | str) -> list[ctypes.c_long]:
    return [ctypes.c_long(int(number)) for number in numbers]


def write_out(descriptor: int, offset: int, count: int, waits: bool) -> None:
    flags = SYNC_FILE_RANGE_WRITE_AND_WAIT if waits else SYNC_FILE_RANGE_WRITE
    call(libc.sync_file_range(descriptor, *to_longs(offset, count), flags))


def split_calls(text: str) -> list[list[str]]:
    return [one.split() for one in text.split(";") if one.strip()]


def describe_state(folder: Path) -> str:
    """Returns a text such as `d/ f=100a3996_`: each run of equal bytes, with `_` for zeros."""
    parts = []

    for path in sorted(folder.rglob("*")):
        name = path.relative_to(folder)
        if path.is_dir():
            parts.append(f"{name}/")
            continue

        runs = itertools.groupby(path.read_bytes().replace(b"\0", b"_").decode("latin-1"))
        parts.append(f"{name}=" + "".join(f"{len(list(run))}{byte}" for byte, run in runs))
    return " ".join(parts) or "nothing"
