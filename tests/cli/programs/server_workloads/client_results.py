"""Tests what `atropos_client.py` answers for the results and errors that drivers really have."""

import asyncio
import concurrent.futures
import functools
import queue
import unittest
import uuid
from decimal import Decimal

import atropos_client as module

UNKNOWN = {"code": module.UNKNOWN_OUTCOME}
OTHER_VALUE = {"code": module.OTHER_VALUE}
MISTAKE = "mistake"

# The workload, the request, the result of the method, and the fields of the response.
CASES = [
    ("lin-kv", "read", 3, {"value": 3}),
    ("lin-kv", "read", None, {"value": None}),
    ("lin-kv", "read", b"3", {"value": 3}),
    ("lin-kv", "read", "3\n", {"value": 3}),
    ("lin-kv", "read", memoryview(b"3"), {"value": 3}),
    ("lin-kv", "read", 3.0, {"value": 3}),
    ("lin-kv", "read", [(Decimal(3),)], {"value": 3}),
    ("lin-kv", "read", [], {"value": None}),
    ("lin-kv", "read", (b"3", "metadata"), MISTAKE),
    ("lin-kv", "read", {"value": 3}, MISTAKE),
    ("lin-kv", "read", "b'3'", MISTAKE),
    ("lin-kv", "read", "", MISTAKE),
    ("lin-kv", "read", False, MISTAKE),
    ("lin-kv", "read", object(), MISTAKE),
    ("lin-kv", "write", None, {}),
    ("lin-kv", "write", 0, {}),
    ("lin-kv", "write", False, UNKNOWN),
    ("lin-kv", "write", OSError("returned, not raised"), UNKNOWN),
    ("lin-kv", "write", module.Refused(), {"code": module.NO_EFFECT}),
    ("lin-kv", "write", AssertionError(), UNKNOWN | {"warning": True}),
    ("lin-kv", "write", asyncio.CancelledError(), UNKNOWN),
    ("lin-kv", "write", type("Future", (), {"add_callback": None})(), MISTAKE),
    ("lin-kv", "write", type("Pipeline", (list,), {"execute": None})(["SET"]), MISTAKE),
    ("lin-kv", "write", type("Pipeline", (list,), {"execute": None})(), {}),
    ("total-queue", "dequeue", queue.Empty(), UNKNOWN | {"warning": True}),
    ("lin-kv", "cas", True, {}),
    ("lin-kv", "cas", 1, {}),
    ("lin-kv", "cas", False, OTHER_VALUE),
    ("lin-kv", "cas", b"0", OTHER_VALUE),
    ("lin-kv", "cas", [False], OTHER_VALUE),
    ("lin-kv", "cas", None, MISTAKE),
    ("lin-kv", "cas", -1, MISTAKE),
    ("lin-kv", "cas", (False, ["responses"]), MISTAKE),
    ("lin-kv", "cas", object(), MISTAKE),
    ("g-set", "read", {b"1"}, {"value": [1]}),
    ("g-set", "read", [(1,), (2,)], {"value": [1, 2]}),
    ("g-set", "read", None, {"value": []}),
    ("g-set", "read", [b"1", b"\xff"], {"value": [1, "\\xff"]}),
    ("g-set", "read", ["set:1"], MISTAKE),
    ("g-set", "read", b"[1, 2]", MISTAKE),
    ("g-set", "read", {1: True}, MISTAKE),
    ("map", "scan", {b"1": b"7"}, {"value": [[1, 7]]}),
    ("map", "scan", [(1, "7")], {"value": [[1, 7]]}),
    ("map", "scan", None, {"value": []}),
    ("map", "scan", [7], MISTAKE),
    ("map", "delete", 0, {}),
    ("broadcast", "read", range(2), {"messages": [0, 1]}),
    ("pn-counter", "read", (Decimal(-2),), {"value": -2}),
    ("pn-counter", "read", None, {"value": 0}),
    ("g-counter", "read", (b"5",), {"value": 5}),
    ("g-set", "read", (5,), {"value": [5]}),
    ("bank", "read", {b"0": b"-5", b"1": b"5"}, {"value": {0: -5, 1: 5}}),
    ("bank", "read", [(1, Decimal("5.00"))], {"value": {1: 5}}),
    ("bank", "read", [(-5,), None, b"5"], {"value": {0: -5, 1: None, 2: 5}}),
    ("bank", "read", {"account:0": 0}, MISTAKE),
    ("total-queue", "dequeue", b"0", {"value": 0}),
    ("total-queue", "dequeue", (b"queue", b"0"), MISTAKE),
    ("watch", "put", "7", {"revision": 7}),
    ("watch", "put", None, MISTAKE),
    ("watch", "watch", [("7", b"1")], {"events": [[7, 1]]}),
    ("watch", "watch", None, {"events": []}),
    ("watch", "watch", [1, 2], MISTAKE),
    ("txn-list-append", "txn", [("r", 1, [(b"2",)])], {"txn": [["r", 1, [2]]]}),
    ("txn-rw-register", "txn", [("w", 1, 2), ("r", 1, b"2")], {"txn": [["w", 1, 2], ["r", 1, 2]]}),
    ("txn-list-append", "txn", [[1, 2, 3]], MISTAKE),
    ("txn-list-append", "txn", None, MISTAKE),
    ("kafka", "poll", {b"0": [(4, b"1")]}, {"msgs": {"0": [[4, 1]]}}),
    ("kafka", "list_committed_offsets", {0: b"4", 1: None}, {"offsets": {"0": 4}}),
    ("unique-ids", "generate", uuid.UUID(int=1), {"id": str(uuid.UUID(int=1))}),
    ("unique-ids", "generate", ("n0", b"\xff"), {"id": ["n0", "ff"]}),
    ("unique-ids", "generate", object(), MISTAKE),
    ("echo", "echo", b"text", {"echo": "text"}),
]


