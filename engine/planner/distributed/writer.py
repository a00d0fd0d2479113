"""The operators between two exchanges are written as one SQL query.

Joins stay in one FROM clause wherever possible, since DuckDB does not reorder them across subqueries.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import field
from enum import IntEnum

from ...lazy import dataclass
from ...types import quote_identifier
from .expressions import Column, Expr, Trait, sql_of
from .operators import (
    Aggregate,
    Clause,
    Compute,
    Distinct,
    Exchange,
    Extend,
    Filter,
    Join,
    JoinKind,
    Lateral,
    Limit,
    Node,
    Reference,
    Scan,
    SetOperation,
    Sort,
    Source,
    Unary,
    Unnest,
)
from .pruning import in_order

NO_COLUMN = "TRUE AS present"
"""This is the select list of a query whose rows are only counted."""


class _Stage(IntEnum):
    """A stage is the last clause that a SELECT has so far, in evaluation order."""

    FILTERED = 0
    GROUPED = 1
    COMPUTED = 2
    SORTED = 3
    COMPLETE = 4


@dataclass(slots=True)
class _Select:
    """This is a SELECT under construction, without its select list. `values` has each column's SQL."""

    source: str
    values: dict[Column, str]
    is_join: bool = False
    conditions: list[str] = field(default_factory=list)
    stage: _Stage = _Stage.FILTERED
    head: str = ""
    tail: str = ""

    def sql(self, expressions: Iterable[Expr]) -> list[str]:
        """Render each expression as SQL, with its columns named as this SELECT sees them."""
        return [sql_of(expression, self.values.__getitem__) for expression in expressions]

    def listed(self, expressions: Iterable[Expr]) -> str:
        """Render expressions as one comma-separated SQL list over this SELECT's columns."""
        return ", ".join(self.sql(expressions))

    def text(self, columns: Sequence[Column], names: Iterable[str]) -> str:
        """Return the complete SQL of this SELECT, with `columns` under `names` as its select list."""
        items = ", ".join(
            f"{self.values[column]} AS {name}" for column, name in zip(columns, names, strict=True)
        )
        where = f" WHERE {' AND '.join(self.conditions)}" if self.conditions else ""
        return f"SELECT {self.head}{items or NO_COLUMN} FROM {self.source}{where}{self.tail}"


