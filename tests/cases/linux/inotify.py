#!/usr/bin/env python3
"""Prints the events of `inotify` after each kind of change. Linux and a host must print the same."""

import ctypes
import errno
import fcntl
import mmap
import os
import select
import signal
import socket
import struct
import subprocess
import sys
import termios
import threading

ACCESS, MODIFY, ATTRIB, CLOSE_WRITE, CLOSE_NOWRITE, OPEN = (1 << bit for bit in range(6))
MOVED_FROM, MOVED_TO, CREATE, DELETE, DELETE_SELF, MOVE_SELF = (1 << bit for bit in range(6, 12))
ONLYDIR, DONT_FOLLOW, MASK_CREATE, MASK_ADD, ONESHOT = (1 << bit for bit in (24, 25, 28, 29, 31))
ALL = 0xFFF
CHANGES = ALL & ~(ACCESS | OPEN | CLOSE_NOWRITE)
HEADER = struct.Struct("iIII")

libc = ctypes.CDLL(None, use_errno=True)
cookies = [0]


def check(result):
    return result if result >= 0 else errno.errorcode[ctypes.get_errno()]


def watch(queue, path, mask):
    return check(libc.inotify_add_watch(queue, path.encode(), ctypes.c_uint32(mask)))


def attempt(call, *arguments):
    try:
        return call(*arguments)
    except OSError as error:
        return errno.errorcode[error.errno]


def decode(data):
    events = []
    while data:
        number, mask, cookie, size = HEADER.unpack_from(data)
        name, data = data[HEADER.size :][:size], data[HEADER.size + size :]

        if cookie not in cookies:
            cookies.append(cookie)
        events.append((number, hex(mask), cookies.index(cookie), name.rstrip(b"\0").decode()))
    return events


def count_bytes(queue):
    return struct.unpack("i", fcntl.ioctl(queue, termios.FIONREAD, bytes(4)))[0]


def show(label, queue):
    size = count_bytes(queue)
    print("=", label, size, decode(os.read(queue, size) if size else b""))


def run(script):
    subprocess.run(["sh", "-c", script], check=True)


def change_files():
    queue = libc.inotify_init1(os.O_NONBLOCK)
    os.makedirs("a/inner")
    os.mkdir("b")
    print("=", watch(queue, "a", ALL), watch(queue, "b", ALL))

    file = os.open("a/file", os.O_CREAT | os.O_RDWR)
    show("create", queue)
    print("=", watch(queue, "a/file", ALL))
    unix = socket.socket(socket.AF_UNIX)

    for label, change in {
        "write": lambda: (os.write(file, b"one"), os.write(file, b"two")),
        "read": lambda: os.pread(file, 3, 0),
        "sync": lambda: os.fsync(file),
        "stat": lambda: os.stat("a/file"),
        "ftruncate": lambda: os.ftruncate(file, 8_192),
        "truncate": lambda: os.truncate("a/file", 4_096),
        "fallocate within": lambda: os.posix_fallocate(file, 0, 100),
        "fallocate beyond": lambda: os.posix_fallocate(file, 0, 10_000),
        "chmod": lambda: os.chmod("a/file", 0o600),
        "chown": lambda: os.chown("a/file", os.getuid(), -1),
        "chown of nothing": lambda: os.chown("a/file", -1, -1),
        "utime": lambda: os.utime("a/file", (1, 2)),
        "futimens": lambda: os.utime(file),
        "one time": lambda: run("touch -c -m a/file; touch -c -a a/file"),
        "empty": lambda: os.close(os.open("a/file", os.O_WRONLY | os.O_TRUNC)),
        "copy of descriptor": lambda: os.close(os.dup(file)),
        "link": lambda: os.link("a/file", "b/second"),
        "symlink": lambda: os.symlink("file", "a/link"),
        "times of link": lambda: os.utime("a/link", follow_symlinks=False),
        "rename": lambda: os.rename("a/file", "a/new"),
        "move": lambda: os.rename("a/new", "b/new"),
        "move folder": lambda: os.rename("a/inner", "outer"),
        "below": lambda: os.makedirs("a/x/y"),
        "fifo": lambda: os.mkfifo("a/fifo"),
        "bind": lambda: unix.bind("a/socket"),
        "list": lambda: os.listdir("a"),
        "failure": lambda: attempt(os.rmdir, "a/x"),
        "unlink": lambda: (os.unlink("b/new"), os.unlink("b/second")),
        "last close": lambda: os.close(file),
        "shell": lambda: run("echo text > b/other; rm b/other"),
        "rmdir": lambda: os.rmdir("b"),
    }.items():
        change()
        show(label, queue)
    os.close(queue)


