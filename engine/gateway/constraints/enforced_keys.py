"""The keys that duckraft keeps, as their checks need them, and which of them a change can break.

The values of a key travel as texts: these are locked, compared and sent to other shards.
Promises: two values of a key have the same texts just if a unique index of DuckDB takes them for equal.
Leaves to others: finding rows (`finder.py`), judging them (`checks.py`).
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from datetime import date
from functools import cached_property
from typing import TYPE_CHECKING, Any
from uuid import UUID

from ...catalog.model import ForeignKey, Table, UniqueKey
from ...errors import ProgrammingError
from ...lazy import dataclass
from ...parser.mentions import identifiers
from ...sharding import CANNOT_TELL
from ...sharding.keys import coerce
from ...storage import duck
from ...types import INTEGER_TYPES, quote_identifier
from ..collations import Collations
from ..shards.definitions import defaults_and_generated
from ..shards.stub_tables import defining_table

if TYPE_CHECKING:
    from ..gateway import Gateway

Value = tuple[str, ...]
"""The texts of a key's parts in one row."""

FEW = 256
"""Up to so many values are locked and looked for one by one."""

_PRINTED_ALIKE: Mapping[str, type] = {
    **dict.fromkeys(INTEGER_TYPES, int),
    "VARCHAR": str,
    "UUID": UUID,
    "DATE": date,
}
"""Types whose values have the same text in Python and in DuckDB."""
_ACTIONS = frozenset({"CASCADE", "SET NULL", "SET DEFAULT"})


@dataclass(frozen=True, eq=False)
class Key:
    """Columns or expressions of a table by which rows are found. A row with NULL in one of them has no value.

    columns: an empty name for an expression. parts: all as SQL. condition: SQL for the rows that have a value at all.
    reads: the folded names of the columns on which the value depends. is_collated: whether a part may have a collation.
    """

    table: Table
    columns: tuple[str, ...]
    parts: tuple[str, ...]
    types: tuple[str, ...]
    condition: str
    reads: frozenset[str]
    is_collated: bool

    @cached_property
    def texts(self) -> tuple[str, ...]:
        """SQL for the texts of a row's value, which are NULL where the condition does not hold."""
        texts = (self.text_of(at, part) for at, part in enumerate(self.parts))
        return tuple(
            f"CASE WHEN {self.condition} THEN {text} END" if self.condition else text for text in texts
        )

    @cached_property
    def present(self) -> str:
        """The condition for rows that have a value."""
        known = [f"{part} IS NOT NULL" for part in self.parts]
        return " AND ".join([*known, self.condition] if self.condition else known)

    def text_of(self, at: int, value: str) -> str:
        """SQL for the text of a part. value: SQL of its type."""
        kind = self.types[at]
        if kind in ("FLOAT", "DOUBLE"):
            special = f"WHEN {value} = 0 THEN '0.0' WHEN system.main.isnan({value}) THEN 'nan'"
            return f"CASE {special} ELSE CAST({value} AS VARCHAR) END"
        if kind == "TIMESTAMP WITH TIME ZONE":  # Whatever zone the session has.
            utc = f"CAST(system.main.make_timestamp(system.main.epoch_us({value})) AS VARCHAR) || '+00'"
            return f"CASE WHEN system.main.isfinite({value}) THEN {utc} ELSE CAST({value} AS VARCHAR) END"
        return f"CAST({self.exactly(at, value)} AS VARCHAR)"

    def exactly(self, at: int, value: str) -> str:
        """SQL for a part without its collation: DuckDB's keys go by bytes. value: SQL of its type."""
        is_collated = self.is_collated and self.types[at] == "VARCHAR"
        return f"system.main.decode(system.main.encode({value}))" if is_collated else value

    @cached_property
    def compared(self) -> tuple[str, ...]:
        """Its parts, `exactly`."""
        return tuple(self.exactly(at, part) for at, part in enumerate(self.parts))

    def value_of(self, given: Sequence[Any]) -> Value | None:
        """The value that these of Python's are for the parts; None if that is not certain."""
        texts: list[str] = []
        for one, kind in zip(given, self.types, strict=True):
            typed = (
                CANNOT_TELL
                if one is CANNOT_TELL or (kind == "VARCHAR" and self.is_collated)
                else coerce(one, kind)
            )
            if type(typed) is not _PRINTED_ALIKE.get(kind) or (
                type(typed) is date and not 1000 < typed.year < 9999
            ):
                return None
            texts.append(str(typed))
        return tuple(texts)

    def values_of(self, rows: Iterable[Sequence[Any]] | None) -> list[Value] | None:
        """`value_of` for each; None if one is not certain."""
        found = [None] if rows is None else [self.value_of(row) for row in rows]
        return None if None in found else [value for value in found if value is not None]

    def among(self, values: Collection[Value], parameters: list[object]) -> str:
        """The condition for rows that have one of these values. parameters: gets what it takes."""
        marks: list[dict[str, str]] = []
        for at in range(len(self.parts)):
            marks.append({})
            for text in sorted({value[at] for value in values}):
                parameters.append(text)
                marks[at][text] = self.read(at, f"${len(parameters)}")
        terms = [
            f"{part} IN ({', '.join(own.values())})" for part, own in zip(self.parts, marks, strict=True)
        ]
        if self.is_collated or (len(self.parts) > 1 and len(values) > 1):
            rows = (", ".join(own[text] for own, text in zip(marks, value, strict=True)) for value in values)
            terms.append(f"({', '.join(self.compared)}) IN (({'), ('.join(rows)}))")
        return " AND ".join([*terms, self.condition] if self.condition else terms)

    def read(self, at: int, text: str) -> str:
        """SQL for the value of a part. text: SQL for its text."""
        return f"CAST({text} AS {'VARCHAR' if self.types[at].startswith('ENUM(') else self.types[at]})"