class Writer:
    """A `Writer` generates the SQL of one fragment.

    `name_of` returns the SQL name of a table, exchange or CTE, and for the latter two their ordered columns.
    """

    def __init__(
        self, name_of: Callable[[Scan | Exchange | Reference], tuple[str, Sequence[Column]]]
    ) -> None:
        self._name_of = name_of
        self._aliases = 0
        self._labels: dict[Column, str] = {}
        self._stems: Counter[str] = Counter()

    def label(self, column: Column) -> str:
        """Return a column's SQL name. It depends only on this fragment, so equal fragments get equal SQL."""
        if column not in self._labels:
            self._stems[column.name] += 1
            self._labels[column] = f"{column.name}_{self._stems[column.name]}"
        return self._labels[column]

    def query(self, node: Node, columns: Sequence[Column], names: Iterable[str] | None = None) -> str:
        """Write an operator tree as an SQL query for the given columns, under `names` or else generated names."""
        select = self._select(node, frozenset(columns))
        return select.text(columns, map(self.label, columns) if names is None else names)

    def _alias(self, stem: str = "s") -> str:
        """Return a new relation alias, such as `s1` or `t2`, that is unique in the fragment."""
        self._aliases += 1
        return f"{stem}{self._aliases}"

    def _relation(self, text: str, names: Mapping[Column, str], stem: str = "s") -> _Select:
        """Start a SELECT from a relation's SQL under a new alias. `names` has its columns' names in that relation."""
        alias = self._alias(stem)
        return _Select(f"{text} AS {alias}", {column: f"{alias}.{name}" for column, name in names.items()})

    def _positional(self, text: str, columns: Sequence[Column]) -> _Select:
        """Start a SELECT from a relation whose columns are named by position, as in `… AS s1(a_1, b_1)`."""
        select = self._relation(text, {column: self.label(column) for column in columns})
        select.source += f"({', '.join(map(self.label, columns))})" if columns else ""
        return select

    def _nested(self, select: _Select, wanted: Iterable[Column]) -> _Select:
        """Wrap a SELECT in a subquery of the wanted columns, and return a new SELECT that reads from it."""
        columns = in_order(column for column in wanted if column in select.values)
        return self._relation(
            f"({select.text(columns, map(self.label, columns))})",
            {column: self.label(column) for column in columns},
        )

    def _input(self, node: Node, wanted: frozenset[Column], latest: _Stage) -> _Select:
        """Build the SELECT for an operator's input, as a subquery if it has a clause past the stage `latest`."""
        select = self._select(node, wanted & node.columns)
        return select if select.stage <= latest else self._nested(select, wanted)

    def _select(self, node: Node, wanted: frozenset[Column]) -> _Select:
        """Translate an operator tree into a SELECT under construction that provides the wanted columns."""
        match node:
            case Scan():
                names = {column: quote_identifier(name) for column, name in node.names.items()}
                return self._relation(self._name_of(node)[0], names, "t")
            case Source():
                return self._positional(sql_of(node.relation, str), node.outputs)
            case Exchange():
                return self._exchange_or_cte(node, {column: column for column in node.outputs})
            case Reference():
                return self._exchange_or_cte(node, node.outputs)
            case Join():
                return self._join(node, node.required_columns(wanted))
            case SetOperation():
                return self._set_operation(node)
            case Unary():
                return self._unary(node, node.required_columns(wanted))
        raise AssertionError(node)

    def _exchange_or_cte(self, node: Exchange | Reference, sources: Mapping[Column, Column]) -> _Select:
        """Start a SELECT from an exchange's or CTE's rows, restoring the collations lost in transfer.

        `sources` maps each column to the input's.
        """
        text, columns = self._name_of(node)
        select = self._positional(text, columns)
        select.values = {
            column: select.values[source] + (f" COLLATE {column.collation}" if column.collation else "")
            for column, source in sources.items()
        }
        return self._nested(select, sources) if any(column.collation for column in sources) else select

    def _unary(self, node: Unary, needed: frozenset[Column]) -> _Select:
        """Add a single-input operator to its input's SELECT as a clause, nesting a subquery where necessary."""
        select = self._input(node.child, needed, _max_input_stage(node))
        match node:
            case Filter():
                if node.traits and (select.conditions or select.is_join):
                    select = self._nested(select, needed)
                select.conditions += select.sql(node.conditions)
                if node.traits:  # The filter must not be merged with the joins above it.
                    select.stage = _Stage.COMPLETE
            case Compute():
                select.values |= zip(node.values, select.sql(node.values.values()), strict=True)
                if not _only_renames(node):
                    select.stage = _Stage.COMPUTED
            case Lateral():
                rows = self._positional(select.listed([node.call]), node.outputs)
                select.source, select.is_join = f"{select.source} CROSS JOIN {rows.source}", True
                select.values |= rows.values
                select.stage = _Stage.COMPUTED
            case Aggregate():
                if node.sets and len(set(select.sql(node.keys))) < len(node.keys):
                    select = self._nested(select, needed)  # Two names of one column are two keys.
                self._group(select, node, needed)
            case Distinct():
                select.head, select.stage = f"DISTINCT ON ({select.listed(node.keys)}) ", _Stage.COMPLETE
                select.tail = f" ORDER BY {select.listed(node.order)}" if node.order else ""
            case Sort():
                select.tail += f" ORDER BY {select.listed(node.order)}"
                select.stage = _Stage.SORTED
            case Limit():
                select.tail += f" LIMIT {node.count}" + (f" OFFSET {node.offset}" if node.offset else "")
                select.stage = _Stage.COMPLETE
            case Clause():
                select = self._nested(select, needed)
                select.tail, select.stage = f" {node.text}", _Stage.COMPLETE
        if isinstance(node, Unnest):  # UNNEST multiplies the rows even if its values are unused.
            return self._nested(select, needed.union(node.values))
        if isinstance(node, Compute | Aggregate) and node.traits & Trait.VOLATILE:
            # Each copy of a volatile expression would give a different value.
            return self._nested(select, needed)
        return select

    @staticmethod
    def _group(select: _Select, node: Aggregate, needed: frozenset[Column]) -> None:
        """Add an aggregate's GROUP BY to a SELECT, and replace its columns with the keys and aggregate calls."""
        if node.sets:
            select.tail = (
                f" GROUP BY GROUPING SETS ({', '.join(f'({select.listed(keys)})' for keys in node.sets)})"
            )
        elif node.keys or needed.isdisjoint(node.calls):
            select.tail = f" GROUP BY {select.listed(node.keys) or '()'}"
        calls = zip(node.calls, select.sql(call.expression for call in node.calls.values()), strict=True)
        select.values = {key: select.values[key] for key in node.keys} | dict(calls)
        select.stage = _Stage.GROUPED

    def _join(self, join: Join, needed: frozenset[Column]) -> _Select:
        """Write a join's inputs into one FROM clause, nesting an input that is fenced or must be filtered first."""
        left, right = (self._input(side, needed, _Stage.FILTERED) for side in join.inputs)
        if join.is_fenced:
            left.tail += " OFFSET 0"
        if join.is_fenced or (left.conditions and (not join.kind.is_left_driven or join.traits)):
            left = self._nested(left, needed)
        if right.conditions and (join.kind is not JoinKind.INNER or join.traits):
            right = self._nested(right, needed)
        select = _Select("", left.values | right.values, True, left.conditions + right.conditions)
        words, on = str(join.kind), f" ON {' AND '.join(select.sql(join.conditions)) or 'TRUE'}"
        if not join.conditions and join.kind in (JoinKind.INNER, JoinKind.POSITIONAL):
            words, on = words.replace("INNER", "CROSS"), ""
        select.source = f"{left.source} {words} {f'({right.source})' if right.is_join else right.source}{on}"
        if join.mark is not None:
            select.values[join.mark], select.stage = "__mark_join_marker", _Stage.COMPLETE
        return select

    def _set_operation(self, node: SetOperation) -> _Select:
        """Write a set operation or recursive CTE as a subquery, and return a SELECT that reads from it."""
        names = [self.label(column) for column in node.outputs]
        text = f" {node.operation} ".join(
            f"({self.query(below, own, names)})" for below, own in node.branches
        )
        if node.recursion:
            text = f"{node.recursion} ({text}) FROM {node.name}"
        return self._positional(f"({text})", node.outputs)


def _only_renames(node: Compute) -> bool:
    """Return whether an operator only gives new names to existing columns, and computes nothing."""
    return isinstance(node, Extend) and all(isinstance(value, Column) for value in node.values.values())


def _max_input_stage(node: Unary) -> _Stage:
    """Return the last clause, such as WHERE or GROUP BY, that a SELECT may have if an operator is to be added to it."""
    if isinstance(node, Clause) or (isinstance(node, Compute) and _only_renames(node)):
        return _Stage.COMPLETE
    if isinstance(node, Limit):
        return _Stage.SORTED
    return _Stage.GROUPED if isinstance(node, Extend | Sort) else _Stage.FILTERED
