"""Which row is meant, said so that another copy of a shard knows it too: DuckDB's row numbers differ from copy to copy.

The primary key says it. Where there is none, or one whose equality is not certain, all columns say it together with how
many rows alike came before: of rows that are alike in every bit, it does not matter which one changes.
Promises: values that are equal but not the same, such as 0.0 and -0.0, INTERVALs of 30 days and of a month, or texts
under a collation, are told apart.
"""

from __future__ import annotations

from collections.abc import Sequence

from ...catalog.model import KeyKind, Table
from ...gateway.collations import Collations
from ...gateway.columns import equal_is_same
from ...gateway.gateway import Gateway
from ...gateway.participants.interface import ROW
from ...gateway.participants.unique_checks import keys_on_shards
from ...lazy import dataclass
from ...types import Column, quote_identifier

SEEN = '"duckraft seen"'
"""The staged column with the number under which the gateway has seen a row."""

_OCCURRENCE = '"duckraft occurrence"'


@dataclass(frozen=True, slots=True)
class Identity:
    """The columns that say which row is meant. unique: no two rows of a shard have the same values in them.

    collated: VARCHAR columns may have a collation. by_number: the statement tells rows that are alike by rowid, so
    of these the ones change that have the numbers in SEEN, where a copy has them so.
    """

    columns: tuple[Column, ...]
    unique: bool
    collated: bool
    by_number: bool = False

    @property
    def names(self) -> tuple[str, ...]:
        """Their names."""
        return tuple(column.name for column in self.columns)

    @property
    def staged(self) -> list[tuple[str, str]]:
        """(name, type) of the staged columns by which `matched` finds a row."""
        old = [(old_name(column.name), column.type) for column in self.columns]
        return [*old, (SEEN, "BIGINT")] if self.by_number else old


def identity_of(gateway: Gateway, table: Table, insertable: Sequence[Column]) -> Identity:
    """How rows of a table are told apart. insertable: its columns without the generated ones."""
    keys = [key.columns for key in keys_on_shards(gateway, table) if key.kind is KeyKind.PRIMARY]
    collated = Collations(gateway.asking).has(table)
    key = set(keys[0]) if keys else set()
    columns = tuple(column for column in insertable if column.name in key)
    if columns and all(equal_is_same(column.type, is_collated=collated) for column in columns):
        return Identity(columns, unique=True, collated=collated)
    return Identity(tuple(insertable), unique=False, collated=collated)


def old_name(column: str) -> str:
    """The name of the staged column with the value that `column` had before the change."""
    return quote_identifier(f"duckraft old {column}")


def matched(
    identity: Identity, source: str, target: str, changing: str, names: tuple[str, str]
) -> tuple[str, str]:
    """A relation with the rows of `source`, and the condition that joins each to the row of the table that it means.

    names: the aliases of the two in that join. The other arguments are those of `_located`.
    """
    given, here = names
    if identity.unique:
        same = (f"{given}.{old_name(name)} = {here}.{quote_identifier(name)}" for name in identity.names)
        return f"{source} AS {given}", " AND ".join(same)
    return f"({_located(identity, source, target, changing)}) AS {given}", f"{given}.{ROW} = {here}.rowid"


def _located(identity: Identity, source: str, target: str, changing: str) -> str:
    """A query for the rows of `source` with ROW, the number of the row that each means, NULL for new rows.

    The identity is not unique. source: has the columns `old_name` of the identity. target: the table, with its
    `rowid`. changing: a condition on `given`, the source, for the rows that mean one of the table.
    """
    values = _Values.of(identity)
    is_other = f"here.{ROW} NOT IN (SELECT {SEEN} FROM given WHERE {SEEN} IS NOT NULL)"
    # Among rows that are alike, the same ones are picked each time: change capture looks them up in advance.
    orders = (f"given.{SEEN}", f"{is_other}, here.{ROW}") if identity.by_number else ("", f"here.{ROW}")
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
    # DuckDB's UPDATE may leave 0.0 where -0.0 was to be written, as it takes them for equal, and on a copy it may not:
    # what is not found to the last bit is a row that is equal.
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
    """SQL of the values that say which row is meant, in `given` and in `here`: as DuckDB compares them, and exactly."""

    given_equal: list[str]
    here_equal: list[str]
    given_exact: list[str]
    here_exact: list[str]

    @classmethod
    def of(cls, identity: Identity) -> _Values:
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
        """That a given row and one of the table are equal."""
        return _none_distinct(self.given_equal, self.here_equal)

    @property
    def same(self) -> str:
        """That they are the same."""
        return _none_distinct(self.given_equal + self.given_exact, self.here_equal + self.here_exact)


def _none_distinct(given: Sequence[str], here: Sequence[str]) -> str:
    return " AND ".join(f"{one} IS NOT DISTINCT FROM {other}" for one, other in zip(given, here, strict=True))


def _numbered(name: str, relation: str, values: Sequence[str], order: str = "") -> str:
    """A query for the rows of a relation, those that are alike in some values numbered. order: of these, if any."""
    ordered = f" ORDER BY {order}" if order else ""
    occurrence = f"system.main.row_number() OVER (PARTITION BY {', '.join(values)}{ordered}) AS {_OCCURRENCE}"
    return f"SELECT {name}.*, {occurrence} FROM {relation}"
