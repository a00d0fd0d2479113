"""What the makers of steps share: transactions around the steps, and where tables lie."""

from __future__ import annotations

from collections.abc import Sequence
from random import Random

from tests.differential.layouts import STRATEGIES, TableSpec, clause

from .references import Reference, Step

CRASH = Step("-- a crash")
"""duckraft goes on from its files as they are."""
VALUES = 12
"""Keys and values are below this, so that they meet."""

_LEVELS = ("", "", " ISOLATION LEVEL REPEATABLE READ", " ISOLATION LEVEL SERIALIZABLE")


class Maker:
    """Makes the next step of a script, by what the reference has by then."""

    def __init__(self, random: Random, reference: Reference) -> None:
        self.random = random
        self.reference = reference
        self.tables: dict[str, list[str]] = {}
        self._has_savepoints = False
        self._numbers = 0

    def step(self) -> Step:
        """The next one."""
        random, savepoints = self.random, self.reference.savepoints
        if self.reference.has_failed:
            if savepoints and self.chance(0.85):
                return Step(f"ROLLBACK TO {random.choice(savepoints)}")
            return Step(random.choice(("ROLLBACK", "ROLLBACK", "COMMIT")))
        if savepoints is None and self.chance(0.15):
            level = random.choice(_LEVELS)
            self._has_savepoints = "REPEATABLE" not in level
            return Step(f"BEGIN{level}")
        if savepoints is None and self.chance(0.02):
            return CRASH
        if savepoints is not None and self.chance(0.3):
            steps = [
                "COMMIT",
                "COMMIT",
                "ROLLBACK",
                *[f"SAVEPOINT {self.name('p')}"] * 3 * self._has_savepoints,
            ]
            if savepoints:
                name = random.choice(savepoints)
                steps += [f"ROLLBACK TO {name}", f"ROLLBACK TO {name}", f"RELEASE {name}"]
            return Step(random.choice(steps))
        self.tables = self.reference.tables()
        return self.statement()

    def statement(self) -> Step:
        """A step that neither begins nor ends anything."""
        raise NotImplementedError

    def chance(self, share: float) -> bool:
        """True so often."""
        return self.random.random() < share

    def name(self, prefix: str) -> str:
        """One that nothing has had."""
        self._numbers += 1
        return f"{prefix}{self._numbers}"

    def value(self, nulls: float = 0.0) -> str:
        """A small number, or so often NULL."""
        return "NULL" if self.chance(nulls) else str(self.random.randrange(VALUES))

    def condition(self, columns: Sequence[str]) -> str:
        """One on a column."""
        column = self.random.choice(columns)
        return self.random.choice(
            (
                f"{column} = {self.value()}",
                f"{column} = {self.value()}",
                f"{column} IN ({self.value()}, {self.value()}, {self.value()})",
                f"{column} % 3 = {self.random.randrange(3)}",
                f"{column} > {self.value()}",
            )
        )

    def placement(self, keys: Sequence[str]) -> str:
        """The clause that shards a table by one of these columns, or does not."""
        spec = TableSpec("", "", self.random.choice(keys), ("3", "6", "9"))
        return clause(spec, self.random.choice(("hash", *STRATEGIES)), self.random.choice((1, 2, 3, 3)))
