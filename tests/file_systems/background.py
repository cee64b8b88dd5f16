"""Stands in for what Linux does by itself between the calls of a program."""

import random
from dataclasses import dataclass
from itertools import pairwise
from typing import Literal

from calls import PAGE, Journal, Process, write_out
from disk import Disk


@dataclass(frozen=True, order=True)
class Work:
    # The number of the call that it follows, from 1.
    call: int
    # `start` begins to write a page, on a disk that stalls, so that a commit can overtake it.
    # `stall` does that to the first write of the call itself.
    kind: Literal["write", "start", "stall", "commit"]
    # The position among the pages that the program has written.
    page: int = 0


@dataclass(frozen=True)
class Background:
    works: frozenset[Work]
    # Linux writes a large folio as a whole. It has small ones when memory is fragmented.
    has_small_folios: bool

    def precede(self, call: int, disk: Disk) -> None:
        if Work(call, "stall") in self.works:
            disk.stall.touch()

    def follow(self, call: int, disk: Disk, process: Process, journal: Journal) -> None:
        pages = list(enumerate(process.written_pages.items()))

        for position, ((_, offset), descriptor) in pages:
            if Work(call, "write", position) in self.works:
                write_out(descriptor, offset, PAGE, waits=True)

        for position, ((_, offset), descriptor) in pages:
            if Work(call, "start", position) in self.works:
                disk.stall.touch()
                write_out(descriptor, offset, PAGE, waits=False)

        if Work(call, "commit") in self.works:
            journal.commit()

    def split(self, words: list[str]) -> list[list[str]]:
        """Turns a plain write into one for each page, which gives also XFS small folios."""
        if not self.has_small_folios or words[0] != "write" or words[5:] not in ([], ["append"]):
            return [words]

        start, end = int(words[2]), int(words[2]) + int(words[4])
        bounds = [start, *range(start - start % PAGE + PAGE, end, PAGE), end]
        return [
            ["write", words[1], str(low), words[3], str(high - low), *words[5:]]
            for low, high in pairwise(bounds)
        ]


@dataclass
class Planner:
    draws: random.Random
    calls: int
    # The number of the call that first writes each page.
    first_calls: list[int]

    def draw(self) -> Background:
        # There is no call 0, so some executions have no commit.
        commit = self.draws.randint(0, self.calls)
        works = {Work(commit, "commit")}
        if self.draws.random() < 0.3:
            works.add(Work(self.draws.randint(0, commit), "commit"))
        if self.draws.random() < 0.5:
            works.add(Work(self.draws.randint(0, commit), "stall"))

        for page, first_call in enumerate(self.first_calls):
            before = range(first_call, commit + 1)
            after = range(max(first_call, commit + 1), self.calls + 1)

            for calls, chance in ((before, 0.5), (after, 0.3)):
                if calls and self.draws.random() < chance:
                    works.add(Work(self.draws.choice(calls), "write", page))
            if before and self.draws.random() < 0.4:
                works.add(Work(commit, "start", page))
        return Background(frozenset(works), has_small_folios=self.draws.random() < 0.8)

    def change(self, background: Background) -> Background:
        """Returns a background that differs in one to three works."""
        works = set(background.works)

        for _ in range(self.draws.randint(1, 3)):
            if works and self.draws.random() < 0.5:
                works.remove(self.draws.choice(sorted(works)))
            else:
                works.update(self.draw_works(works))

        has_small_folios = background.has_small_folios or self.draws.random() < 0.5
        return Background(frozenset(works), has_small_folios)

    def draw_works(self, present: set[Work]) -> list[Work]:
        if not self.first_calls or self.draws.random() < 0.3:
            call = self.draws.randint(1, self.calls)
            return [Work(call, "commit" if self.draws.random() < 0.7 else "stall")]

        page = self.draws.randrange(len(self.first_calls))
        call = self.draws.randint(self.first_calls[page], self.calls)
        if self.draws.random() < 0.5:
            return [Work(call, "write", page)]

        commits = [work.call for work in present if work.kind == "commit"]
        call = self.draws.choice([call, max([call, *commits])])
        return [Work(call, "start", page), Work(call, "commit")][: self.draws.randint(1, 2)]