def open_session(workload, kind, method):
    client = type("Client", (), {kind: staticmethod(method)})
    return module._Session(lambda host: client(), "n0", module._Results(workload))


def ask(session, kind):
    try:
        response = session.answer({"type": kind})
    except SystemExit as error:
        assert f"`{kind}`" in error.code, error.code
        return MISTAKE

    assert response["type"] == ("error" if "code" in response else f"{kind}_ok")
    return {name: value for name, value in response.items() if name not in ("type", "text")}


def call(workload, kind, method):
    return ask(open_session(workload, kind, method), kind)


class Results(unittest.TestCase):
    def test_result_is_converted_or_rejected(self):
        for workload, kind, result, expected in CASES:
            with self.subTest(workload=workload, kind=kind, result=result):
                found = call(workload, kind, lambda result=result: result)
                self.assertEqual(repr(found), repr(expected))

    def test_garbage_after_a_proper_value_is_from_the_server(self):
        session = open_session("lin-kv", "read", iter([b"3", b"3?"]).__next__)
        self.assertEqual([ask(session, "read") for _ in range(2)], [{"value": 3}, {"value": "3?"}])

    def test_each_damage_of_a_padded_value_is_from_the_server(self):
        module._init["value_bytes"] = 100
        self.addCleanup(module._init.clear)
        text = module.pad(12)

        for stored, expected in [
            (text, 12),
            ([(text.encode(),)], 12),
            (None, None),
            (text[:64], "damaged 12 at byte 64: its end"),
            (text + "0", "damaged 12 at byte 100: '0'"),
            (text[:99] + "?", "damaged 12 at byte 99: '?'"),
            ("12", "damaged 12 at byte 2: its end"),
            (b"\0", "damaged value at byte 0: '\\x00'"),
        ]:
            found = call("lin-kv", "read", lambda stored=stored: module.unpad(stored))
            self.assertEqual(found, {"value": expected})

        self.assertIn("damaged 12", module.unpad(text[:50] + module.pad(13)[50:]))
        self.assertEqual(call("lin-kv", "read", lambda: module.unpad(12)), MISTAKE)

    def test_read_without_return_is_a_mistake(self):
        store = {}

        def forgets():
            store.get(0)

        def returns_sometimes():
            if store:
                return store[0]

        @functools.wraps(returns_sometimes)
        def drops_result():
            returns_sometimes()

        self.assertEqual(call("lin-kv", "read", forgets), MISTAKE)
        self.assertEqual(call("lin-kv", "read", drops_result), MISTAKE)
        self.assertEqual(call("lin-kv", "read", returns_sometimes), {"value": None})
        self.assertEqual(call("lin-kv", "read", lambda: 1 if store else None), {"value": None})
        self.assertEqual(ask(open_session("lin-kv", "read", forgets), "write"), MISTAKE)

    def test_deferred_work_ends_before_the_response(self):
        def fail():
            raise ConnectionError

        def generator():
            yield 1
            fail()

        async def coroutine():
            await asyncio.sleep(0)
            fail()

        async def stream():
            yield 1
            fail()

        with concurrent.futures.ThreadPoolExecutor() as pool:
            for method in (generator, coroutine, stream, lambda: pool.submit(fail)):
                for kind in ("add", "read"):
                    self.assertEqual(call("g-set", kind, method), UNKNOWN, method)

    def test_forgotten_await_is_no_acknowledgement(self):
        async def forgets():
            asyncio.sleep(0)

        module._watch_coroutines()
        self.assertEqual(call("g-set", "add", forgets), UNKNOWN | {"warning": True})
        self.assertEqual(call("g-set", "add", lambda: asyncio.sleep(0)), {})

    def test_async_client_keeps_its_event_loop(self):
        class Client:
            async def read(self):
                yield int(asyncio.get_running_loop() is self.loop)

        async def connect(host):
            client = Client()
            client.loop = asyncio.get_running_loop()
            return client

        session = module._Session(connect, "n0", module._Results("g-set"))
        self.assertEqual(ask(session, "read"), {"value": [1]})


module.hosts.append("n0")
unittest.main()
