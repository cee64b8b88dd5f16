"""Draws small programs that change and sync files. README.md describes their calls."""

import random
from dataclasses import dataclass, field

from calls import MAX_FILE_BYTES, PAGE

MAX_CALLS = 8
# Each written page multiplies the states of a program.
MAX_WRITTEN_PAGES = 4

NAMES = ["f", "g", "d/h"]
SIZES = [0, 100, PAGE, PAGE + 100, 2 * PAGE]


@dataclass
class File:
    size: int = 0


@dataclass
class Draft:
    """Knows enough about the files to draw only calls that succeed."""

    draws: random.Random
    files: dict[str, File] = field(default_factory=dict)
    has_folder: bool = False
    written_pages: int = 0
    # Each write has its own letter, so a state shows which writes it has.
    letters: list[str] = field(default_factory=lambda: list("abcdefghijkl"))

    def draw_preparation(self) -> list[str]:
        self.has_folder = self.draws.random() < 0.5
        calls = ["mkdir d"] if self.has_folder else []

        for name in self.list_names():
            if self.draws.random() < 0.6:
                size = self.draws.choice(SIZES)
                self.files[name] = File(size)
                calls.append(f"create {name}")
                if size > 0:
                    calls.append(f"write {name} 0 {self.letters.pop(0)} {size}")
        return calls

    def draw_call(self) -> str:
        weights = {
            self.draw_write: 8,
            self.draw_creation: 2,
            self.draw_rename: 2,
            self.draw_link: 0.5,
            self.draw_removal: 1,
            self.draw_folder: 0.5,
            self.draw_size: 3,
            self.draw_sync: 4,
        }
        while True:
            [draw] = self.draws.choices(list(weights), list(weights.values()))
            if call := draw(self.draws.choice(self.list_names())):
                return call

    def list_names(self) -> list[str]:
        return NAMES if self.has_folder else NAMES[:2]

    def draw_write(self, name: str) -> str | None:
        if name not in self.files:
            return None

        file = self.files[name]
        way = self.draws.choice(["", "", "", "append", "direct", "mapped", "dsync", "sync"])
        offset = self.draws.choice([0, 50, PAGE, 2 * PAGE, file.size, file.size])
        count = self.draws.choice([100, 100, PAGE, PAGE, 2 * PAGE])
        if way == "append":
            offset = file.size

        end = offset + count
        pages = (end - 1) // PAGE - offset // PAGE + 1
        if (
            end > (file.size if way == "mapped" else MAX_FILE_BYTES)
            or (way == "direct" and (offset % PAGE or count % PAGE))
            or self.written_pages + pages > MAX_WRITTEN_PAGES
        ):
            return None

        file.size = max(file.size, end)
        self.written_pages += pages
        return f"write {name} {offset} {self.letters.pop(0)} {count} {way}".rstrip()

    def draw_creation(self, name: str) -> str | None:
        if name in self.files:
            return None

        self.files[name] = File()
        return f"create {name}"

    def draw_rename(self, name: str) -> str | None:
        target = self.draws.choice(self.list_names())
        if name not in self.files or self.files[name] is self.files.get(target):
            return None

        self.files[target] = self.files.pop(name)
        return f"rename {name} {target}"

    def draw_link(self, name: str) -> str | None:
        target = self.draws.choice(self.list_names())
        if name not in self.files or target in self.files:
            return None

        self.files[target] = self.files[name]
        return f"link {name} {target}"

    def draw_removal(self, name: str) -> str | None:
        return f"unlink {name}" if self.files.pop(name, None) else None

    def draw_folder(self, _name: str) -> str | None:
        if NAMES[2] in self.files:
            return None

        self.has_folder = not self.has_folder
        return "mkdir d" if self.has_folder else "rmdir d"

    def draw_size(self, name: str) -> str | None:
        if name not in self.files:
            return None

        file = self.files[name]
        if self.draws.random() < 0.6:
            file.size = self.draws.choice([0, *SIZES])
            return f"truncate {name} {file.size}"

        offset, count = self.draws.choice([0, PAGE]), self.draws.choice([PAGE, 2 * PAGE])
        if self.draws.random() < 0.3:
            return f"allocate {name} {offset} {count} keep"

        file.size = max(file.size, offset + count)
        return f"allocate {name} {offset} {count}"

    def draw_sync(self, name: str) -> str | None:
        if name not in self.files:
            return None

        offset = self.draws.choice([0, 0, PAGE, 2 * PAGE])
        count = self.draws.choice([PAGE, MAX_FILE_BYTES - offset])
        weights = {
            f"fsync {name}": 3,
            f"fdatasync {name}": 3,
            f"fsync {'d' if '/' in name else '.'}": 2,
            f"msync {name} {offset} {count}": 1,
            f"writeout {name} {offset} {count}": 1,
            f"writeout {name} {offset} {count} start": 1,
            f"close {name}": 1.5,
            "syncfs .": 0.3,
        }
        return self.draws.choices(list(weights), list(weights.values()))[0]


def draw_program(seed: int) -> str:
    draft = Draft(random.Random(seed))
    preparation = draft.draw_preparation()
    calls = [draft.draw_call() for _ in range(draft.draws.randint(2, MAX_CALLS))]

    return f"{'; '.join(preparation)} | {'; '.join(calls)}".strip()
