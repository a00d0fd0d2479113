"""Identifies a row in a way that is valid on every replica of its shard, which DuckDB's rowids are not.

The primary key identifies it. Without one, or if its equality is inexact, all columns do so together with an occurrence
number. Among bitwise identical rows, it does not matter which one is modified.

Values that are equal but not identical are distinguished, such as 0.0 and -0.0, intervals of 30 days and one month, or
strings under a collation.
"""

from __future__ import annotations

from collections.abc import Sequence

from ..catalog.objects import KeyKind, Table
from ..gateway.gateway import Gateway
from ..gateway.participants.interface import ROW
from ..gateway.participants.unique_checks import keys_on_shards
from ..gateway.schema.collations import Collations
from ..gateway.schema.columns import equal_is_same
from ..lazy import dataclass
from ..types import Column, quote_identifier

SEEN_ROWID = '"duckraft seen"'
"""This staged column holds the rowid that the gateway saw for a row."""

_OCCURRENCE = '"duckraft occurrence"'


@dataclass(frozen=True, slots=True)
class Identity:
    """An `Identity` lists the columns that identify a row.

    `unique` means that no two rows of a shard agree in all of them. `collated` means that VARCHAR columns may have a
    collation. `by_number` means that the statement uses rowid, so among identical rows those with the rowids in SEEN
    are preferred, if the replica has them.
    """

    columns: tuple[Column, ...]
    unique: bool
    collated: bool
    by_number: bool = False

    @property
    def names(self) -> tuple[str, ...]:
        """Return the names of the identifying columns."""
        return tuple(column.name for column in self.columns)

    @property
    def staged(self) -> list[tuple[str, str]]:
        """Return (name, type) for each staging column that locates a row: its old values, and its rowid if used."""
        old = [(old_name(column.name), column.type) for column in self.columns]
        return [*old, (SEEN_ROWID, "BIGINT")] if self.by_number else old


def identity_of(gateway: Gateway, table: Table, insertable: Sequence[Column]) -> Identity:
    """Return the columns that identify a row on any replica: the primary key, or else all `insertable` ones.

    A key does not qualify if its values can be equal without being identical, like 0.0 and -0.0.
    """
    keys = [key.columns for key in keys_on_shards(gateway, table) if key.kind is KeyKind.PRIMARY]
    collated = Collations(gateway.internal_connection).has(table)
    key = set(keys[0]) if keys else set()
    columns = tuple(column for column in insertable if column.name in key)
    if columns and all(equal_is_same(column.type, is_collated=collated) for column in columns):
        return Identity(columns, unique=True, collated=collated)
    return Identity(tuple(insertable), unique=False, collated=collated)


def old_name(column: str) -> str:
    """Return the name of the staged column that holds the old value of `column`."""
    return quote_identifier(f"duckraft old {column}")


def match_join(
    identity: Identity, source: str, target: str, changing: str, names: tuple[str, str]
) -> tuple[str, str]:
    """Return a FROM item for staged row changes, and the condition that joins each to the table row it changes.

    `names` has the aliases of the two sides. See `_locate_rows_sql` for the other arguments.
    """
    given, here = names
    if identity.unique:
        same = (f"{given}.{old_name(name)} = {here}.{quote_identifier(name)}" for name in identity.names)
        return f"{source} AS {given}", " AND ".join(same)
    return (
        f"({_locate_rows_sql(identity, source, target, changing)}) AS {given}",
        f"{given}.{ROW} = {here}.rowid",
    )