def control_watches():
    queue = libc.inotify_init1(os.O_NONBLOCK | os.O_CLOEXEC)
    run("mkdir c; : > c/file; ln -s file c/link")

    print("=", check(libc.inotify_init1(1)), os.get_inheritable(queue))
    print("=", attempt(os.read, queue, 100), attempt(os.read, queue, 0))
    print("=", attempt(os.write, queue, bytes(8)), attempt(os.pread, queue, 100, 0))
    print("=", watch(queue, "missing", ALL), watch(queue, "c/file", ALL | ONLYDIR))
    print("=", watch(queue, "c", 0), watch(queue, "/usr", 0), watch(queue, "", ALL))
    print("=", watch(0, "c", ALL), watch(900, "c", ALL), check(libc.inotify_rm_watch(queue, 7)))
    print("=", [watch(queue, "c/link", mask) for mask in (MODIFY, MODIFY | DONT_FOLLOW)])
    print("=", [watch(queue, "c/file", ATTRIB | flag) for flag in (MASK_CREATE, MASK_ADD)])
    print("=", watch(queue, "c", CREATE | ONESHOT), watch(queue, "/usr", CHANGES))

    run("echo text > c/file; chmod 600 c/file; mkdir c/first c/second")
    print("=", attempt(os.read, queue, HEADER.size - 1), decode(os.read(queue, HEADER.size)))
    show("masks", queue)

    print("=", [check(libc.inotify_rm_watch(queue, number)) for number in (1, 4, 4)])
    show("removed", queue)
    os.close(queue)


def wait_for_events():
    """The second thread changes the folder only once the first one lets it run."""
    queue = libc.inotify_init()
    os.mkdir("d")
    watch(queue, "d", CREATE | CLOSE_WRITE | MOVED_FROM | MOVED_TO)
    poll, epoll = select.poll(), select.epoll()
    poll.register(queue, select.POLLIN)
    epoll.register(queue, select.EPOLLIN | select.EPOLLET)
    print("=", poll.poll(0), epoll.poll(0))

    for label, wait in {
        "read": lambda: decode(os.read(queue, 4_096)),
        "readv": lambda: os.readv(queue, [bytearray(32)]),
        "poll": lambda: len(poll.poll()),
        "select": lambda: len(select.select([queue], [], [])[0]),
        "epoll": lambda: (len(epoll.poll()), epoll.poll(0)),
    }.items():
        thread = threading.Timer(0.01, os.mkdir, [f"d/{label}"])
        thread.start()
        print("=", wait())
        thread.join()
        show(label, queue)

    # The child lives on, so its end cannot be what wakes the parent.
    child = subprocess.Popen(["sh", "-c", "sleep 0.01; exec 3> d/held; read x"], stdin=-1)
    print("=", decode(os.read(queue, 4_096)))
    child.kill()
    print("=", decode(os.read(queue, 4_096)))
    child.wait()

    with open("d/held", "r+b") as file:
        file.truncate(10)
        mapping = mmap.mmap(file.fileno(), 10)
    show("mapped", queue)
    mapping.close()
    show("unmapped", queue)

    os.rename("d/held", "d/moved")
    print("=", decode(os.read(queue, 32)), flush=True)
    inheritor = [sys.executable, __file__, str(queue), str(cookies[-1])]
    subprocess.run(inheritor, pass_fds=[queue], check=True)

    def interrupt(*_):
        raise OSError(errno.EINTR, "")

    signal.signal(signal.SIGALRM, interrupt)
    signal.setitimer(signal.ITIMER_REAL, 0.01)
    print("=", attempt(os.read, queue, 4_096))


if len(sys.argv) > 1:
    cookies.append(int(sys.argv[2]))
    show("inherited", int(sys.argv[1]))
else:
    change_files()
    control_watches()
    wait_for_events()
    print("cookies", cookies)
