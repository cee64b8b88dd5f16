#!/usr/bin/env python3
"""Correct: does what MongoDB, RabbitMQ and rsync do at their start."""

import ctypes
import ctypes.util
import os
import pwd
import signal
import socket
from pathlib import Path

assert Path("/proc/cpuinfo").read_text().count("processor") == os.cpu_count()
assert "MemTotal:" in Path("/proc/meminfo").read_text()
assert len(Path("/proc/self/statm").read_text().split()) == 7

# Each descriptor of such a file has its own position, also after an earlier one has been closed.
for _ in range(2):
    with open("/proc/meminfo", "rb", 0) as first, open("/proc/meminfo", "rb", 0) as second:
        assert first.read(3) == second.read(3) == b"Mem"

assert os.readlink("/proc/self") == str(os.getpid())

assert os.getuid() != 0 and pwd.getpwuid(os.getuid()).pw_dir == os.getcwd()
assert os.stat(".").st_uid == os.getuid() == ctypes.CDLL(None).getauxval(11)

# No way leads to the values of the real machine.
assert Path("/proc/self/root", "proc/meminfo").read_text() == Path("/proc/meminfo").read_text()
assert os.readlink(f"/proc/self/fd/{os.open('/proc/self/fd', os.O_RDONLY)}") == "/proc/self/fd"
assert int(Path("/etc/machine-id").read_text(), 16) == 0x0A010001

with open("holes", "wb") as file:
    file.seek(1 << 28)
    file.write(b"x")
assert os.stat("holes").st_blocks == 8

assert ctypes.CDLL(None).getifaddrs(ctypes.byref(ctypes.c_void_p())) == 0
assert [name for _, name in socket.if_nameindex()] == ["lo", "eth0"]

Path("/dev/shm/shared").write_text("text")
assert os.listdir("/dev/shm") == ["shared"] and os.stat("/dev/shm").st_dev != os.stat(".").st_dev

folder = os.open("/", os.O_RDONLY)
for name in ["atropos", "data"]:
    folder = os.open(name, os.O_RDONLY, dir_fd=folder)
assert os.path.samestat(os.fstat(folder), os.stat("."))

both = socket.create_server(("::", 7000), family=socket.AF_INET6, dualstack_ipv6=True)
for host, peer in [("::1", "::1"), ("n0", "::ffff:10.1.0.1"), ("127.1.0.1", "::ffff:10.1.0.1")]:
    with socket.create_connection((host, 7000)):
        assert both.accept()[1][0] == peer

# As `ss -p` does, another process finds the owner of a port.
if os.fork() == 0:
    rows = [line.split() for line in Path("/proc/net/tcp6").read_text().splitlines()]
    inode = next(row[9] for row in rows if row[1].endswith(":1B58") and row[3] == "0A")
    parent = Path(f"/proc/{os.getppid()}")

    assert parent in Path("/proc").iterdir() and "python" in (parent / "comm").read_text()
    assert f"socket:[{inode}]" in map(os.readlink, (parent / "fd").iterdir())
    os._exit(0)
assert os.wait()[1] == 0

assert os.stat("/atropos").st_mode & 0o777 == 0o755
assert len(Path("/proc/self/limits").read_text().splitlines()) == 17

status = dict(line.split(":\t") for line in Path("/proc/self/status").read_text().splitlines())
assert int(status["SigCgt"], 16) == 1 << signal.SIGINT - 1 and status["Cpus_allowed_list"] == "0-1"

# This starts `ldconfig`, which is a static executable.
ctypes.util.find_library("c")