def _locate_rows_sql(identity: Identity, source: str, target: str, changing: str) -> str:
    """Return a query that adds each `source` row's target rowid as ROW, or NULL for a new row.

    This is for a non-unique identity, whose `old_name` columns `source` has. `target` is the table, with its `rowid`.
    `changing` is a condition on the source, aliased `given`, that selects the rows which refer to existing ones.
    """
    values = _Values.of(identity)
    is_other = f"here.{ROW} NOT IN (SELECT {SEEN_ROWID} FROM given WHERE {SEEN_ROWID} IS NOT NULL)"
    # The choice among identical rows is deterministic, because change capture looks them up in advance.
    orders = (f"given.{SEEN_ROWID}", f"{is_other}, here.{ROW}") if identity.by_number else ("", f"here.{ROW}")
    given = _numbered(
        "given", f"{source} given", [changing, *values.given_equal, *values.given_exact], orders[0]
    )
    here = _numbered("here", "alike here", [*values.here_equal, *values.here_exact], orders[1])
    names = ", ".join(map(quote_identifier, identity.names))
    ctes = (
        f"WITH given AS MATERIALIZED ({given}),"
        f" alike AS (SELECT {names}, rowid AS {ROW} FROM {target} here SEMI JOIN given ON {values.equal}),"
        f" here AS MATERIALIZED ({here}), "
    )
    found = (
        f"SELECT given.*, here.{ROW} FROM given"
        f" LEFT JOIN here ON {changing} AND given.{_OCCURRENCE} = here.{_OCCURRENCE} AND {values.same}"
    )
    if not values.given_exact:
        return f"{ctes.rstrip(', ')} SELECT * EXCLUDE ({_OCCURRENCE}) FROM ({found})"
    # DuckDB's UPDATE may leave 0.0 in place of the equal -0.0, and replicas may differ in this. A row without a bitwise
    # match therefore falls back to an equal one.
    lost = _numbered("given", f"(SELECT * EXCLUDE ({_OCCURRENCE}) FROM found) given", values.given_equal)
    free = _numbered(
        "here", f"(SELECT * EXCLUDE ({_OCCURRENCE}) FROM here) here", values.here_equal, f"here.{ROW}"
    )
    return (
        f"{ctes} found AS MATERIALIZED ({found}),"
        f" lost AS ({lost} WHERE {ROW} IS NULL AND {changing}),"
        f" free AS ({free} WHERE {ROW} NOT IN (SELECT {ROW} FROM found WHERE {ROW} IS NOT NULL))"
        f" SELECT * EXCLUDE ({_OCCURRENCE}) FROM found given WHERE {ROW} IS NOT NULL OR NOT ({changing})"
        f" UNION ALL SELECT given.* EXCLUDE ({_OCCURRENCE}, {ROW}), here.{ROW} FROM lost given"
        f" LEFT JOIN free here ON given.{_OCCURRENCE} = here.{_OCCURRENCE} AND {values.equal}"
    )


@dataclass(frozen=True, slots=True)
class _Values:
    """`_Values` holds SQL for the identifying values of `given` and `here`, for ordinary and exact comparison."""

    given_equal: list[str]
    here_equal: list[str]
    given_exact: list[str]
    here_exact: list[str]

    @classmethod
    def of(cls, identity: Identity) -> _Values:
        """Build the SQL expressions that compare the row-identifying columns of staged rows and table rows."""
        values = cls([], [], [], [])
        for column in identity.columns:
            given, here = f"given.{old_name(column.name)}", f"here.{quote_identifier(column.name)}"
            if column.type == "VARCHAR" and identity.collated:
                given, here = f"system.main.encode({given})", f"system.main.encode({here})"
            elif not equal_is_same(column.type, is_collated=identity.collated):
                values.given_exact.append(f"system.main.encode(CAST({given} AS VARCHAR))")
                values.here_exact.append(f"system.main.encode(CAST({here} AS VARCHAR))")
            values.given_equal.append(given)
            values.here_equal.append(here)
        return values

    @property
    def equal(self) -> str:
        """Return the SQL condition that a staged row's old values equal a table row's, with NULL equal to NULL."""
        return _none_distinct(self.given_equal, self.here_equal)

    @property
    def same(self) -> str:
        """Return the SQL condition that a staged row's old values are exactly a table row's, so 0.0 is not -0.0."""
        return _none_distinct(self.given_equal + self.given_exact, self.here_equal + self.here_exact)


def _none_distinct(given: Sequence[str], here: Sequence[str]) -> str:
    """Return the SQL condition that two lists of expressions are pairwise equal, with NULL equal to NULL."""
    return " AND ".join(
        f"{value} IS NOT DISTINCT FROM {other}" for value, other in zip(given, here, strict=True)
    )


def _numbered(name: str, relation: str, values: Sequence[str], order: str = "") -> str:
    """Return a query that numbers the rows of a relation with equal `values`, in `order` if given."""
    ordered = f" ORDER BY {order}" if order else ""
    occurrence = f"system.main.row_number() OVER (PARTITION BY {', '.join(values)}{ordered}) AS {_OCCURRENCE}"
    return f"SELECT {name}.*, {occurrence} FROM {relation}"
