"""A history consists of transactions that append to lists and read them, as their clients observed them.

A list shows the order of its appends, so one read reveals the version order of its key. The workload must therefore
never append the same value to a key twice.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from enum import Enum, IntEnum

Key = int | str

_SHOWN = 6
"""Reports show this many values from the end of a list, which identify its version."""


class Level(IntEnum):
    """These are the isolation levels, weakest first. Repeatable read is snapshot isolation, as in PostgreSQL."""

    READ_UNCOMMITTED = 0
    READ_COMMITTED = 1
    REPEATABLE_READ = 2
    SERIALIZABLE = 3

    @property
    def sql(self) -> str:
        """Return the level's name as written in `BEGIN ISOLATION LEVEL …`."""
        return self.name.replace("_", " ")

    def __str__(self) -> str:
        return self.sql.lower()


class Outcome(Enum):
    """This is a transaction's outcome, as far as its client knows it."""

    OK = "committed"
    FAILED = "failed"
    UNKNOWN = "outcome unknown"


@dataclass(frozen=True, slots=True)
class Append:
    """A value was put at the end of the list of `key`."""

    key: Key
    value: int

    def __str__(self) -> str:
        return f"append {self.value} to {self.key}"


@dataclass(frozen=True, slots=True)
class Read:
    """The list of `key` was read; a key without a row has the empty list."""

    key: Key
    values: tuple[int, ...]

    def __str__(self) -> str:
        shown = [str(value) for value in self.values[-_SHOWN:]]
        if len(shown) < len(self.values):
            shown.insert(0, f"({len(self.values) - len(shown)} values)")
        return f"read {self.key} = [{' '.join(shown)}]"


Operation = Append | Read


@dataclass(frozen=True, slots=True)
class Transaction:
    """This is a transaction as its client observed it. `number` identifies it in reports.

    `begin_ns` is a time before it began, and `end_ns` a time after its outcome was known, on one clock for the whole
    history. `atomic` marks a single statement without BEGIN.
    """

    number: int
    operations: tuple[Operation, ...]
    outcome: Outcome = Outcome.OK
    begin_ns: int = 0
    end_ns: int = 0
    atomic: bool = False

    def appends(self) -> Iterator[Append]:
        """Iterate over the transaction's appends in order."""
        return (each for each in self.operations if isinstance(each, Append))

    def reads(self) -> Iterator[Read]:
        """Iterate over the transaction's reads in order."""
        return (each for each in self.operations if isinstance(each, Read))

    def __str__(self) -> str:
        return f"T{self.number} ({self.outcome.value}): {', '.join(map(str, self.operations))}"
