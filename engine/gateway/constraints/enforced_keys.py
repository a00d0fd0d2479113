"""Describes the keys that duckraft enforces across shards, and tells which of them a write can violate.

Key values are locked, compared and sent to other shards as strings. Two values have the same strings exactly if a
DuckDB unique index considers them equal. `finder.py` searches for rows, and `checks.py` runs the checks.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from datetime import date
from functools import cached_property
from typing import TYPE_CHECKING, Any
from uuid import UUID

from ...adapter import duck
from ...catalog.objects import ForeignKey, Table, UniqueKey
from ...errors import ProgrammingError
from ...lazy import dataclass
from ...parser.mentions import identifiers
from ...sharding import UNDECIDED
from ...sharding.keys import coerce
from ...types import INTEGER_TYPES, fold, quote_identifier
from ..catalog_cache import per_table, while_unchanged
from ..schema.collations import Collations
from ..shards.definitions import defaults_and_generated
from ..shards.stub_tables import defining_table

if TYPE_CHECKING:
    from ..gateway import Gateway

Value = tuple[str, ...]
"""A value has the parts of a key in one row, as strings."""

MAX_LISTED_VALUES = 256
"""Up to this many values are locked and looked up individually."""

_MAX_CONSTANTS = 64
"""DuckDB plans a query with more values much faster if they come as one parameter."""
_SAME_TEXT_TYPES: Mapping[str, type] = {
    **dict.fromkeys(INTEGER_TYPES, int),
    "VARCHAR": str,
    "UUID": UUID,
    "DATE": date,
}
"""Python and DuckDB format the values of these types identically."""
_ACTIONS = frozenset({"CASCADE", "SET NULL", "SET DEFAULT"})


@dataclass(frozen=True, eq=False)
class Key:
    """A `Key` lists the columns or expressions by which rows are found. A row with a NULL part has no value.

    `parts` has their SQL, and `columns` their names, with "" for an expression. `condition` is the predicate of a
    partial key. `reads` has the folded names of the columns that the value depends on. `is_collated` means that a part
    may have a collation. With `nulls_equal`, NULL is a value too: its string is empty, and all others begin with `=`.
    """

    table: Table
    columns: tuple[str, ...]
    parts: tuple[str, ...]
    types: tuple[str, ...]
    condition: str
    reads: frozenset[str]
    is_collated: bool
    nulls_equal: bool = False

    @cached_property
    def texts(self) -> tuple[str, ...]:
        """Return SQL for each of the key's columns or expressions as a string, or NULL outside a partial key."""
        texts = (self.text_of(at, part) for at, part in enumerate(self.parts))
        if self.nulls_equal:
            texts = (f"coalesce('=' || {text}, '')" for text in texts)
        return tuple(
            f"CASE WHEN {self.condition} THEN {text} END" if self.condition else text for text in texts
        )

    @cached_property
    def present(self) -> str:
        """Return the SQL condition that a row has a value of the key, and that a partial key's predicate holds."""
        known = ["true"] if self.nulls_equal else [f"{part} IS NOT NULL" for part in self.parts]
        return " AND ".join([*known, self.condition] if self.condition else known)

    def text_of(self, at: int, value: str) -> str:
        """Return SQL that converts `value`, an expression of the type of part `at`, to its canonical string."""
        kind = self.types[at]
        if kind in ("FLOAT", "DOUBLE"):
            special = f"WHEN {value} = 0 THEN '0.0' WHEN system.main.isnan({value}) THEN 'nan'"
            return f"CASE {special} ELSE CAST({value} AS VARCHAR) END"
        if kind == "TIMESTAMP WITH TIME ZONE":  # Use UTC, regardless of the session's time zone.
            utc = f"CAST(system.main.make_timestamp(system.main.epoch_us({value})) AS VARCHAR) || '+00'"
            return f"CASE WHEN system.main.isfinite({value}) THEN {utc} ELSE CAST({value} AS VARCHAR) END"
        return f"CAST({self.without_collation(at, value)} AS VARCHAR)"

    def without_collation(self, at: int, value: str) -> str:
        """Return SQL for a value of part `at` without its collation, since DuckDB compares keys bytewise."""
        is_collated = self.is_collated and self.types[at] == "VARCHAR"
        return f"system.main.decode(system.main.encode({value}))" if is_collated else value

    @cached_property
    def compared(self) -> tuple[str, ...]:
        """Return SQL for each of the key's columns or expressions without its collation, for bytewise comparison."""
        return tuple(self.without_collation(at, part) for at, part in enumerate(self.parts))

    def value_of(self, given: Sequence[Any]) -> Value | None:
        """Convert one row's Python values for a key to a tuple of DuckDB's strings, or None if that is uncertain."""
        texts: list[str] = []
        for value, kind in zip(given, self.types, strict=True):
            typed = (
                UNDECIDED
                if value is UNDECIDED or (kind == "VARCHAR" and self.is_collated)
                else coerce(value, kind)
            )
            if type(typed) is not _SAME_TEXT_TYPES.get(kind) or (
                type(typed) is date and not 1000 < typed.year < 9999
            ):
                return None
            texts.append("=" * self.nulls_equal + str(typed))
        return tuple(texts)

    def values_of(self, rows: Iterable[Sequence[Any]] | None) -> list[Value] | None:
        """Convert rows of Python values to key values, as strings. Return None if any result is uncertain."""
        found = [None] if rows is None else [self.value_of(row) for row in rows]
        return None if None in found else [value for value in found if value is not None]

    def among(self, values: Collection[Value], parameters: list[object]) -> str:
        """Return the SQL condition for rows that have one of these values, and append its arguments to `parameters`."""
        if len(values) <= _MAX_CONSTANTS:
            return self.equals_any(values, parameters) if values else "false"
        parameters.append(json.dumps(list(values), ensure_ascii=False))
        rows = f"""SELECT unnest(system.main.from_json(${len(parameters)}, '[["VARCHAR"]]')) AS texts"""
        stored = ", ".join(self.compared)
        wanted = ", ".join(self.read(at, f"texts[{at + 1}]") for at in range(len(self.parts)))
        if self.nulls_equal:
            stored, wanted = _with_equal_nulls(stored), _with_equal_nulls(wanted)
        return f"({stored}) IN (SELECT {wanted} FROM ({rows})) AND {self.condition or 'true'}"

    def equals_any(self, values: Collection[Value], parameters: list[object]) -> str:
        """Return the condition of `among` with constants, which the planner and the key maps can read."""
        marks: list[dict[str, str]] = []
        for at in range(len(self.parts)):
            marks.append({})
            for text in sorted({value[at] for value in values}):
                parameters.append(text)
                marks[at][text] = self.read(at, f"${len(parameters)}")
        terms = [
            f"({part} IS NULL OR {part} IN ({', '.join(own.values())}))"
            if self.nulls_equal and "" in own
            else f"{part} IN ({', '.join(own.values())})"
            for part, own in zip(self.parts, marks, strict=True)
        ]
        if self.is_collated or (len(self.parts) > 1 and len(values) > 1):
            rows = [[own[text] for own, text in zip(marks, value, strict=True)] for value in values]
            row: Callable[[str], str] = _with_equal_nulls if self.nulls_equal else "({})".format
            stored, *wanted = (row(", ".join(parts)) for parts in (self.compared, *rows))
            terms.append(f"{stored} IN ({', '.join(wanted)})")
        return " AND ".join([*terms, self.condition] if self.condition else terms)

    def read(self, at: int, text: str) -> str:
        """Return SQL that casts the string expression `text` back to the type of part `at`."""
        if self.nulls_equal:
            text = f"CASE WHEN {text} <> '' THEN system.main.substring({text}, 2) END"
        return f"CAST({text} AS {'VARCHAR' if self.types[at].startswith('ENUM(') else self.types[at]})"

    def shown(self, value: Value) -> Value:
        """Return the parts of a value as messages show them."""
        return tuple(text[1:] if text else "null" for text in value) if self.nulls_equal else value