@dataclass(frozen=True, slots=True, eq=False)
class Unique:
    """A unique key, and its values."""

    definition: UniqueKey
    key: Key


@dataclass(frozen=True, slots=True, eq=False)
class Link:
    """A foreign key, and the values at its two ends. Their parts are in the order of the parent's names.

    by_value: whether values of the two ends are equal just if their texts are.
    """

    definition: ForeignKey
    child: Key
    parent: Key
    by_value: bool

    @property
    def acts_on_delete(self) -> bool:
        """Whether rows that refer to one that is deleted are changed."""
        return self.definition.on_delete in _ACTIONS

    @property
    def acts_on_update(self) -> bool:
        """Whether rows that refer to one that gets another key are changed."""
        return self.definition.on_update in _ACTIONS


@dataclass(frozen=True, slots=True)
class RowChange:
    """What a statement does to the rows of a table.

    sets: the folded names of the columns that it may change in rows that are there; None for all. renews: whether these
    may be unique. empties: whether it is a TRUNCATE, for which foreign keys change no other table.
    """

    inserts: bool = False
    deletes: bool = False
    sets: frozenset[str] | None = frozenset()
    renews: bool = True
    empties: bool = False

    @property
    def only_inserts(self) -> bool:
        """Whether it leaves the rows that are there as they are."""
        return not self.deletes and self.sets is not None and not self.sets

    def may_set(self, key: Key) -> bool:
        """Whether it may change the value of a key in a row that is there, or move the row to another shard."""
        if self.sets is None:
            return True
        return not self.sets.isdisjoint(key.reads) or any(
            name.lower() in self.sets for name in key.table.shard_key
        )


@dataclass(frozen=True, slots=True)
class TableKeys:
    """Keys that are about a table. parents: by which it refers to tables. children: by which tables refer to it."""

    uniques: tuple[Unique, ...] = ()
    parents: tuple[Link, ...] = ()
    children: tuple[Link, ...] = ()

    def __bool__(self) -> bool:
        """Whether there are any."""
        return bool(self.uniques or self.parents or self.children)

    @property
    def keys(self) -> list[Key]:
        """Their values in this table."""
        own = [one.key for one in self.uniques] + [one.child for one in self.parents]
        return own + [one.parent for one in self.children]

    def unique(self, definition: UniqueKey) -> Unique:
        """One of its unique keys."""
        return next(one for one in self.uniques if one.definition.name == definition.name)

    def broken_by(self, change: RowChange) -> TableKeys:
        """Those that a change can break."""
        return TableKeys(
            tuple(one for one in self.uniques if change.inserts or change.may_set(one.key)),
            tuple(one for one in self.parents if change.inserts or change.may_set(one.child)),
            tuple(
                one
                for one in self.children
                if change.deletes or (change.renews and change.may_set(one.parent))
            ),
        )


_NONE = TableKeys()


