"""The planner recognizes star joins and estimates their size.

A star join has a sharded fact table, and dimensions that each join it on one integer key. A dimension is a reference
table, or a sharded table that is much smaller than the fact table.

DuckDB assumes that any date range selects a fifth of a calendar, and does not know that the facts cover only five of
its hundred years. Dimensions are small and local, so the rows that pass their filters are counted instead.

No probe reads more than `MAX_PROBE_ROWS` rows, whatever the size of the fact table. The estimates affect only
performance, never correctness.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from sqlglot import exp

from ...lazy import dataclass
from ...types import fold
from ..analysis import INTEGERS, Analysis, TableRef, type_of
from ..binder import Binder
from ..sqlglot_parser import DIALECT
from ..statistics import Statistics
from .eager_select import select_of
from .join import join_of, joins_two_tables
from .names import owning_table

MAX_PROBE_ROWS = 250_000
"""For a dimension with more rows, DuckDB's estimate is used instead of a count."""
_MIN_FACT_DIMENSION_RATIO = 4
"""A sharded dimension must be at least this many times smaller than the facts, or it is a second fact table."""
_SAMPLE_ROWS = 8192
_ONE = exp.Literal.number(1)

Keys = Mapping[TableRef, Sequence[exp.Column]]
"""This maps each table to its distinct grouping columns."""


@dataclass(frozen=True, slots=True, eq=False)
class Dimension:
    """A dimension's `key` equals `foreign_key` of the fact table. `filters` refer to the dimension alone."""

    ref: TableRef
    key: exp.Column
    foreign_key: exp.Column
    filters: list[exp.Expr]

    def conditions(self) -> list[exp.Expr]:
        """Return the join condition and the filters."""
        return [exp.EQ(this=self.foreign_key.copy(), expression=self.key.copy()), *self.filters]


@dataclass(frozen=True, slots=True)
class Star:
    """A `Star` describes the FROM and WHERE clauses of a SELECT. `filters` refer to the fact table alone."""

    facts: TableRef
    filters: list[exp.Expr]
    dimensions: list[Dimension]


def star_of(analysis: Analysis, select: exp.Select, statistics: Statistics) -> Star | None:
    """Return the fact table, dimensions and filters of a SELECT's star join, or None if its join is not a star."""
    join = join_of(analysis, select)
    if join is None or join.optional is not None:
        return None
    facts = _fact_table(join.refs, statistics)
    if facts is None:
        return None
    filters = {ref: [condition for condition, refs in join.conditions if refs == {ref}] for ref in join.refs}
    dimensions: dict[TableRef, Dimension] = {}
    for condition, refs in join.conditions:
        if len(refs) == 1:
            continue
        if facts not in refs or not joins_two_tables(condition, refs):
            return None
        columns = {
            owning_table(analysis, select, column): column for column in condition.find_all(exp.Column)
        }
        (ref,) = refs - {facts}
        if ref in dimensions or any(type_of(ref, columns[ref].name) not in INTEGERS for ref in refs):
            return None
        dimensions[ref] = Dimension(ref, columns[ref], columns[facts], filters[ref])
    if len(dimensions) < len(join.refs) - 1:
        return None
    return Star(facts, filters[facts], list(dimensions.values()))


def _fact_table(refs: Sequence[TableRef], statistics: Statistics) -> TableRef | None:
    """Return the sharded table that is much larger than all other sharded tables, if there is one."""
    rows = {ref: table_row_count(ref, statistics) for ref in refs if not ref.table.is_reference}
    if not rows:
        return None
    largest = max(rows, key=rows.__getitem__)
    others = (count for ref, count in rows.items() if ref is not largest)
    return largest if max(others, default=0) * _MIN_FACT_DIMENSION_RATIO <= rows[largest] else None


def table_row_count(ref: TableRef, statistics: Statistics) -> int:
    """Return the estimated row count of a table."""
    return sum(statistics.rows(ref.table, shard) for shard in range(ref.table.strategy.shard_count))


@dataclass(frozen=True, slots=True)
class Size:
    """A `Size` holds the estimated rows of a join and an upper bound on their groups."""

    rows: float
    groups: float