def _with_equal_nulls(parts: str) -> str:
    """Return some expressions as one value that equals another even if both have a NULL, as a list does."""
    return f"[row({parts})]"


@dataclass(frozen=True, slots=True, eq=False)
class BoundUniqueKey:
    """This pairs the definition of a unique key with the `Key` that computes its values."""

    definition: UniqueKey
    key: Key


@dataclass(frozen=True, slots=True, eq=False)
class BoundForeignKey:
    """This is a foreign key with a `Key` for each side. The parts are sorted by the parent's column names.

    `by_value` means that values of the two sides are equal exactly if their strings are.
    """

    definition: ForeignKey
    child: Key
    parent: Key
    by_value: bool

    @property
    def acts_on_delete(self) -> bool:
        """Return whether deleting a parent row updates or deletes its child rows."""
        return self.definition.on_delete in _ACTIONS

    @property
    def acts_on_update(self) -> bool:
        """Return whether updating a parent's key updates its child rows."""
        return self.definition.on_update in _ACTIONS

    @property
    def acts(self) -> bool:
        """Return whether removing a parent's value in any way may write its child rows."""
        return self.acts_on_delete or self.acts_on_update


@dataclass(frozen=True, slots=True)
class RowChange:
    """This summarizes what a statement does to the rows of a table.

    `sets` has the folded names of the columns that it may update, or is None for all. `renews` means that these may
    include unique columns. `empties` marks a TRUNCATE, which fires no foreign key actions.
    """

    inserts: bool = False
    deletes: bool = False
    sets: frozenset[str] | None = frozenset()
    renews: bool = True
    empties: bool = False

    @property
    def only_inserts(self) -> bool:
        """Return whether the statement leaves all existing rows unchanged."""
        return not self.deletes and self.sets is not None and not self.sets

    def may_set(self, key: Key) -> bool:
        """Return whether the statement may change a key in an existing row, or move the row to another shard."""
        if self.sets is None:
            return True
        return not self.sets.isdisjoint(key.reads) or any(
            fold(name) in self.sets for name in key.table.shard_key
        )


