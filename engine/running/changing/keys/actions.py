"""CASCADE, SET NULL and SET DEFAULT: what becomes of the rows that refer to one that is gone, or has another key.

Each is an ordinary statement on the child, so that its rows may move, its own keys are kept and its triggers fire.
Promises: if the rows are few, they alone are locked.
Leaves to others: the locks that keep new such rows away, which the caller holds (`keeping.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass

from ....gateway.connections.write_target import WriteTarget
from ....gateway.home import HOME
from ....gateway.keys.finder import Finder, asking, shards_of
from ....gateway.keys.kept import FEW, Link, Value, key_of
from ....sql.statement import Statement
from ....types import Parameters, quote_identifier
from ..pinned import MOST_KEYS

_OLD = '"duckraft referred"'


@dataclass(frozen=True, slots=True)
class Action:
    """verb: as the foreign key says it. values: the parent's old ones; each with its new one, if it was not deleted."""

    link: Link
    verb: str
    values: Mapping[Value, tuple[str | None, ...] | None]

    def statement(
        self, finder: Finder, targets: Callable[[Statement, Parameters], Collection[WriteTarget]]
    ) -> tuple[Statement, Parameters] | None:
        """What does it; None if no row refers to the values. targets: tells what a statement locks.

        Raises errors.Error.
        """
        table = self.link.child.table
        if len(self.values) > FEW:
            return self._written(finder, None)
        locked: set[Value] = set()
        while (rows := self._referring(finder)) and not rows <= locked:
            if not table.shard_key or len(rows) > MOST_KEYS or any(None in row for row in rows):
                return self._written(finder, None)
            # Until they are locked, others may give their references to other rows.
            locked |= rows
            finder.transactions.lock(targets(*self._written(finder, locked)))
        return self._written(finder, rows) if rows else None

    def _referring(self, finder: Finder) -> set[Value]:
        """The shard keys of rows that refer to the values; more than `MOST_KEYS` stand for many."""
        child = self.link.child
        texts = key_of(finder.gateway, child.table, child.table.shard_key).texts or ("''",)
        parameters: list[object] = []
        condition = f"{child.among(self.values, parameters)} LIMIT {MOST_KEYS + 1}"
        queries = asking(
            child.table, shards_of(child, self.values), f"DISTINCT {', '.join(texts)}", condition
        )
        return set(finder.rows(child.table, queries, parameters))

    def _written(self, finder: Finder, rows: Collection[Value] | None) -> tuple[Statement, Parameters]:
        """rows: the shard keys of all that it changes, if they are known."""
        child, table = self.link.child, self.link.child.table
        parameters: list[object] = []

        def column(at: int, name: str, texts: list[str | None]) -> str:
            parameters.append(texts)
            return f"{child.read(at, f'unnest(CAST(${len(parameters)} AS VARCHAR[]))')} AS {name}"

        places = range(len(child.parts))
        olds, news = ([f'"duckraft {age} {at}"' for at in places] for age in ("old", "new"))
        columns = [column(at, olds[at], [old[at] for old in self.values]) for at in places]
        renewed = [new for new in self.values.values() if new is not None]
        if self.verb == "CASCADE" and renewed:
            columns += [column(at, news[at], [new[at] for new in renewed]) for at in places]
        terms = [f"{part} = {_OLD}.{old}" for part, old in zip(child.parts, olds, strict=True)]
        if rows is not None:
            terms.append(key_of(finder.gateway, table, table.shard_key).among(rows, parameters))
        name = ".".join(map(quote_identifier, (HOME, table.schema, table.name)))
        rest = f"(SELECT {', '.join(columns)}) AS {_OLD} WHERE {' AND '.join(terms)}"
        if self.verb == "CASCADE" and not renewed:
            return Statement(f"DELETE FROM {name} USING {rest}"), parameters
        sets = ", ".join(
            f"{part} = {f'{_OLD}.{new}' if self.verb == 'CASCADE' else self.verb.removeprefix('SET ')}"
            for part, new in zip(child.parts, news, strict=True)
        )
        return Statement(f"UPDATE {name} SET {sets} FROM {rest}"), parameters