def size_of(star: Star, by: Keys, binder: Binder, statistics: Statistics) -> Size | None:
    """Estimate how many rows and groups a star join has when grouped by the columns `by`. Return None if unknown."""
    rows, own = table_row_count(star.facts, statistics), by.get(star.facts, ())
    left = binder.estimated_rows(_select_sql(star.facts, [_ONE], star.filters)) if star.filters else rows
    deciding = [*own, *(dimension.foreign_key for dimension in star.dimensions if dimension.ref in by)]
    sampled = _sampled_groups(star.facts, deciding, binder)
    if left is None or sampled is None:
        return None
    # The group count has two bounds: the number of value combinations, and the ratio of groups to rows in a sample. The
    # second is far lower for clustered data, such as the lines of an order.
    joined, combined, clustered = float(left), 1.0, rows * sampled
    for dimension in star.dimensions:
        if not dimension.filters and dimension.ref not in by:
            continue
        counted = _probe_dimension(
            star, dimension, by.get(dimension.ref, [dimension.key]), binder, statistics
        )
        if counted is None:
            return None
        share, values = counted
        joined *= share
        if dimension.ref in by:
            combined, clustered = combined * values, clustered * share
    for column in own:
        bounds = _bounds(star.facts, column, statistics)
        combined *= rows if bounds is None else bounds[1] - bounds[0] + 1
    return Size(joined, min(combined, clustered))


def _probe_dimension(
    star: Star, dimension: Dimension, columns: Sequence[exp.Column], binder: Binder, statistics: Statistics
) -> tuple[float, int] | None:
    """Return the selectivity of a dimension's filters, and the distinct count of `columns` after them.

    Only rows within the fact table's key range are counted. None means that no estimate is available.
    """
    rows = table_row_count(dimension.ref, statistics)
    if rows > MAX_PROBE_ROWS:
        passing = binder.estimated_rows(_select_sql(dimension.ref, [_ONE], dimension.filters))
        return None if passing is None else (passing / rows, passing)
    bounds = _bounds(star.facts, dimension.foreign_key, statistics)
    if bounds is None:
        return None
    # Without TRY, an error would abort the connection's transaction.
    met = exp.Try(this=exp.and_(*dimension.filters)) if dimension.filters else exp.true()
    among = _select_sql(
        dimension.ref, [exp.alias_(met, "met"), _group_hash(columns)], [dimension.key.between(*bounds)]
    )
    found = binder.counts(
        f"SELECT count(*) FILTER (met), count(*), count(DISTINCT grouped) FILTER (met) FROM ({among})"
    )
    return None if found is None else (found[0] / max(1, found[1]), found[2])


def _bounds(ref: TableRef, column: exp.Column, statistics: Statistics) -> tuple[int, int] | None:
    """Return the minimum and maximum of an integer column over the shards that report them, or None."""
    name = fold(column.name)
    if type_of(ref, name) not in INTEGERS:
        return None
    reported = [
        shard.columns.get(name) for shard in statistics.bounds(ref.table, [name]) if shard is not None
    ]
    known = [bounds for bounds in reported if bounds is not None and bounds.least is not None]
    return (
        (min(bounds.least for bounds in known), max(bounds.greatest for bounds in known)) if known else None
    )


def _sampled_groups(facts: TableRef, columns: Sequence[exp.Column], binder: Binder) -> float | None:
    """Return the ratio of groups to rows in the first rows of a table."""
    first = f"{_select_sql(facts, [_group_hash(columns)], [])} LIMIT {_SAMPLE_ROWS}"
    found = binder.counts(f"SELECT count(DISTINCT grouped), count(*) FROM ({first})")
    return found[0] / found[1] if found is not None and found[1] else None


def _group_hash(columns: Sequence[exp.Column]) -> exp.Expr:
    """Return `hash(columns) AS grouped`, whose distinct count estimates the number of groups."""
    return exp.alias_(
        exp.Anonymous(this="system.main.hash", expressions=[column.copy() for column in columns]), "grouped"
    )


def _select_sql(ref: TableRef, expressions: Sequence[exp.Expr], conditions: Sequence[exp.Expr]) -> str:
    """Return the SQL that selects `expressions` from one table, filtered by `conditions`."""
    return select_of([ref], expressions, conditions).sql(dialect=DIALECT)