@dataclass(frozen=True, slots=True)
class TableKeys:
    """These are a table's global unique keys, and the foreign keys from it (`parents`) and to it (`children`)."""

    uniques: tuple[BoundUniqueKey, ...] = ()
    parents: tuple[BoundForeignKey, ...] = ()
    children: tuple[BoundForeignKey, ...] = ()

    def __bool__(self) -> bool:
        return bool(self.uniques or self.parents or self.children)

    @property
    def keys(self) -> list[Key]:
        """Return this table's side of each cross-shard unique key, and of each foreign key from or to it."""
        own = [unique.key for unique in self.uniques] + [link.child for link in self.parents]
        return own + [link.parent for link in self.children]

    def unique(self, definition: UniqueKey) -> BoundUniqueKey:
        """Return the table's unique key with this definition's name."""
        return next(unique for unique in self.uniques if unique.definition.name == definition.name)

    def violable_by(self, change: RowChange) -> TableKeys:
        """Return the constraints that a write can violate."""
        return TableKeys(
            tuple(unique for unique in self.uniques if change.inserts or change.may_set(unique.key)),
            tuple(link for link in self.parents if change.inserts or change.may_set(link.child)),
            tuple(
                link
                for link in self.children
                if change.deletes or (change.renews and change.may_set(link.parent))
            ),
        )


_NONE = TableKeys()


@per_table(while_unchanged(lambda gateway: gateway.placed.tables))
def enforced_keys(gateway: Gateway, table: Table) -> TableKeys:
    """Return a table's cross-shard unique keys and the foreign keys from and to it.

    Raises errors.Error if DuckDB cannot provide the types.
    """
    catalog = gateway.placed
    if table.is_distributed:  # DDL on a distributed table takes no lock here.
        table = catalog.tables.get(table.key, table)
    uniques = tuple(bind_unique_key(gateway, table, key) for key in table.global_keys)
    parents = tuple(
        bind_foreign_key(gateway, table, key, catalog.tables[key.parent_key]) for key in table.foreign_keys
    )
    children = tuple(
        bind_foreign_key(gateway, child, key, table)
        for child in catalog.ready_tables()
        for key in child.foreign_keys
        if key.parent_key == table.key
    )
    return TableKeys(uniques, parents, children) or _NONE


