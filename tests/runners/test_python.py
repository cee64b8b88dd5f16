"""Tests the Python runner with small programs. Run `python3 -B tests/runners/test_python.py`.

Starting an interpreter is the main cost, so one program tries many forms of the same thing.
"""

import tempfile
import textwrap
import unittest
from pathlib import Path

from python_driver import WALL_OFFSET_NS, Node

MS = 10**6
SECOND = 10**9


def sent(*texts):
    return [f"send {text}" for text in texts]


def sent_at(*pairs):
    return [(milliseconds, f"send {text}") for milliseconds, text in pairs]


class RunnerTest(unittest.TestCase):
    maxDiff = None

    def launch(self, source, *arguments, **modules):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = Path(folder.name)

        for name, text in {"node": source, **modules}.items():
            (self.folder / f"{name}.py").write_text(textwrap.dedent(text).lstrip())

        node = Node(self.folder / "node.py", arguments)
        self.addCleanup(node.stop)
        return node


class Program(RunnerTest):
    def test_runs_as_main_with_arguments_and_own_modules(self):
        source = """
            import os, queue, sys, __main__
            print(__name__, __main__.__file__ == __file__ == sys.argv[0], sys.argv[1:])
            print(sys.path[0] == os.path.dirname(__file__), vars(queue).get("SimpleQueue"))
            print("asyncio" in sys.modules, end="")
            exit(3)
        """
        node = self.launch(source, "-c", "two words", queue="SimpleQueue = 'own'")

        expected = sent("__main__ True ['-c', 'two words']", "True own", "False")
        self.assertEqual(node.start(), expected)
        self.assertEqual(node.exit_code, 3)
        self.assertFalse((self.folder / "__pycache__").exists())

    def test_traceback_has_source_lines_but_no_folder(self):
        source = """
            import helper, threading
            threading.Timer(1, print).start()
            helper.fail()
        """
        node = self.launch(source, helper="def fail():\n    raise KeyError(7)")

        expected = [
            "log Traceback (most recent call last):",
            'log   File "node.py", line 3, in <module>',
            "log     helper.fail()",
            'log   File "helper.py", line 2, in fail',
            "log     raise KeyError(7)",
            "log KeyError: 7",
        ]
        self.assertEqual([line for line in node.start() if "^" not in line], expected)
        self.assertEqual(node.exit_code, 1)

    def test_end_of_stdin_ends_the_process_at_once(self):
        node = self.launch("import atexit, time; atexit.register(print, 1); time.sleep(1)")
        node.start()
        node.process.stdin.close()

        self.assertEqual(node.process.stdout.read(), b"")
        self.assertEqual(node.process.wait(), 0)

    def test_flood_is_visible_before_the_turn_ends(self):
        node = self.launch("for _ in range(70): print('x' * 1000)\nwhile True: pass")
        node.write("start 0 0 1")

        self.assertEqual(node.process.stdout.readline(), b"send " + b"x" * 1000 + b"\n")

    def test_refuses_sockets_processes_and_cpu_timers(self):
        node = self.launch("""
            import os, signal, socket, subprocess
            for attempt in (
                socket.socket,
                lambda: subprocess.run(["true"]),
                lambda: os.system("true"),
                lambda: signal.setitimer(signal.ITIMER_PROF, 1),
                lambda: __import__("uvloop"),
            ):
                try:
                    attempt()
                except (OSError, ImportError) as error:
                    print(str(error).split("atropos cannot simulate ")[1].split(":")[0])
        """)
        lines = node.start()

        reasons = ["a real network", "other processes", "other processes", "a timer of CPU time"]
        self.assertEqual([line for line in lines if line[0] == "s"], sent(*reasons, "uvloop"))
        self.assertIn(
            "log atropos cannot simulate other processes: they run in real time; use threads", lines
        )


