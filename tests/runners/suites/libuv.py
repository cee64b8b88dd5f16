#!/usr/bin/env python3
"""Compares a simulated host with Linux by the tests of libuv 1.52.

`ATROPOS_LIBUV` names the folder of its source. CMake builds the tests, unless that folder has
`build/uv_run_tests_a`.
"""

import fnmatch
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from oracle import Results, compare

HERE = Path(__file__).resolve().parent
PROGRAM = "uv_run_tests_a"
LINE = re.compile(r"^[ \d.]*(@@ start|@@ end|ok \d+ -|not ok \d+ -|#) (.*)", re.MULTILINE)

OMITTED = [
    # These look up names.
    "getaddrinfo_*",
    "getnameinfo_*",
    "metrics_pool_events",
    "threadpool_cancel_get*info",
    "threadpool_multiple_event_loops",
    # These name outside addresses or domains.
    "idna_toascii",
    "ip4_addr",
    "ip6_pton",
    "ip_name",
    "tcp_bind6_error_addrnotavail",
    "tcp_bind_error_addrnotavail_2",
    "tcp_close_while_connecting",
    "tcp_connect6_link_local",
    "udp_connect",
    "udp_connect6",
    "udp_multicast_*",
    "udp_send_hang_loop",
    # These wait for a connection to time out.
    "tcp*_connect_timeout",
]

# Tests read `test/fixtures`, and write to their working folder. In atropos, `sleep` begins a new
# turn, which has a limit of processor time.
SCRIPT = """\
cp -R "$1.files/test" . && export HOME="$TMPDIR" || exit
for test in $(cat "$2"); do
    echo "@@ start $test"
    sleep 0.001
    "$1" "$test"
done
echo "@@ end all"
"""


class Libuv:
    def __init__(self) -> None:
        self.modules = ["libuv"]
        self.exceptions = HERE / "libuv.tsv"

    def install(self, module: str, folder: Path) -> Path:
        source = Path(os.environ.get("ATROPOS_LIBUV") or sys.exit("set ATROPOS_LIBUV"))
        program = folder / PROGRAM

        if (source / "build" / PROGRAM).exists():
            shutil.copy(source / "build" / PROGRAM, program)
        else:
            build(source, program)

        shutil.copytree(source / "test/fixtures", f"{program}.files/test/fixtures")
        Path(f"{program}.all").write_text("\n".join(list_tests(program)))
        return program

    def compose(self, module: str, program: str, selection: str | None) -> list[str]:
        return ["sh", "-c", SCRIPT, "-", program, selection or f"{program}.all"]

    def parse(self, output: str, last_words: str) -> tuple[Results, bool]:
        results: Results = {}
        running = ""

        for mark, text in LINE.findall(output):
            if mark == "@@ end":
                return results, True

            if mark == "@@ start":
                running = text
                results[running] = ("failed", last_words)
            elif mark.startswith("ok"):
                _, skip, reason = text.partition(" # SKIP")
                results[running] = ("skipped" if skip else "passed", reason)
            elif mark.startswith("not ok"):
                results[running] = ("failed", "")
            elif results[running][0] == "failed":
                results[running] = ("failed", f"{results[running][1]} | {text}"[-400:])

        return results, False


def build(source: Path, program: Path) -> None:
    with tempfile.TemporaryDirectory() as folder:
        for arguments in (["-S", str(source), "-B", folder], ["--build", folder, "-t", PROGRAM]):
            subprocess.run(["cmake", *arguments], stdout=subprocess.DEVNULL, check=True)
        shutil.copy(Path(folder) / PROGRAM, program)


def list_tests(program: Path) -> list[str]:
    text = subprocess.check_output([program, "--list"], env={"UV_RUN_AS_ROOT": "1"}, text=True)
    tests = [line.split()[0] for line in text.splitlines()]

    return [test for test in tests if not any(fnmatch.fnmatchcase(test, one) for one in OMITTED)]


if __name__ == "__main__":
    compare(Libuv(), __doc__)
