#!/usr/bin/env python3
"""Measures the deep search on bugs that nobody chose: random mutations of two protocols.

`draw` prints a random sample of all mutations. `run` builds a scratch copy in which a switch turns
on one mutation of such a sample, searches for each, and prints the sample with its results.
`verify` only checks that the source still has the code of a sample.
The script needs `pip install -r benches/mutants-requirements.txt`.
"""

import argparse
import csv
import json
import os
import random
import re
import resource
import shutil
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

import tree_sitter_rust
from tree_sitter import Language, Node, Parser

ROOT = Path(__file__).resolve().parent.parent
HANDLERS = {
    "raft": ["election", "log", "membership", "node", "reads", "replication"],
    "two_phase_commit": ["coordinator", "ledger", "locks", "log", "node", "participant", "server"],
}

# These functions and calls inform the simulator, or belong to a planted bug.
REPORTING_FUNCTIONS = re.compile(
    r"describe.*|emit_.*|find_surviving.*|has_(private_)?bug|abstract_state|add_writes_to"
    r"|can_win_election|digest|electorates|fmt|has_majorities|hash|kind|leads|lease_end"
    r"|list_open_work|quorums|required_majorities|send_log_as_if_complete|size|takes_part"
    r"|observe_.*|report|voter_sets|waits_for"
)
REPORTING_CALLS = re.compile(
    r"Bug::|Event::|has_monitors|_moment\(|moments::|emit_|(refuse|abandon)_command"
    r"|report_command_timeout|(await|report)_commit\(|lineage|observe_|last_leader|\.reserve\("
)
PLANTED_BRANCH = re.compile(r"[\w.]+has_(private_)?bug\([\w:]+\)")

OPERATORS = {
    "==": ["!="],
    "!=": ["=="],
    "<": ["<=", ">"],
    "<=": ["<", ">"],
    ">": [">=", "<"],
    ">=": [">", "<"],
    "&&": ["||"],
    "||": ["&&"],
}
STATEMENTS = ["call_expression", "assignment_expression", "compound_assignment_expr"]

SWITCH = """
#[inline]
fn mutant(number: usize) -> bool {
    use std::sync::{LazyLock, Once};
    static ACTIVE: LazyLock<usize> =
        LazyLock::new(|| std::env::var("MUTANT").unwrap().parse().unwrap());
    static REACHED: Once = Once::new();

    if *ACTIVE == number {
        REACHED.call_once(|| std::fs::write("reached", "").unwrap());
    }
    *ACTIVE == number
}
"""

# No seed from here on was used to tune the search.
FIRST_SEED = 9_000_000_000
MAX_MEMORY_BYTES = 8 << 30
IDENTITY = ["file", "function", "code", "change", "occurrence"]
RESULTS = ["result", "check", "seeds", "changed_runs", "cpu_seconds"]


@dataclass
class Mutation:
    """In `template`, SWITCH stands for the condition, and ORIGINAL for the code of `node`."""

    identity: tuple[str, ...]
    node: Node
    template: str


@dataclass
class Search:
    """`runs` has the digest and the violated check of each seed."""

    runs: list[tuple[str, str]]
    is_reached: bool
    hangs: bool
    cpu_seconds: float


def text_of(node: Node | None) -> str:
    return node.text.decode() if node and node.text else ""


def list_changes(node: Node) -> Iterator[tuple[Node, str, str]]:
    """Yields the code to replace, the name of the change, and its template."""
    field = node.child_by_field_name

    if node.type == "function_item" and (body := field("body")):
        for value in {"": ["()"], "bool": ["true", "false"]}.get(text_of(field("return_type")), []):
            yield body, f"return {value}", f"{{ if SWITCH {{ return {value}; }} ORIGINAL }}"
    elif REPORTING_CALLS.search(text_of(node)):
        return
    elif node.type == "binary_expression":
        left, old, right = (text_of(field(name)) for name in ["left", "operator", "right"])
        of_number = {"+": ["-"], "-": ["+"]} if right.isdigit() else {}
        for new in (OPERATORS | of_number).get(old, []):
            mutated = f"({left}) {new} ({right})"
            yield node, f"{old} to {new}", f"(if SWITCH {{ {mutated} }} else {{ ORIGINAL }})"
    elif node.type == "unary_expression" and text_of(node).startswith("!"):
        yield node, "delete !", "(SWITCH != (ORIGINAL))"
    elif node.type == "expression_statement" and node.children[0].type in STATEMENTS:
        yield node, "delete", "if !SWITCH { ORIGINAL }"


