"""Sampled statements are analyzed to find the tables, shards and keys that they accessed.

Each statement shape is parsed once per catalog version. No text causes an error: anything not understood is omitted, or
counts toward all shards of its table. Tables accessed through views or EXECUTE are not seen.

`monitoring/samples.py` takes the samples, and `survey.py` aggregates the results.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from itertools import islice, product
from typing import NamedTuple

from sqlglot import exp

from ...cache import BoundedCache
from ...catalog.model import Catalog
from ...catalog.objects import Table
from ...errors import Error
from ...lazy import dataclass
from ...monitoring.samples import Sample
from ...parser.classify import ROW_WRITES, StatementKind, classify
from ...parser.fingerprint import fingerprint, number_parameters, with_literals
from ...parser.target import name_of_target
from ...planner.analysis import TableRef, analyse
from ...planner.comparison import Comparison, Constant, Operator, constant_of
from ...planner.conditions import collect
from ...sharding import Interval, OneOf, Predicate, Value
from ...types import fold

_MAX_SHAPES = 1024
_MAX_KEYS = 8
"""Only this many keys of a statement are counted, and they stand in for the rest."""
_WRITES = ROW_WRITES | {StatementKind.COPY_FROM}
_READS = frozenset({StatementKind.QUERY, StatementKind.ROW_LOCKS})


class TableAccess(NamedTuple):
    """This is one statement's access to a table, which is named by its catalog key.

    `rate` and `age_s` are as in `Sample`. `key` is a shard key that the statement named, or the start of its interval.
    Without a key, `parts` lists the needed parts of the table's strategy, or is None for all.
    """

    schema: str
    table: str
    is_write: bool
    rate: float
    age_s: float
    key: Sequence[Value] | None = None
    parts: Sequence[int] | None = None


@dataclass(frozen=True, slots=True)
class _TableReference:
    """This is a table reference in a statement shape. `rows` has its conditions, once or per row of VALUES."""

    table: Table
    is_write: bool
    rows: tuple[tuple[Comparison, ...], ...] = ((),)


class AccessAnalyzer:
    """This finds table accesses for one catalog version. It is not thread-safe."""

    def __init__(self, catalog: Catalog) -> None:
        self.version = catalog.version
        self._catalog = replace(catalog, tables={table.key: table for table in catalog.listed_tables()})
        self._shapes: BoundedCache[str, Sequence[_TableReference]] = BoundedCache(_MAX_SHAPES)

    def of(self, sample: Sample) -> list[TableAccess]:
        """Return the tables that a sampled statement reads or writes, with the shard keys and access rates."""
        shape, literals = fingerprint(sample.statement) or (sample.statement, None)
        references = self._shapes.get(shape)
        if references is None:
            references = self._shapes[shape] = self._table_references(shape, literals)
        return [access for reference in references for access in _table_accesses(reference, sample, literals)]

    def _table_references(self, shape: str, literals: Sequence[str] | None) -> list[_TableReference]:
        """Parse a statement's normalized text into the tables that it uses, with their filter conditions.

        The list is empty if the statement is no query or write, or is not understood.
        """
        text = shape
        if literals is not None:  # Replace each literal with its index.
            text = with_literals(
                shape, [f"'{at}'" if literal[0] == "'" else str(at) for at, literal in enumerate(literals)]
            )
        with suppress(Error, RecursionError):
            kind = classify(text).kind
            if kind not in _WRITES | _READS:
                return []
            name = name_of_target(text) if kind in _WRITES else None
            target = None if name is None else self._catalog.table(*("main", *name)[-2:])
            analysis = (
                None if kind is StatementKind.COPY_FROM else analyse(number_parameters(text), self._catalog)
            )
            if analysis is None:
                return [] if target is None else [_TableReference(target, is_write=True)]
            comparisons = collect(analysis, lambda _: False).comparisons
            written = next((ref for ref in analysis.refs if ref.table is target), None)
            return [
                _TableReference(ref.table, ref is written, tuple(_with_slots(row, literals) for row in rows))
                for ref in analysis.refs
                for rows in [
                    (_insert_conditions(ref, analysis.root) if ref is written else []) or [comparisons[ref]]
                ]
            ]
        return []


def _insert_conditions(ref: TableRef, root: exp.Expr) -> list[list[Comparison]]:
    """Return a list of `column = constant` conditions for each of the first rows of an INSERT … VALUES."""
    values = root.args.get("expression")
    if not isinstance(root, exp.Insert) or not isinstance(values, exp.Values):
        return []
    listed = root.this.expressions if isinstance(root.this, exp.Schema) else ()
    names = [column.name for column in listed or ref.table.columns]
    return [
        [
            Comparison(name, Operator.IS_NOT_DISTINCT, (constant,), "")
            for name, value in zip(names, row.expressions, strict=False)
            if (constant := constant_of(value)) is not None
        ]
        for row in values.expressions[:_MAX_KEYS]
    ]


def _with_slots(row: Sequence[Comparison], literals: Sequence[str] | None) -> tuple[Comparison, ...]:
    """Return conditions whose constants refer to the statement's literals by position.

    They can then be reused for all statements that differ only in their literals.
    """

    def placed(constant: Constant) -> Constant:
        text = str(constant.literal)
        return replace(constant, slot=int(text)) if literals and text.isdecimal() else constant

    return tuple(
        replace(comparison, constants=tuple(map(placed, comparison.constants))) for comparison in row
    )


def _table_accesses(
    reference: _TableReference, sample: Sample, literals: Sequence[str] | None
) -> Iterator[TableAccess]:
    """Yield a sampled statement's accesses to one table, dividing its rate among the shard keys that it names.

    Without such keys, an access lists the partitions that its conditions allow, or covers the whole table.
    """
    strategy = reference.table.strategy
    access = TableAccess(
        *reference.table.key, reference.is_write, sample.rate / len(reference.rows), sample.age_s
    )
    for row in reference.rows:
        predicates = {
            column.name: [
                predicate
                for comparison in row
                if fold(comparison.column) == fold(column.name)
                and (predicate := comparison.predicate(column.type, sample.parameters, literals)) is not None
            ]
            for column in strategy.key
        }
        if not any(predicates.values()):
            yield access
            continue
        parts = sorted(strategy.shards_for({name: some for name, some in predicates.items() if some}))
        named = [
            _key_values(some, is_in_one_range=strategy.kind == "range" and len(parts) == 1)
            for some in predicates.values()
        ]
        keys = list(islice(product(*named), _MAX_KEYS))
        yield from (access._replace(rate=access.rate / len(keys), key=key) for key in keys)
        if not keys:
            yield access._replace(parts=parts)


def _key_values(predicates: Sequence[Predicate], *, is_in_one_range: bool) -> Sequence[Value]:
    """Return the values to which predicates restrict a shard key column, or none if they list no values.

    An interval with both bounds that lies within one range shard counts as its lower bound.
    """
    for predicate in predicates:
        if isinstance(predicate, OneOf):
            return predicate.values
    intervals = [predicate for predicate in predicates if isinstance(predicate, Interval)]
    is_short = is_in_one_range and any(interval.upper is not None for interval in intervals)
    return [interval.lower for interval in intervals if is_short and interval.lower is not None][:1]