class KeptKeys:
    """Those of a database, worked out when they are first needed. Safe for threads."""

    def __init__(self, gateway: Gateway) -> None:
        self._gateway = gateway
        self._known: tuple[Mapping[tuple[str, str], Table], dict[tuple[str, str], TableKeys]] = ({}, {})

    def of(self, table: Table) -> TableKeys:
        """Those about a table of the catalog in force. Raises errors.Error if DuckDB cannot be asked for types."""
        catalog = self._gateway.placed
        tables, known = self._known
        if tables is not catalog.tables:
            known = {}
            self._known = (catalog.tables, known)
        found = known.get(table.key)
        if found is None:
            table = (
                catalog.tables.get(table.key, table) if table.is_distributed else table
            )  # Its DDL takes no lock here.
            uniques = tuple(unique_of(self._gateway, table, key) for key in table.global_keys)
            parents = tuple(
                link_of(self._gateway, table, key, catalog.tables[key.parent_key])
                for key in table.foreign_keys
            )
            children = tuple(
                link_of(self._gateway, child, key, table)
                for child in catalog.ready_tables()
                for key in child.foreign_keys
                if key.parent_key == table.key
            )
            found = known.setdefault(table.key, TableKeys(uniques, parents, children) or _NONE)
        return found


def unique_of(
    gateway: Gateway, table: Table, key: UniqueKey, connection: duck.Connection | None = None
) -> Unique:
    """A unique key of a table. connection: one that sees the table, if it is being altered. Raises errors.Error."""
    if not (key.expressions or key.condition):
        return Unique(key, key_of(gateway, table, key.columns))
    with gateway.asking(about_rows=False) as own:
        query = f"DESCRIBE SELECT {', '.join(key.parts)} FROM {defining_table(table)}"
        types = tuple(str(row[1]) for row in duck.rows(connection or own, query))
    reads = _reads(gateway, table, columns_in(table, key))
    is_collated = Collations(gateway.asking).has(table)
    return Unique(
        key, Key(_placed(gateway, table), key.columns, key.parts, types, key.condition, reads, is_collated)
    )


def link_of(gateway: Gateway, child: Table, key: ForeignKey, parent: Table) -> Link:
    """A foreign key between two tables. Raises errors.Error."""
    pairs = sorted(zip(key.parent_columns, key.columns, strict=True))
    theirs = key_of(gateway, parent, [name for name, _ in pairs])
    own = key_of(gateway, child, [name for _, name in pairs])
    are_alike = all(
        one == other or {one, other} <= INTEGER_TYPES
        for one, other in zip(own.types, theirs.types, strict=True)
    )
    if own.types != theirs.types:  # So that neither end is asked for a number that its type cannot hold.
        wide = tuple(
            "HUGEINT" if one != other and {one, other} <= INTEGER_TYPES else other
            for one, other in zip(own.types, theirs.types, strict=True)
        )
        own, theirs = replace(own, types=wide), replace(theirs, types=wide)
    return Link(key, own, theirs, are_alike)


def key_of(gateway: Gateway, table: Table, columns: Sequence[str]) -> Key:
    """Columns of a table as a key. Raises errors.Error."""
    known = {column.name.lower(): column.type for column in table.columns}
    for name in columns:
        if name.lower() not in known:
            raise ProgrammingError(
                f'Table "{table.name}" does not have a column with name "{name}"', sqlstate="42703"
            )
    types = tuple(known[name.lower()] for name in columns)
    is_collated = "VARCHAR" in types and Collations(gateway.asking).has(table)
    parts = tuple(map(quote_identifier, columns))
    return Key(
        _placed(gateway, table),
        tuple(columns),
        parts,
        types,
        "",
        _reads(gateway, table, columns),
        is_collated,
    )


def shard_key_of(table: Table) -> Key:
    """The shard key of a table, which has no collation and is not generated."""
    names, types = table.shard_key, tuple(column.type for column in table.strategy.key)
    reads = frozenset(map(str.lower, names))
    return Key(table, names, tuple(map(quote_identifier, names)), types, "", reads, is_collated=False)


def columns_in(table: Table, key: UniqueKey) -> set[str]:
    """The folded names of the columns that a unique key may name."""
    words = {name for text in (*key.parts, key.condition) for name in identifiers(text)}
    return words & {column.name.lower() for column in table.columns}


def _reads(gateway: Gateway, table: Table, columns: Iterable[str]) -> frozenset[str]:
    """These, folded; all columns if one of them is generated."""
    names = frozenset(name.lower() for name in columns)
    with gateway.asking(about_rows=False) as connection:
        _, generated = defaults_and_generated(connection, defining_table(table))
    if names.isdisjoint(name.lower() for name in generated):
        return names
    return frozenset(column.name.lower() for column in table.columns)


def _placed(gateway: Gateway, table: Table) -> Table:
    """DDL knows a distributed table without its placements."""
    return table if table.placements else gateway.placed.tables[table.key]