def walk(node: Node, function: str) -> Iterator[tuple[Node, str]]:
    """Yields the code of the handlers, each piece with the name of its function."""
    if node.type == "function_item":
        function = text_of(node.child_by_field_name("name"))
        if REPORTING_FUNCTIONS.fullmatch(function) or "const fn" in text_of(node):
            return
    if function:
        yield node, function

    is_planted = PLANTED_BRANCH.fullmatch(text_of(node.child_by_field_name("condition")))
    for child in node.children:
        if child.type != "mod_item" and not (is_planted and child.type == "block"):
            yield from walk(child, function)


def list_mutations() -> Iterator[Mutation]:
    """An identity has no line number, so a draw outlives changes of other code."""
    parser = Parser(Language(tree_sitter_rust.language()))
    occurrences: Counter[tuple[str, ...]] = Counter()

    for file in [f"{folder}/{name}.rs" for folder, names in HANDLERS.items() for name in names]:
        tree = parser.parse((ROOT / "src/protocols" / file).read_bytes())
        for node, function in walk(tree.root_node, ""):
            for target, change, template in list_changes(node):
                code = " ".join(text_of(node).split())[:100] if target == node else ""
                key = (file, function, code, change)
                occurrences[key] += 1
                yield Mutation((*key, str(occurrences[key])), target, template)


def insert_switches(source: bytes, mutations: dict[int, Mutation]) -> bytes:
    """Mutations can nest, so an outer one opens first and closes last."""
    insertions = []
    for number, mutation in mutations.items():
        template = mutation.template.replace("SWITCH", f"crate::mutant({number})")
        opening, closing = template.split("ORIGINAL")
        start, end = mutation.node.byte_range
        insertions += [(start, 1, -end, number, opening), (end, 0, -start, -number, closing)]

    for place, _, _, _, text in sorted(insertions, reverse=True):
        source = source[:place] + text.encode() + source[place:]
    return source


def build(mutations: dict[int, Mutation], scratch: Path) -> Path:
    ignored = shutil.ignore_patterns(".git", "target", "node_modules")
    shutil.copytree(ROOT, scratch, ignore=ignored, dirs_exist_ok=True)

    for file in {mutation.identity[0] for mutation in mutations.values()}:
        own = {number: one for number, one in mutations.items() if one.identity[0] == file}
        path = scratch / "src/protocols" / file
        path.write_bytes(insert_switches(path.read_bytes(), own))

    library = scratch / "src/lib.rs"
    library.write_text("#![allow(warnings)]\n" + library.read_text() + SWITCH)

    command = ["cargo", "build", "--quiet", "--release", "--target-dir", "target"]
    command += ["--no-default-features", "--features", "two-phase-commit"]
    subprocess.run(command, cwd=scratch, check=True)
    return scratch / "target/release/atropos"


def read_run(line: str) -> tuple[str, str]:
    run = json.loads(line)
    violated = (check["name"] for check in run["checks"] if check["verdict"] == "invalid")
    return run["digest"], next(violated, "")


