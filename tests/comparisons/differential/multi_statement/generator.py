"""The base class of step generators adds transaction control, and chooses the sharding."""

from __future__ import annotations

from collections.abc import Sequence
from random import Random

from tests.comparisons.differential.layouts import STRATEGIES, TableSpec, clause

from .references import Reference, Step

CRASH = Step("-- a crash")
"""This step reopens duckraft from its files as they are, without a clean shutdown."""
VALUES = 12
"""Keys and values are below this bound, so that they often collide."""

_LEVELS = ("", "", " ISOLATION LEVEL REPEATABLE READ", " ISOLATION LEVEL SERIALIZABLE")


class StepGenerator:
    """This class generates the steps of a script from the current state of the reference database."""

    def __init__(self, random: Random, reference: Reference) -> None:
        self.random = random
        self.reference = reference
        self.tables: dict[str, list[str]] = {}
        self._has_savepoints = False
        self._numbers = 0

    def step(self) -> Step:
        """Generate the next step: transaction control, a crash or another statement."""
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
        """Generate a query, DML or DDL step, as opposed to transaction control."""
        raise NotImplementedError

    def chance(self, share: float) -> bool:
        """Return True with the given probability."""
        return self.random.random() < share

    def name(self, prefix: str) -> str:
        """Return a name with this prefix that has not been used before."""
        self._numbers += 1
        return f"{prefix}{self._numbers}"

    def value(self, nulls: float = 0.0) -> str:
        """Return a small random integer as SQL, or NULL with the probability `nulls`."""
        return "NULL" if self.chance(nulls) else str(self.random.randrange(VALUES))

    def condition(self, columns: Sequence[str]) -> str:
        """Generate a predicate on one of these columns."""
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
        """Generate a random sharding clause, which uses one of these columns if its strategy needs a key."""
        spec = TableSpec("", "", self.random.choice(keys), ("3", "6", "9"))
        return clause(spec, self.random.choice(("hash", *STRATEGIES)), self.random.choice((1, 2, 3, 3)))
