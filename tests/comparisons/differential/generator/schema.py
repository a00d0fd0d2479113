"""A generated schema has random tables with their rows, and views and macros over them."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from random import Random

from tests.comparisons.differential.layouts import TableSpec

from .values import EXTRA_KINDS, KEY_POOLS, NULL_SHARE, literal, split_points, sql_type

BEFORE = "CREATE TYPE mood AS ENUM ('sad', 'ok', 'Happy')"
"""This statement must run before the tables are created."""

TABLES = 4
LARGE_SHARE = 0.08
"""In this fraction of the schemas, the tables have `COPIES` times as many rows."""
COPIES = 250
_ROW_COUNTS = (0, 1, 5, 9, 14, 14, 20, 20, 27)
_RANGE_KINDS = tuple(kind for kind in KEY_POOLS if kind != "mood")
_FIXED_COLUMNS = (("a", "int"), ("b", "VARCHAR"), ("x", "num"))


@dataclass(frozen=True, slots=True)
class Column:
    """A `Column` has the name by which a statement references it, and its kind as defined in `values.py`."""

    name: str
    kind: str


@dataclass(frozen=True, slots=True)
class Schema:
    """A `Schema` has tables and views with their columns, and the statements that fill and create them.

    `inserts` fill the tables, and `definitions` then create the views and macros. A view's first columns determine the
    order of its rows. `is_large` means that the tables have thousands of rows, too many for arbitrary joins.
    """

    tables: tuple[TableSpec, ...]
    columns: dict[str, tuple[Column, ...]]
    views: dict[str, tuple[Column, ...]]
    inserts: tuple[str, ...]
    definitions: tuple[str, ...]
    is_large: bool = False


def make_schema(random: Random) -> Schema:
    """Generate a schema of four tables with the same non-key columns, whose keys usually have one joinable type."""
    main = random.choice(list(KEY_POOLS))
    extras = [(f"y{number}", kind) for number, kind in enumerate(random.sample(EXTRA_KINDS, 3))]
    tables: list[TableSpec] = []
    columns: dict[str, tuple[Column, ...]] = {}
    inserts: list[str] = []
    composite, is_large = random.random() < 0.15, random.random() < LARGE_SHARE
    for number in range(TABLES):
        name = f"t{number}"
        key_kind = main if random.random() < 0.8 else random.choice(list(KEY_POOLS))
        kinds = [("id", "id"), ("k", key_kind), ("j", main), *_FIXED_COLUMNS, *extras]
        listed = tuple(Column(name, kind) for name, kind in kinds)
        columns[name] = listed
        tables.append(_table(random, name, listed, composite=composite))
        rows = _rows(random, listed)
        if rows:
            inserts.append(f"INSERT INTO {name} VALUES {', '.join(rows)}")
        if rows and is_large:
            others = ", ".join(column.name for column in listed[1:])
            inserts.append(
                f"INSERT INTO {name} SELECT id + i * 100, {others} FROM {name}, range(1, {COPIES}) AS c(i)"
            )
    views, definitions = _definitions(columns)
    return Schema(tuple(tables), columns, views, tuple(inserts), definitions, is_large)


def _table(random: Random, name: str, columns: tuple[Column, ...], *, composite: bool) -> TableSpec:
    text = ", ".join(f"{column.name} {sql_type(column.kind)}" for column in columns)
    key_kind, other_kind = columns[1].kind, columns[2].kind
    if composite:
        pairs = tuple(f"{one}, {split_points(other_kind)[0]}" for one in split_points(key_kind))
        return TableSpec(name, text, "k, j", pairs, has_ranges="mood" not in (key_kind, other_kind))
    if random.random() < 0.1:
        return TableSpec(name, text, "id", ("2", "5", "8", "9", "11", "15", "20"))
    return TableSpec(name, text, "k", split_points(key_kind), has_ranges=key_kind in _RANGE_KINDS)


def _rows(random: Random, columns: Sequence[Column]) -> list[str]:
    """Generate the rows of a VALUES list. They are often skewed, so that most have the same key."""
    skewed = literal(random, columns[1].kind) if random.random() < 0.25 else None
    rows = []
    for number in range(random.choice(_ROW_COUNTS)):
        values = [value(random, column.kind) for column in columns]
        values[0] = str(number + 1)
        if skewed is not None and random.random() < 0.6:
            values[1] = skewed
        rows.append(f"({', '.join(values)})")
    return rows


def random_row(random: Random, columns: Sequence[Column]) -> str:
    """Generate one row of a VALUES list for these columns."""
    return f"({', '.join(value(random, column.kind) for column in columns)})"


def value(random: Random, kind: str) -> str:
    """Return a random SQL literal of this kind, or sometimes NULL."""
    return "NULL" if random.random() < NULL_SHARE else literal(random, kind)


def _definitions(
    columns: dict[str, tuple[Column, ...]],
) -> tuple[dict[str, tuple[Column, ...]], tuple[str, ...]]:
    """Return the columns of the schema's two views, and the DDL for those views and three macros."""
    key = columns["t0"][1].kind
    views = {
        "v0": (Column("id", "id"), *(column for column in columns["t0"][1:] if column.kind != "num")),
        "v1": (Column("k", key), Column("n", "int"), Column("top", "int")),
    }
    listed = ", ".join(column.name for column in views["v0"])
    return views, (
        f"CREATE VIEW v0 AS SELECT {listed} FROM t0 WHERE a IS NULL OR a <> 3",
        "CREATE VIEW v1 AS SELECT k, count(*)::INTEGER AS n, max(a) AS top FROM t0 GROUP BY k",
        "CREATE MACRO twice(v) AS v * 2",
        "CREATE MACRO or_else(v, w := 0) AS CASE WHEN v IS NULL THEN w ELSE v END",
        "CREATE MACRO of_a(v) AS TABLE SELECT id, k, a, b FROM t1 WHERE a = v",
    )