def bind_unique_key(
    gateway: Gateway, table: Table, key: UniqueKey, connection: duck.Connection | None = None
) -> BoundUniqueKey:
    """Return a unique key with the types and SQL that compute its values. Raises errors.Error.

    If the table is being altered, `connection` must see it.
    """
    if not (key.expressions or key.condition):
        return BoundUniqueKey(key, replace(key_of(gateway, table, key.columns), nulls_equal=key.nulls_equal))
    with gateway.internal_connection() as own:
        query = f"DESCRIBE SELECT {', '.join(key.parts)} FROM {defining_table(table)}"
        types = tuple(str(row[1]) for row in duck.rows(connection or own, query))
    reads = _reads(gateway, table, columns_in(table, key))
    is_collated = Collations(gateway.internal_connection).has(table)
    bound = Key(_placed(gateway, table), key.columns, key.parts, types, key.condition, reads, is_collated)
    return BoundUniqueKey(key, replace(bound, nulls_equal=key.nulls_equal))


def bind_foreign_key(gateway: Gateway, child: Table, key: ForeignKey, parent: Table) -> BoundForeignKey:
    """Return a foreign key with the SQL and comparable types of its child and parent columns. Raises errors.Error."""
    pairs = sorted(zip(key.parent_columns, key.columns, strict=True))
    referenced = key_of(gateway, parent, [name for name, _ in pairs])
    own = key_of(gateway, child, [name for _, name in pairs])
    are_alike = all(
        kind == other or {kind, other} <= INTEGER_TYPES
        for kind, other in zip(own.types, referenced.types, strict=True)
    )
    # Widen them, so that neither side is searched for a number that overflows its type.
    if own.types != referenced.types:
        wide = tuple(
            "HUGEINT" if kind != other and {kind, other} <= INTEGER_TYPES else other
            for kind, other in zip(own.types, referenced.types, strict=True)
        )
        own, referenced = replace(own, types=wide), replace(referenced, types=wide)
    return BoundForeignKey(key, own, referenced, are_alike)


def key_of(gateway: Gateway, table: Table, columns: Sequence[str]) -> Key:
    """Return a `Key` with the SQL, types and collation needed to find rows by these columns. Raises errors.Error."""
    known = {fold(column.name): column.type for column in table.columns}
    for name in columns:
        if fold(name) not in known:
            raise ProgrammingError(
                f'Table "{table.name}" does not have a column with name "{name}"', sqlstate="42703"
            )
    types = tuple(known[fold(name)] for name in columns)
    is_collated = "VARCHAR" in types and Collations(gateway.internal_connection).has(table)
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
    """Return a `Key` for a table's shard key, which has no collation and is not generated."""
    names, types = table.shard_key, tuple(column.type for column in table.strategy.key)
    reads = frozenset(map(fold, names))
    return Key(table, names, tuple(map(quote_identifier, names)), types, "", reads, is_collated=False)


def columns_in(table: Table, key: UniqueKey) -> set[str]:
    """Return the folded names of the columns that a unique key may reference."""
    words = {name for text in (*key.parts, key.condition) for name in identifiers(text)}
    return words & {fold(column.name) for column in table.columns}


def _reads(gateway: Gateway, table: Table, columns: Iterable[str]) -> frozenset[str]:
    """Return the folded names of these columns, and of those from which they are generated."""
    names = frozenset(fold(name) for name in columns)
    with gateway.internal_connection() as connection:
        _, generated = defaults_and_generated(connection, defining_table(table))
    known = {fold(column.name) for column in table.columns}
    for _ in generated:  # Each round follows one more level of generated columns.
        names = names.union(
            *(identifiers(sql) & known for name, sql in generated.items() if fold(name) in names)
        )
    return names


def _placed(gateway: Gateway, table: Table) -> Table:
    """Return a table with its placements, which DDL omits for a distributed table."""
    return table if table.placements else gateway.placed.tables[table.key]
