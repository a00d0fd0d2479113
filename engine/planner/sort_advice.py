"""The filters of queries suggest the sort key with which they would skip the most row groups."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping
from contextlib import suppress

from sqlglot import exp

from ..catalog.model import Catalog
from ..catalog.objects import Table
from ..errors import Error
from ..lazy import dataclass
from ..parser.fingerprint import number_parameters
from ..parser.sort_keys import SortColumn, SortKey, is_sortable
from ..types import fold
from .analysis import analyse, conjuncts
from .rewrite.names import owning_table

_EQUALITIES = (exp.EQ, exp.NullSafeEQ, exp.In)
_RANGES = (exp.LT, exp.LTE, exp.GT, exp.GTE, exp.Between)
_MAX_COLUMNS = 3


@dataclass(frozen=True, slots=True)
class Filter:
    """A `Filter` lists the columns that one scan compares with constants, by equality and by range."""

    table: tuple[str, str]
    equal: frozenset[str]
    ranged: frozenset[str]


def filters_in(sql: str, catalog: Catalog) -> Iterator[Filter]:
    """Yield, per table scan of a query, the columns that WHERE compares with constants by equality and by range.

    Lookups by a unique key are skipped. A query that is not understood yields nothing.
    """
    analysis = None
    with suppress(Error, RecursionError):
        analysis = analyse(number_parameters(sql), catalog)
    if analysis is None:
        return
    for ref in analysis.refs:
        if not isinstance(ref.scope, exp.Select) or (where := ref.scope.args.get("where")) is None:
            continue
        sortable = {fold(column.name): column.name for column in ref.table.columns if is_sortable(column)}
        equal, ranged = set[str](), set[str]()
        for condition in conjuncts(where.this):
            column = _compared_column(condition)
            if column and owning_table(analysis, ref.scope, column) is ref and fold(column.name) in sortable:
                (equal if isinstance(condition, _EQUALITIES) else ranged).add(sortable[fold(column.name)])
        if (equal or ranged) and not _is_unique(ref.table, equal):
            yield Filter(ref.table.key, frozenset(equal), frozenset(ranged - equal))


def suggested_key(weights: Mapping[Filter, float]) -> SortKey:
    """Return a sort key for the filters of one table, given how often each is used.

    A column helps only the filters that fix all columns before it, so an equality counts twice as much as a range.
    """
    names: list[str] = []
    while len(names) < _MAX_COLUMNS:
        scores = defaultdict[str, float](float)
        for table_filter, weight in weights.items():
            for name in (
                (table_filter.equal | table_filter.ranged).difference(names)
                if table_filter.equal.issuperset(names)
                else ()
            ):
                scores[name] += weight * (2 if name in table_filter.equal else 1)
        if not scores:
            break
        names.append(max(sorted(scores), key=scores.__getitem__))
    return tuple(map(SortColumn, names))


def _compared_column(condition: exp.Expr) -> exp.Column | None:
    """Return the bare column that an equality or range condition compares, or None unless it is the only one."""
    columns = list(condition.find_all(exp.Column)) if isinstance(condition, _EQUALITIES + _RANGES) else []
    return columns[0] if len(columns) == 1 and columns[0].parent is condition else None


def _is_unique(table: Table, columns: set[str]) -> bool:
    """Return whether a set of columns includes a table's whole primary key or a whole unique key."""
    keys = (table.primary_key, *(key.columns for key in table.unique_keys))
    return any(key and columns.issuperset(key) for key in keys)
