"""A client of Maelstrom's key-value services: `lin-kv`, `seq-kv` and `lww-kv`."""

from typing import Any

from node import KEY_DOES_NOT_EXIST, PRECONDITION_FAILED, Node, RpcError


class Store:
    def __init__(self, node: Node, service: str) -> None:
        self._node = node
        self._service = service

    async def read(self, key: str, default: Any = None) -> Any:
        """Returns `default` if the key does not exist."""
        try:
            reply = await self._node.call(self._service, {"type": "read", "key": key})
        except RpcError as error:
            if error.code == KEY_DOES_NOT_EXIST:
                return default
            raise

        return reply["value"]

    async def write(self, key: str, value: Any) -> None:
        await self._node.call(self._service, {"type": "write", "key": key, "value": value})

    async def compare_and_set(self, key: str, old: Any, new: Any) -> bool:
        """Returns false if the key has another value than `old`. Creates a missing key."""
        request = {"type": "cas", "key": key, "from": old, "to": new, "create_if_not_exists": True}

        try:
            await self._node.call(self._service, request)
        except RpcError as error:
            if error.code == PRECONDITION_FAILED:
                return False
            raise

        return True
