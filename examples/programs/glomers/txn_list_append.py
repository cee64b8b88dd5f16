#!/usr/bin/env python3
"""Strictly serializable transactions on lists, with optimistic concurrency control.

Each version of a list is immutable, so the eventually consistent `lww-kv` can store it. `lin-tso`
gives it a unique ID. One key of `lin-kv`, the root, maps each key to the ID of its current version.
A transaction reads the root as its snapshot, and commits with a compare-and-set of the root.

The bug `--cached-root` lets a read-only transaction use the last root that its node has seen. This
is still serializable, but the transaction can miss writes that other nodes have acknowledged.
"""

import asyncio
import sys

from node import TXN_CONFLICT, Json, Node, RpcError
from store import Store

USES_CACHED_ROOT = "--cached-root" in sys.argv
ROOT = "root"
READ_RETRY_PAUSE_S = 0.001

# The keys are text, as in every JSON object.
Root = dict[str, str]

node = Node()
roots = Store(node, "lin-kv")
versions = Store(node, "lww-kv")
cached_versions: dict[str, list[int]] = {}
cached_root: Root = {}


@node.on("txn")
async def on_txn(request: Json) -> Json:
    steps = request["txn"]
    is_read_only = all(step[0] == "r" for step in steps)
    root = dict(cached_root) if USES_CACHED_ROOT and is_read_only else await read_root()

    changed: dict[str, list[int]] = {}
    results = []
    for function, key, element in steps:
        name = str(key)
        elements = changed[name] if name in changed else await read_list(root, name)

        if function == "r":
            results.append([function, key, elements or None])
        else:
            changed[name] = [*elements, element]
            results.append([function, key, element])

    if changed:
        await commit(root, changed)
    return {"txn": results}


async def read_root() -> Root:
    root: Root = await roots.read(ROOT, default={})
    cached_root.update(root)
    return root


async def read_list(root: Root, name: str) -> list[int]:
    version = root.get(name)
    if version is None:
        return []

    # A root names only versions that were written, but a replica of `lww-kv` may lack them.
    while version not in cached_versions:
        elements = await versions.read(version)
        if elements is None:
            await asyncio.sleep(READ_RETRY_PAUSE_S)
        else:
            cached_versions[version] = elements

    return cached_versions[version]


async def commit(root: Root, changed: dict[str, list[int]]) -> None:
    timestamp = await node.call("lin-tso", {"type": "ts"})
    new_root = dict(root)

    for name, elements in changed.items():
        version = f"{name}-{timestamp['ts']}"
        await versions.write(version, elements)
        cached_versions[version] = elements
        new_root[name] = version

    if not await roots.compare_and_set(ROOT, root, new_root):
        raise RpcError(TXN_CONFLICT, "another transaction has committed first")
    cached_root.update(new_root)


node.run()