def search(binary: Path, folder: str, number: int, limit: int) -> Search:
    """The number 0 turns on no mutation."""
    command = [str(binary), "sweep", f"deep/{folder.replace('_', '-')}", "--json", "--quiet"]
    command += ["--threads", "1", "--seeds", f"{FIRST_SEED}..{FIRST_SEED + 1_000_000}"]

    with tempfile.TemporaryDirectory() as work:
        process = subprocess.Popen(
            command,
            cwd=work,
            env=os.environ | {"MUTANT": str(number)},
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            text=True,
        )
        resource.prlimit(process.pid, resource.RLIMIT_CPU, (limit, limit))
        resource.prlimit(process.pid, resource.RLIMIT_AS, (MAX_MEMORY_BYTES, MAX_MEMORY_BYTES))

        runs = []
        start = last_output = time.monotonic()
        for line in process.stdout or []:
            if not line.endswith("\n"):
                break

            last_output = time.monotonic()
            runs.append(read_run(line))
            if runs[-1][1]:
                os.kill(process.pid, 9)
                break

        usage = os.wait4(process.pid, 0)[2]
        hangs = time.monotonic() - last_output > last_output - start
        return Search(runs, Path(work, "reached").exists(), hangs, usage.ru_utime + usage.ru_stime)


def judge(mutated: Search, original: Search) -> list[str]:
    check = mutated.runs[-1][1] if mutated.runs else ""
    changed = sum(one != other for one, other in zip(mutated.runs, original.runs, strict=False))

    if not mutated.is_reached:
        result = "never reached"
    elif check:
        result = "found"
    else:
        result = "hangs" if mutated.hangs else "survives"
    return [result, check, str(len(mutated.runs)), str(changed), f"{mutated.cpu_seconds:.1f}"]


def draw(options: argparse.Namespace) -> Iterator[list[str]]:
    identities = [list(mutation.identity) for mutation in list_mutations()]
    print(f"{options.count} of {len(identities)} mutations", file=sys.stderr)

    yield IDENTITY
    yield from sorted(random.Random(options.seed).sample(identities, options.count))


def read_sample(path: Path) -> dict[int, Mutation]:
    known = {mutation.identity: mutation for mutation in list_mutations()}
    with path.open() as table:
        drawn = [tuple(row[name] for name in IDENTITY) for row in csv.DictReader(table)]
    if missing := [identity for identity in drawn if identity not in known]:
        sys.exit(f"{path}: the source no longer has this code; name its replacement: {missing}")

    return {number: known[identity] for number, identity in enumerate(drawn, 1)}


def verify(options: argparse.Namespace) -> Iterator[list[str]]:
    yield [f"the source has the code of all {len(read_sample(options.table))} mutations"]


def run(options: argparse.Namespace) -> Iterator[list[str]]:
    mutations = read_sample(options.table)
    binary = build(mutations, ROOT / "target/mutants")

    def search_original(folder: str) -> tuple[str, Search]:
        return folder, search(binary, folder, 0, 2 * options.limit)

    def measure(number: int) -> list[str]:
        identity = mutations[number].identity
        folder = identity[0].split("/")[0]
        return [*identity, *judge(search(binary, folder, number, options.limit), originals[folder])]

    with ThreadPoolExecutor(options.jobs) as pool:
        originals = dict(pool.map(search_original, HANDLERS))
        for folder, original in originals.items():
            if not original.runs or original.runs[-1][1]:
                sys.exit(f"{folder} fails without a mutation, in run {len(original.runs)}")

        yield IDENTITY + RESULTS
        yield from pool.map(measure, mutations)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    commands = parser.add_subparsers(required=True)

    of_draw = commands.add_parser("draw")
    of_draw.add_argument("--seed", type=int, required=True)
    of_draw.add_argument("--count", type=int, default=100)
    of_draw.set_defaults(command=draw)

    of_verify = commands.add_parser("verify")
    of_verify.add_argument("table", type=Path, help="the output of `draw` or of `run`")
    of_verify.set_defaults(command=verify)

    of_run = commands.add_parser("run")
    of_run.add_argument("table", type=Path, help="the output of `draw` or of `run`")
    of_run.add_argument("--limit", type=int, default=20, help="processor seconds of a search")
    of_run.add_argument("--jobs", type=int, default=os.cpu_count())
    of_run.set_defaults(command=run)

    options = parser.parse_args()
    for row in options.command(options):
        csv.writer(sys.stdout, lineterminator="\n").writerow(row)
        sys.stdout.flush()


if __name__ == "__main__":
    main()
