"""A server with a bank, a queue and a watched key, and its client.

`journal.py serve FLAW` keeps each change in a file. Without arguments, this is the client.
"""

import json
import os
import socket
import sys
import threading

PORT = 7000


class Server:
    def __init__(self, flaw, file):
        self.flaw = flaw
        self.lock = threading.Lock()
        self.file = file
        self.file.seek(0)

        lines = [line for line in self.file if line.endswith("\n")]
        self.file.truncate(sum(map(len, lines)))
        self.changes = [change for line in lines for change in json.loads(line)]

    def commit(self, *changes):
        self.file.write(json.dumps(changes) + "\n")
        self.file.flush()
        if self.flaw not in ("no-sync", "late-sync"):
            os.fsync(self.file.fileno())
        self.changes += changes

    def transfer(self, source, target, amount):
        if self.flaw == "two-commits":
            self.commit([source, -amount])
            self.commit([target, amount])
        else:
            self.commit([source, -amount], [target, amount])

    def read(self, _):
        balances = {}
        for account, delta in self.changes:
            balances[account] = balances.get(account, 0) + delta
        return balances

    def enqueue(self, element):
        self.commit(element)

    def dequeue(self):
        elements = [change for change in self.changes if change is not None]
        waiting = elements[self.changes.count(None) :]
        if not waiting:
            return None

        self.commit(None)
        return waiting[0]

    def put(self, value):
        self.commit(value)
        return len(self.changes)

    def watch(self, after):
        events = list(enumerate(self.changes, 1))[after:]
        return events[-1:] if self.flaw == "only-latest" else events

    def answer(self, connection):
        try:
            for line in connection.makefile():
                name, *arguments = json.loads(line)
                with self.lock:
                    result = getattr(self, name)(*arguments)
                connection.sendall(json.dumps(result).encode() + b"\n")
                if self.flaw == "late-sync":
                    os.fsync(self.file.fileno())
        except OSError:
            connection.close()


class Client:
    def __init__(self, host):
        self.stream = socket.create_connection((host, PORT), timeout=0.3).makefile("rw")

    def __getattr__(self, name):
        def call(*arguments):
            print(json.dumps([name, *arguments]), file=self.stream, flush=True)
            return json.loads(self.stream.readline())

        return call


if sys.argv[1:2] == ["serve"]:
    with open("journal", "a+") as journal:
        server = Server(sys.argv[2], journal)
        listener = socket.create_server(("", PORT))
        while True:
            threading.Thread(target=server.answer, args=listener.accept()[:1]).start()
else:
    from atropos_client import serve

    serve(Client, supports=["requests_in_flight"])