class Streams(RunnerTest):
    def test_all_forms_of_reading_stdin(self):
        node = self.launch("""
            import fileinput, io, os, select, selectors, sys

            def after(wait):
                assert wait()
                return sys.stdin.readline()

            poll = select.poll()
            poll.register(0, select.POLLIN)
            selector = selectors.DefaultSelector()
            selector.register(sys.stdin, selectors.EVENT_READ)

            for read in (
                input,
                sys.stdin.readline,
                lambda: next(sys.stdin),
                lambda: sys.stdin.read(2) + sys.stdin.readline(),
                lambda: next(sys.stdin.buffer).decode(),
                lambda: sys.stdin.buffer.read(5).decode(),
                lambda: sys.stdin.buffer.raw.read(99).decode(),
                lambda: os.read(0, 99).decode(),
                lambda: os.read(os.dup(0), 99).decode(),
                lambda: open(0).readline(),
                lambda: open("/dev/stdin").readline(),
                lambda: os.fdopen(0, "rb", 0).readline().decode(),
                lambda: next(fileinput.input()),
                lambda: after(lambda: select.select([sys.stdin], [], [])[0] == [sys.stdin]),
                lambda: after(lambda: poll.poll() == [(0, select.POLLIN)]),
                lambda: after(selector.select),
                io.TextIOWrapper(sys.stdin.buffer, "utf-8").readline,
            ):
                print(read().strip())
        """)

        self.assertEqual(node.start(), [])
        for index in range(17):
            self.assertEqual(node.message(f"é{index:02}"), sent(f"é{index:02}"))
        self.assertEqual(node.exit_code, 0)

    def test_all_forms_of_writing(self):
        node = self.launch("""
            import io, logging, os, sys
            sys.stdout.reconfigure(line_buffering=True)
            print("a\\nb", end="", flush=True)
            input()
            sys.stdout.buffer.write(b"c\\n\\xff\\n")
            os.write(1, b"d\\n")
            with open("/dev/stdout", "w") as file:
                file.write("e\\n")
            os.fdopen(sys.stdout.fileno(), "w", 1).write("f\\n")
            os.write(2, b"g\\n")
            logging.Formatter.converter = __import__("time").gmtime
            logging.basicConfig(format="%(asctime)s %(threadName)s %(message)s")
            logging.error("h")
            sys.stdout = io.TextIOWrapper(sys.stdout.buffer)
            print("i", flush=True)
            sys.stderr.write("j")
            os._exit(5)
        """)

        self.assertEqual(node.start(), [*sent("a"), "unflushed"])
        expected = [
            *sent("bc", "\ufffd", "d", "e", "f"),
            "log g",
            "log 2023-11-14 22:13:21,000 MainThread h",
            "send i",
            "log j",
        ]
        self.assertEqual(node.message("{}", SECOND), expected)
        self.assertEqual(node.exit_code, 5)


