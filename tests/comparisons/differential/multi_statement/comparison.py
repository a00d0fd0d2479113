"""A script runs on duckraft and on a reference database, whose results, rows and schemas are compared.

Errors must have the same SQLSTATE class. A failing script is minimized by removing steps.
"""

from __future__ import annotations

import re
import shutil
import tempfile
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing
from dataclasses import replace
from functools import partial
from pathlib import Path
from random import Random

from duckraft.engine.database import Database
from tests.comparisons.differential.harness import (
    Answer,
    Failure,
    Outcome,
    Statement,
    difference,
    run_sharded,
)
from tests.comparisons.differential.search import THREADS, Tally

from .definitions import DdlGenerator, TriggerGenerator
from .generator import CRASH, StepGenerator
from .keys import ConstraintGenerator
from .references import DONE, PlainDuckDB, Reference, SQLite, Step

THEMES: dict[str, tuple[type[StepGenerator], type[Reference]]] = {
    "constraints": (ConstraintGenerator, SQLite),
    "definitions": (DdlGenerator, PlainDuckDB),
    "triggers": (TriggerGenerator, PlainDuckDB),
}
STEPS = 80
_NON_DDL_VERBS = ("INSERT", "UPDATE", "DELETE", "MERGE", "TRUNCATE", "WITH", "SELECT", "BEGIN", "SAVEPOINT")
"""Steps that begin with these keywords do not change the schema."""
_MAX_SHRINK_ATTEMPTS = 80


class Pair:
    """A `Pair` runs steps on duckraft and on a reference database, both initially empty.

    `on_disk` enables simulated crashes. If `looks_always` is false, tables are compared only when a transaction ends,
    because reading them flushes rows that would otherwise stay in memory.
    """

    def __init__(self, theme: str, *, on_disk: bool, looks_always: bool) -> None:
        self.reference = THEMES[theme][1]()
        self.tally = Tally()
        self._folder = tempfile.TemporaryDirectory() if on_disk else None
        self._crashes = 0
        self._looks_always = looks_always
        self._open()

    def _open(self) -> None:
        self._database = Database.open(self._path(), shards=3, threads=THREADS)
        self.session = self._database.session()

    def _path(self) -> Path | None:
        return None if self._folder is None else Path(self._folder.name) / str(self._crashes)

    def close(self) -> None:
        """Close both databases, and remove their files."""
        self.reference.close()
        self._database.close()
        if self._folder is not None:
            self._folder.cleanup()

    def take(self, step: Step) -> str | None:
        """Run a step on both databases, and describe the first difference in outcome or state, or return None."""
        if step == CRASH:
            return self._crash()
        expected = self.reference.run(step.sql)
        if expected is None:
            return None
        self.tally += Tally(statements=1, failed=int(isinstance(expected, Failure)))
        gives_rows = (
            step.sql.startswith("SELECT") or "RETURNING id, b" in step.sql or _is_query_with(step.sql)
        )
        found = self._compare(str(step), expected if gives_rows or isinstance(expected, Failure) else DONE)
        if found is not None or self.reference.has_failed:
            return found
        if not self._looks_always and step.sql not in ("COMMIT", "ROLLBACK"):
            return None
        return self.look(at_definitions=not step.sql.startswith(_NON_DDL_VERBS))

    def look(self, *, at_definitions: bool = True) -> str | None:
        """Compare all rows of both databases, and optionally their schemas. Describe a difference, or return None."""
        queries = [(f"SELECT * FROM {table}",) * 2 for table in self.reference.tables()]
        queries += self.reference.definitions() if at_definitions else []
        found = (self._compare(ours, Answer((), self.reference.rows(theirs))) for ours, theirs in queries)
        return next(filter(None, found), None)

    def _compare(self, sql: str, expected: Outcome) -> str | None:
        self.tally += Tally(answers=1)
        got = run_sharded(self.session, Statement(sql))
        found = difference(_without_columns(expected), _without_columns(got))
        return None if found is None else f"{found}\n  in {sql}\n  reference: {expected}\n  duckraft:  {got}"

    def _crash(self) -> str | None:
        """Simulate a crash, if possible, by reopening a copy of duckraft's files, and describe any difference."""
        before = self._path()
        if before is None or self.reference.savepoints is not None or self.reference.has_broken_views():
            return None
        self._crashes += 1
        shutil.copytree(before, before.with_name(str(self._crashes)))
        self._database.close()
        self._open()
        return self.look()


def _is_query_with(sql: str) -> bool:
    return sql.startswith("WITH") and ") SELECT *" in sql


def _without_columns(outcome: Outcome) -> Outcome:
    """Return an outcome without its column metadata, which differs in SQLite. Schemas are compared separately."""
    return replace(outcome, columns=()) if isinstance(outcome, Answer) else outcome


def hunt(seed: int, *, themes: Sequence[str] = tuple(THEMES), steps: int = STEPS) -> tuple[Tally, list[str]]:
    """Generate and compare the script of one seed, and return the counts and a minimized report of any mismatch.

    The seed also selects the theme.
    """
    theme = themes[seed % len(themes)]
    random = Random(f"{theme} {seed}")
    on_disk, looks_always = random.random() < 0.25, random.random() < 0.75
    script: list[Step] = []
    with closing(Pair(theme, on_disk=on_disk, looks_always=looks_always)) as pair:
        maker = THEMES[theme][0](random, pair.reference)

        def made() -> Iterator[Step]:
            for _ in range(steps):
                script.append(maker.step())
                yield script[-1]

        found, tally = _first_difference(pair, made()), pair.tally
    if found is None:
        return tally, []

    def attempt(some: list[Step], *, looks_always: bool) -> str | None:
        with closing(Pair(theme, on_disk=on_disk, looks_always=looks_always)) as again:
            other = _first_difference(again, iter(some))
        return other if other is not None and _error_signature(other) == _error_signature(found) else None

    must_compare = (
        looks_always and attempt(script, looks_always=False) is None
    )  # Comparing the tables takes most of the time.
    script, found = shrink(script, found, partial(attempt, looks_always=must_compare))
    listed = "".join(f"\n    {step};" for step in script)
    return tally + Tally(wrong=1), [f"{theme}, seed {seed}: {found}\n  script:{listed}"]


def _first_difference(pair: Pair, script: Iterator[Step]) -> str | None:
    found = next(filter(None, map(pair.take, script)), None)
    return found or (None if pair.reference.has_failed else pair.look())


def _error_signature(found: str) -> list[str]:
    """Return each side's SQLSTATE or crash from a mismatch report, to recognize the same failure again."""
    return re.findall(r"^  \w+: +(?:error \w*|crash)", found, re.MULTILINE)


def shrink(
    script: list[Step], found: str, attempt: Callable[[list[Step]], str | None]
) -> tuple[list[Step], str]:
    """Remove steps from a failing script while it still fails, and return it with its mismatch report.

    `attempt` runs a script, and returns that report or None.
    """
    size, tries = max(len(script) // 2, 1), 0
    while size and tries < _MAX_SHRINK_ATTEMPTS:
        end = len(script) - 1  # Keep the last step, which revealed the difference.
        while end > 0 and tries < _MAX_SHRINK_ATTEMPTS:
            start, tries = max(end - size, 0), tries + 1
            shorter = script[:start] + script[end:]
            if (again := attempt(shorter)) is not None:
                script, found = shorter, again
            end = start
        size //= 2
    return script, found
