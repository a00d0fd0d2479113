"""Builds the SQL for the foreign key actions CASCADE, SET NULL and SET DEFAULT.

Each is an ordinary statement on the child table, so its rows can move between shards, its own constraints are enforced
and its triggers fire. If few rows are affected, only those are locked. The caller holds the locks that prevent new
references (`enforcement.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping

from ...gateway.connections.locked_rows import MAX_KEYS
from ...gateway.constraints.enforced_keys import MAX_LISTED_VALUES, BoundForeignKey, Value, shard_key_of
from ...gateway.constraints.finder import Finder, scans_for, shards_of
from ...lazy import dataclass
from ...parser.statement import Statement
from ...types import Parameters, quote_identifier
from ..write_target import WriteTarget

_OLD = '"duckraft referred"'


@dataclass(frozen=True, slots=True)
class Action:
    """An `Action` applies a foreign key's `verb`. `values` maps old parent keys to new ones, or to None if deleted."""

    link: BoundForeignKey
    verb: str
    values: Mapping[Value, tuple[str | None, ...] | None]

    def statement(
        self, finder: Finder, targets: Callable[[Statement, Parameters], Collection[WriteTarget]]
    ) -> tuple[Statement, Parameters] | None:
        """Return the DELETE or UPDATE of the child table that performs this foreign key action, with its parameters.

        None means that no row references the parent keys. If few rows do, they are locked first; `targets` returns what
        a statement locks. Raises errors.Error.
        """
        table = self.link.child.table
        if len(self.values) > MAX_LISTED_VALUES:
            return self._build_statement(None)
        locked: set[Value] = set()
        while (rows := self._referencing_shard_keys(finder)) and not rows <= locked:
            if not table.shard_key or len(rows) > MAX_KEYS or any(None in row for row in rows):
                return self._build_statement(None)
            # Until the rows are locked, other transactions may move the references to other rows.
            locked |= rows
            for target in targets(*self._build_statement(locked)):
                finder.participant(target.table).lock(target)
        return self._build_statement(rows) if rows else None

    def _referencing_shard_keys(self, finder: Finder) -> set[Value]:
        """Return the shard keys of the referencing rows. A result larger than `MAX_KEYS` may be incomplete."""
        child = self.link.child
        texts = shard_key_of(child.table).texts or ("''",)
        parameters: list[object] = []
        condition = f"{child.equals_any(self.values, parameters)} LIMIT {MAX_KEYS + 1}"
        queries = scans_for(shards_of(child, self.values), f"DISTINCT {', '.join(texts)}", condition)
        return set(finder.rows(child.table, queries, parameters))

    def _build_statement(self, rows: Collection[Value] | None) -> tuple[Statement, Parameters]:
        """Build the action's DELETE or UPDATE of the child table, with its parameters.

        `rows` has the shard keys of all affected rows, or is None if they are unknown.
        """
        child, table = self.link.child, self.link.child.table
        parameters: list[object] = []
        is_few = len(self.values) <= MAX_LISTED_VALUES
        source, condition, new_values = (
            self._clauses_by_list(parameters) if is_few else self._clauses_by_join(parameters)
        )
        if rows is not None:
            condition += f" AND {shard_key_of(table).equals_any(rows, parameters)}"
        name = ".".join(map(quote_identifier, (table.schema, table.name)))
        if self.verb == "CASCADE" and not new_values:
            return Statement(
                f"DELETE FROM {name} {source and f'USING {source}'} WHERE {condition}"
            ), parameters
        new_values = new_values or [self.verb.removeprefix("SET ")] * len(child.parts)
        sets = ", ".join(f"{part} = {new}" for part, new in zip(child.parts, new_values, strict=True))
        return Statement(
            f"UPDATE {name} SET {sets} {source and f'FROM {source}'} WHERE {condition}"
        ), parameters

    @property
    def _updated_keys(self) -> dict[Value, tuple[str | None, ...]]:
        """Map each updated parent key to its new value if the action is CASCADE. Otherwise the result is empty."""
        return {old: new for old, new in self.values.items() if new is not None and self.verb == "CASCADE"}

    def _clauses_by_list(self, parameters: list[object]) -> tuple[str, str, list[str]]:
        """Return the SQL parts of a foreign key action on few keys: "" for FROM, the WHERE condition, the SET values.

        The key values are appended to `parameters`.
        """
        child = self.link.child

        def given(at: int, text: str | None) -> str:
            parameters.append(text)
            return child.read(at, f"${len(parameters)}")

        cases = [(child.equals_any([old], parameters), new) for old, new in self._updated_keys.items()]
        new_values = [
            f"CASE {' '.join(f'WHEN {case} THEN {given(at, new[at])}' for case, new in cases)} END"
            for at in range(len(child.parts) if cases else 0)
        ]
        return "", child.equals_any(self.values, parameters), new_values

    def _clauses_by_join(self, parameters: list[object]) -> tuple[str, str, list[str]]:
        """Return a relation of the old and new keys, its join condition with the child, and SQL for the new values.

        The values are appended to `parameters` as arrays, so that the SQL stays short however many there are.
        """
        child = self.link.child
        columns: list[str] = []

        def column(at: int, texts: list[str | None]) -> str:
            parameters.append(texts)
            name = f'"duckraft {len(columns)}"'
            columns.append(f"{child.read(at, f'unnest(CAST(${len(parameters)} AS VARCHAR[]))')} AS {name}")
            return name

        renewed = self._updated_keys.values()
        terms = [
            f"{part} = {column(at, [old[at] for old in self.values])}"
            for at, part in enumerate(child.compared)
        ]
        new_values = [
            column(at, [new[at] for new in renewed]) for at in range(len(child.parts) if renewed else 0)
        ]
        return f"(SELECT {', '.join(columns)}) AS {_OLD}", " AND ".join(terms), new_values