class Time(RunnerTest):
    def test_each_reading_of_a_clock_takes_a_microsecond(self):
        node = self.launch("""
            import time, warnings
            from datetime import date, datetime, timezone
            warnings.simplefilter("ignore")
            input()
            print(time.monotonic_ns(), time.perf_counter(), time.time_ns(), time.time())
            print(time.clock_gettime(time.CLOCK_MONOTONIC), time.clock_gettime_ns(0))
            print(repr(datetime.now()), datetime.now(timezone.utc), datetime.utcnow())
            print(datetime.today(), date.today(), time.strftime("%F %T"), time.gmtime().tm_sec)
            input()
            print(time.monotonic_ns(), time.time_ns())
        """)
        node.start()

        expected = sent(
            "2000001000 2.000002 1700000002000003000 1700000002.000004",
            "2.000005 1700000002000006000",
            "datetime.datetime(2023, 11, 14, 22, 13, 22, 7) "
            "2023-11-14 22:13:22.000008+00:00 2023-11-14 22:13:22.000009",
            "2023-11-14 22:13:22.000010 2023-11-14 2023-11-14 22:13:22 22",
        )
        self.assertEqual(node.message("{}", 2 * SECOND), expected)

        node.wall_offset_ns = WALL_OFFSET_NS - 5 * SECOND
        self.assertEqual(node.message("{}"), sent("2000014000 1699999997000015000"))

    def test_timeouts_and_alarms_expire_on_time(self):
        node = self.launch("""
            import concurrent.futures as futures, queue, sched, select, signal, threading, time

            def interrupt(number, frame):
                raise TimeoutError

            signal.signal(signal.SIGALRM, interrupt)
            lock = threading.Lock()
            lock.acquire()
            scheduler = sched.scheduler()

            for wait in (
                lambda: time.sleep(1),
                lambda: lock.acquire(timeout=1),
                lambda: threading.Event().wait(1),
                lambda: threading.Semaphore(0).acquire(timeout=1),
                lambda: threading.Barrier(2).wait(1),
                lambda: queue.Queue().get(timeout=1),
                lambda: queue.SimpleQueue().get(timeout=1),
                lambda: len(futures.wait([futures.Future()], 1).done),
                lambda: select.select([0], [], [], 1),
                lambda: scheduler.enter(1, 0, int) and scheduler.run(),
                lambda: signal.alarm(1) or input(),
                lambda: signal.setitimer(signal.ITIMER_REAL, 1) and lock.acquire(),
            ):
                try:
                    print(wait())
                except Exception as error:
                    print(type(error).__name__)
        """)
        node.start()

        results = [None, False, False, False, "BrokenBarrierError", "Empty", "Empty", 0]
        results += [([], [], []), None, "TimeoutError", "TimeoutError"]
        self.assertEqual(node.run_timers(), sent_at(*zip(range(1000, 13000, 1000), results)))

    def test_busy_loops_let_time_pass(self):
        node = self.launch("""
            import os, select, sys, threading, time

            def spin(poll):
                done = []
                threading.Timer(0.005, done.append, [1]).start()
                while not done:
                    poll()
                print("done")

            spin(time.time)
            spin(lambda: time.sleep(0))
            spin(threading.Event().is_set)
            spin(lambda: select.select([0], [], [], 0))
            os.set_blocking(0, False)
            while not (line := sys.stdin.buffer.readline()):
                pass
            print(line)
        """)
        lines = node.start()
        while len(lines) < 4:
            lines += node.timer()

        self.assertEqual(lines, sent("done") * 4)
        self.assertIn(node.now_ns // MS, range(20, 30))
        self.assertEqual(node.message("x", node.now_ns + 1), sent(r"b'x\n'"))


class Threads(RunnerTest):
    def test_threads_outlive_the_main_thread_but_daemons_do_not(self):
        node = self.launch("""
            import _thread, atexit, threading, time

            def tick():
                while True:
                    time.sleep(2)
                    print("tick", threading.get_ident())

            def finish():
                threading.main_thread().join()
                print(input())
                time.sleep(1)
                print("finished")

            atexit.register(print, "exit")
            ticker = threading.Thread(target=tick, daemon=True)
            ticker.start()
            threading.Thread(target=finish).start()
            _thread.start_new_thread(print, ("raw",))
            cancelled = threading.Timer(0.5, print, ["cancelled"])
            cancelled.start()
            cancelled.cancel()
            ticker.join(1)
            print(ticker.is_alive(), cancelled.is_alive())
        """)

        self.assertEqual(node.start(), sent("raw"))
        self.assertEqual(node.deadline_ns, SECOND)
        self.assertEqual(sorted(node.timer(5 * SECOND)), sent("True False", "tick 2"))
        self.assertEqual(node.message("x", 6500 * MS), sent("x"))
        self.assertEqual(
            node.run_timers(), sent_at((7000, "tick 2"), (7500, "finished"), (7500, "exit"))
        )
        self.assertEqual(node.exit_code, 0)

    def test_locks_exclude_and_pools_deliver(self):
        node = self.launch("""
            import threading, time
            from concurrent.futures import ThreadPoolExecutor
            from multiprocessing.pool import ThreadPool

            condition = threading.Condition()
            turn = 0

            def work(index):
                global turn
                with condition, condition:
                    condition.wait_for(lambda: turn == index)
                    turn += 1
                    condition.notify_all()
                    time.sleep(1)
                    print(index)
                return index * index

            with ThreadPoolExecutor() as pool:
                print(list(pool.map(work, [2, 0, 1])))
            with ThreadPool(2) as pool:
                print(pool.map(work, [4, 3]))
        """)
        node.start()

        expected = [(1000, 0), (2000, 1), (3000, 2), (3000, [4, 0, 1])]
        expected += [(4000, 3), (5000, 4), (5000, [16, 9])]
        self.assertEqual(node.run_timers(), sent_at(*expected))

    def test_each_thread_has_its_own_variables(self):
        node = self.launch("""
            import contextvars, threading, time

            class Local(threading.local):
                def __init__(self, value):
                    self.value = value

            class Value:
                def __del__(self):
                    print("freed by", threading.get_ident())

            def work():
                print(local.value, variable.get())
                local.value = Value()
                variable.set("changed")

            local = Local("initial")
            local.value = "main"
            variable = contextvars.ContextVar("variable", default="default")
            for _ in range(2):
                thread = threading.Thread(target=work)
                thread.start()
                while thread.is_alive():
                    pass
            print(local.value)

            # More threads than the runner has descriptors for.
            for _ in range(50):
                threading.Timer(1, print, ["late"]).start()
        """)
        lines = node.start() + [line for _, line in node.run_timers()]

        expected = sent("initial default", "freed by 2", "initial default", "freed by 3", "main")
        self.assertEqual(lines, expected + sent("late") * 50)

    def test_seed_decides_schedule_and_random_numbers(self):
        source = """
            import os, random, secrets, threading, uuid
            from concurrent.futures import Future
            print(random.random())
            print(random.Random().random())
            print(random.SystemRandom().random())
            random.seed()
            print(random.random())
            print(os.urandom(8).hex())
            print(secrets.token_hex())
            print(uuid.uuid1())
            print(uuid.uuid4())
            print(os.getpid())

            def work(index):
                barrier.wait()
                for step in range(10):
                    print("thread", index, step)

            barrier = threading.Barrier(4)
            threads = [threading.Thread(target=work, args=[index]) for index in range(4)]
            for thread in set(threads):
                thread.start()

            futures = [Future() for _ in range(20)]
            assert list(set(futures)) == futures
        """
        first = self.launch(source).start(seed=2**64 - 1)
        again = self.launch(source).start(seed=2**64 - 1)
        other = self.launch(source).start(seed=2)

        self.assertEqual(first, again)
        for line, other_line in zip(first[:9], other):
            self.assertNotEqual(line, other_line)

        whole_lines = [f"send thread {index} {step}" for index in range(4) for step in range(10)]
        self.assertEqual(sorted(first[9:]), whole_lines)
        self.assertEqual(sorted(other[9:]), whole_lines)
        self.assertNotEqual(first[9:], other[9:])

        threads = [line.split()[2] for line in first[9:]]
        switches = sum(threads[index - 1] != threads[index] for index in range(1, len(threads)))
        self.assertGreater(switches, 3)


class Asyncio(RunnerTest):
    def test_reads_writes_and_timers(self):
        node = self.launch("""
            import asyncio, atropos, sys, threading, time

            async def main():
                loop = asyncio.get_running_loop()
                print(await loop.run_in_executor(None, input))
                print(await asyncio.to_thread(input))

                lines = asyncio.Queue()
                loop.add_reader(sys.stdin, lambda: lines.put_nowait(input()))
                print(await lines.get())
                loop.remove_reader(sys.stdin)

                reader = asyncio.StreamReader()
                protocol = asyncio.StreamReaderProtocol(reader)
                await loop.connect_read_pipe(lambda: protocol, sys.stdin)
                flow = asyncio.streams.FlowControlMixin
                writer = asyncio.StreamWriter(
                    *await loop.connect_write_pipe(flow, open("/dev/stdout", "w")), None, loop
                )
                writer.write(await reader.readline())
                await writer.drain()

                await atropos.persist_async(1)
                print("durable")

                tasks = [asyncio.create_task(asyncio.sleep(1)) for _ in range(20)]
                first_hash = hash(tasks[0])
                print([hash(task) - first_hash for task in tasks] == list(range(20)))
                print(isinstance(asyncio.gather(*tasks), asyncio.Future))
                await asyncio.wait(tasks)
                print("slept")

                event = asyncio.Event()
                threading.Timer(1, loop.call_soon_threadsafe, [event.set]).start()
                await event.wait()
                print("woken")

                try:
                    await asyncio.wait_for(asyncio.to_thread(time.sleep, 2), 1)
                except asyncio.TimeoutError:
                    print("timeout")
                try:
                    await asyncio.to_thread(int, "x")
                except ValueError:
                    print("error")

                sleeper = asyncio.create_task(asyncio.sleep(0.0035))
                while not sleeper.done():
                    await asyncio.sleep(0)

            asyncio.run(main())
            print("joined")
        """)

        self.assertEqual(node.start(), [])
        for text in "abc":
            self.assertEqual(node.message(text), sent(text))
        self.assertEqual(node.message("d"), ["send d", "write 1"])
        self.assertEqual(node.event("durable"), sent("durable", True, True))

        expected = [(1000, "slept"), (2000, "woken"), (3000, "timeout"), (3000, "error")]
        self.assertEqual(node.run_timers(), sent_at(*expected, (4000, "joined")))
        self.assertEqual(node.exit_code, 0)


class AtroposModule(RunnerTest):
    def test_records_writes_and_reports(self):
        node = self.launch("""
            import atropos
            print(atropos.records())
            atropos.write("a\\nb")
            atropos.persist({"term": 2})
            atropos.leader(2)
            atropos.observe("two words")
            atropos.observe(["a\\n"])
            atropos.moment("voted")
            atropos.moment("voted", "n1")
            try:
                atropos.persist(None)
            except OSError:
                atropos.follower()
            try:
                atropos.moment("two words")
            except ValueError:
                print("refused")
        """)

        expected = ["send [[1], atropos.DAMAGED, None]", r'write "a\nb"', 'write {"term":2}']
        self.assertEqual(node.start(records=["[1]", None, "null"]), expected)
        self.assertEqual(node.event("failed"), [])

        expected = ["leader 2", "observe two words", r'observe ["a\n"]']
        expected += ["moment voted", "moment voted n1", "write null"]
        self.assertEqual(node.event("durable"), expected)
        self.assertEqual(node.event("failed"), ["follower", "send refused"])


if __name__ == "__main__":
    unittest.main()
