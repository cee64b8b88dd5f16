"""Makes a library a server of a map from numbers to texts, with a thread for each connection.

A request is one line: `put KEY TEXT`, `delete KEY`, `scan`, or a command of the library. The reply
is `error TEXT`, or `ok` and then words: `leader=ADDRESS` if there is one, and `KEY=TEXT` of a scan.
"""

import re
import socket
import sys
import threading
from collections.abc import Callable, Iterable
from contextlib import suppress

# Gets the first word and the rest of a request, and returns the words of the reply.
Answer = Callable[[str, str], list[str]]


def format_pairs(pairs: Iterable[tuple[int, str]]) -> list[str]:
    """A damaged text must not break the line."""
    return [f"{key}={re.sub('[^!-~]', '?', text)}" for key, text in pairs]


def serve(address: str, open_session: Callable[[], Answer]) -> None:
    listener = socket.create_server((address, 7000))
    while True:
        peer, _ = listener.accept()
        threading.Thread(target=_serve_peer, args=[peer, open_session], daemon=True).start()


def _serve_peer(peer: socket.socket, open_session: Callable[[], Answer]) -> None:
    with suppress(OSError), peer, peer.makefile() as lines:
        answer = open_session()

        # The end of a connection can cut a request short.
        for line in filter(lambda line: line.endswith("\n"), lines):
            verb, _, rest = line.strip().partition(" ")
            try:
                reply = " ".join(["ok", *answer(verb, rest)])
            except Exception as error:  # noqa: BLE001 (each library has its own errors)
                reply = f"error {error!r:.300}"
                print(reply, file=sys.stderr)
            peer.sendall(reply.encode() + b"\n")
