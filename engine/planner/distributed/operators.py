"""A distributed plan consists of immutable relational operators.

Unless stated otherwise, an operator passes its input columns through with the same identity. There is no projection
operator: each consumer requests the columns that it needs.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from enum import StrEnum
from functools import cached_property, reduce

from ...catalog.objects import Table
from ...lazy import dataclass
from ..mergeable import ORDERLESS
from ..plan import ExchangeKind, TableRoute
from .expressions import (
    EQUAL,
    NOT_DISTINCT,
    Column,
    Expr,
    Term,
    Trait,
    arguments_of,
    columns_of,
    op_of,
    separated,
    term,
)


class UnsupportedError(Exception):
    """This planner cannot plan the query. The message says why, for EXPLAIN."""


class Node:
    """A `Node` is an operator with its inputs."""

    @property
    def inputs(self) -> tuple[Node, ...]:
        """Return the input operators."""
        return ()

    def with_inputs(self, inputs: Sequence[Node]) -> Node:
        """Return the same operator over different inputs."""
        del inputs
        return self

    @property
    def expressions(self) -> Iterable[Expr]:
        """Return all expressions that the operator evaluates."""
        return ()

    @property
    def made(self) -> Iterable[Column]:
        """Return the columns that the operator adds."""
        return ()

    @cached_property
    def columns(self) -> frozenset[Column]:
        """Return the operator's output columns."""
        return frozenset(self.made).union(*(child.columns for child in self.inputs))

    @cached_property
    def traits(self) -> Trait:
        """Return the union of the flags, such as volatile or fallible, of the operator's own expressions."""
        return reduce(
            Trait.__or__,
            (expression.traits for expression in self.expressions if expression.traits),
            Trait.NONE,
        )

    @property
    def is_deterministic(self) -> bool:
        """Return whether the same input rows, in any order, always give the same output."""
        return not self.traits & Trait.VOLATILE and not isinstance(self, Window | Distinct | Limit | Clause)

    def required_columns(self, wanted: frozenset[Column]) -> frozenset[Column]:
        """Return a superset of the input columns required to produce `wanted`."""
        return wanted | columns_of(self.expressions)

    def mapped(self, change: Callable[[Node], Node]) -> Node:
        """Return the same operator with `change` applied to each input."""
        return self.with_inputs([change(child) for child in self.inputs])

    def walk(self) -> Iterator[Node]:
        """Yield this operator and all its descendants."""
        waiting = [self]
        while waiting:
            node = waiting.pop()
            yield node
            waiting += reversed(node.inputs)


@dataclass(frozen=True, eq=False)
class Scan(Node):
    """A `Scan` reads a catalog table. `names` are the table's column names, and planning sets `route`."""

    table: Table
    names: Mapping[Column, str]
    route: TableRoute | None = None

    @property
    def made(self) -> Iterable[Column]:
        """Return the table columns that the scan outputs."""
        return self.names


class Site(StrEnum):
    """A `Site` says where a source can be evaluated."""

    ANYWHERE = "anywhere"
    COORDINATOR = "coordinator"
    RECURSION = "recursion"
    """The source is the working table of the enclosing recursive CTE."""


@dataclass(frozen=True, eq=False)
class Source(Node):
    """A `Source` reads a non-catalog relation, such as VALUES, a table function or a temporary table.

    `rows` is None if the row count must come from DuckDB.
    """

    relation: Term
    outputs: tuple[Column, ...]
    site: Site
    rows: int | None = None

    @property
    def expressions(self) -> Iterable[Expr]:
        """Return the relation's SQL, such as a table function call, as the source's only expression."""
        return (self.relation,)

    @property
    def made(self) -> Iterable[Column]:
        """Return the columns that the source outputs."""
        return self.outputs


@dataclass(frozen=True, eq=False)
class Reference(Node):
    """A `Reference` reads a CTE. `outputs` maps its own columns to the CTE's."""

    name: str
    outputs: Mapping[Column, Column]

    @property
    def made(self) -> Iterable[Column]:
        """Return this reference's own copies of the CTE's columns."""
        return self.outputs


@dataclass(frozen=True, eq=False)
class Unary(Node):
    """A `Unary` operator has one input."""

    child: Node

    @property
    def inputs(self) -> tuple[Node, ...]:
        """Return the child as the operator's only input."""
        return (self.child,)

    def with_inputs(self, inputs: Sequence[Node]) -> Node:
        """Return a copy of the operator over a new child, or the operator itself if the child is the same."""
        return self if inputs[0] is self.child else replace(self, child=inputs[0])


@dataclass(frozen=True, eq=False)
class Filter(Unary):
    """A `Filter` keeps the rows that satisfy all conditions."""

    conditions: tuple[Expr, ...]

    @property
    def expressions(self) -> Iterable[Expr]:
        """Return the filter's conditions."""
        return self.conditions


@dataclass(frozen=True, eq=False)
class Compute(Unary):
    """This is the base of operators that add one column for each of their `values`."""

    values: Mapping[Column, Expr]

    @property
    def expressions(self) -> Iterable[Expr]:
        """Return the expressions that compute the added columns."""
        return self.values.values()

    @property
    def made(self) -> Iterable[Column]:
        """Return the computed columns that the operator adds to its input's."""
        return self.values


class Extend(Compute):
    """An `Extend` adds scalar columns. Without any, it marks a subquery boundary."""


class Unnest(Compute):
    """An `Unnest` evaluates `unnest` calls, which multiply the rows."""


@dataclass(frozen=True, eq=False)
class Window(Compute):
    """A `Window` evaluates window functions that share one PARTITION BY."""

    partition: tuple[Expr, ...]


@dataclass(frozen=True, eq=False)
class Lateral(Unary):
    """A `Lateral` joins each row with the rows that a table function returns for it."""

    call: Term
    outputs: tuple[Column, ...]

    @property
    def expressions(self) -> Iterable[Expr]:
        """Return the table function call that is evaluated for each row."""
        return (self.call,)

    @property
    def made(self) -> Iterable[Column]:
        """Return the columns that the table function adds to each row."""
        return self.outputs


@dataclass(frozen=True, slots=True)
class Call:
    """A `Call` is an aggregate call. `function` is its SQL name, and `suffix` is EXPORT_STATE or empty."""

    name: str
    function: str
    arguments: tuple[Expr, ...]
    is_distinct: bool = False
    order: tuple[Expr, ...] = ()
    condition: Expr | None = None
    suffix: str = ""

    @property
    def expression(self) -> Term:
        """Return the aggregate call as an SQL expression node, with its DISTINCT, ORDER BY and FILTER."""
        order = [" ORDER BY ", *separated(", ", self.order)] if self.order else []
        condition: list[str | Expr] = (
            [] if self.condition is None else [" FILTER (WHERE ", self.condition, ")"]
        )
        opening = f"{self.function}({'DISTINCT ' if self.is_distinct else ''}"
        return term(
            self.name, opening, *separated(", ", self.arguments), *order, ")", *condition, self.suffix
        )


@dataclass(frozen=True, eq=False)
class Aggregate(Unary):
    """An `Aggregate` is a GROUP BY with optional grouping `sets`. If partial, it runs per location."""

    keys: tuple[Column, ...]
    calls: Mapping[Column, Call]
    sets: tuple[tuple[Column, ...], ...] = ()
    is_partial: bool = False

    @property
    def expressions(self) -> Iterable[Expr]:
        """Return the grouping keys and the aggregate calls."""
        return (*self.keys, *(call.expression for call in self.calls.values()))

    @cached_property
    def columns(self) -> frozenset[Column]:
        """Return the output columns, which are only the grouping keys and the aggregate results."""
        return frozenset((*self.keys, *self.calls))

    @property
    def is_deterministic(self) -> bool:
        """Return whether input order cannot affect the result, as it can for float sums, `first` or collated keys."""

        def is_exact(column: Column, call: Call) -> bool:
            if call.name in ("sum", "avg"):
                return call.arguments[0].type not in ("", "FLOAT", "DOUBLE")
            return call.name in ORDERLESS | {"grouping"} and not column.collation

        return (
            super().is_deterministic
            and not any(key.collation for key in self.keys)
            and all(is_exact(*pair) for pair in self.calls.items())
        )

    @property
    def common_keys(self) -> tuple[Column, ...]:
        """Return the keys that are in every grouping set."""
        return tuple(key for key in self.keys if all(key in grouping for grouping in self.sets))


@dataclass(frozen=True, eq=False)
class Distinct(Unary):
    """A `Distinct` is DISTINCT ON: it keeps the first row in `order` for each key."""

    keys: tuple[Expr, ...]
    order: tuple[Expr, ...]

    @property
    def expressions(self) -> Iterable[Expr]:
        """Return the DISTINCT ON keys and the sort expressions that choose each key's row."""
        return (*self.keys, *self.order)


@dataclass(frozen=True, eq=False)
class Sort(Unary):
    """A `Sort` is an ORDER BY. Each entry of `order` includes its direction."""

    order: tuple[Expr, ...]

    @property
    def expressions(self) -> Iterable[Expr]:
        """Return the ORDER BY expressions."""
        return self.order


@dataclass(frozen=True, eq=False)
class Limit(Unary):
    """A `Limit` applies LIMIT and OFFSET."""

    count: int
    offset: int = 0


@dataclass(frozen=True, eq=False)
class Clause(Unary):
    """A `Clause` is a sample or a non-numeric limit. `is_local` means that it treats each row independently."""

    text: str
    is_local: bool = False


@dataclass(frozen=True, eq=False)
class Exchange(Unary):
    """An `Exchange` sends its input from the locations in `sources` to those of its consumer.

    `outputs` are the transferred columns. For a shuffle, `destination` computes each row's location.
    """

    kind: ExchangeKind
    sources: tuple[int, ...]
    reason: str
    outputs: tuple[Column, ...]
    destination: Expr | None = None

    @property
    def expressions(self) -> Iterable[Expr]:
        """Return a shuffle's destination expression. Other exchanges evaluate none."""
        return () if self.destination is None else (self.destination,)


class JoinKind(StrEnum):
    """Each join kind's value is its SQL keywords. A right join is represented as a left join."""

    INNER = "INNER JOIN"
    LEFT = "LEFT JOIN"
    FULL = "FULL JOIN"
    SEMI = "SEMI JOIN"
    ANTI = "ANTI JOIN"
    MARK = "JOIN BY (TYPE MARK)"
    SINGLE = "JOIN BY (TYPE SINGLE)"
    ASOF_INNER = "ASOF INNER JOIN"
    ASOF_LEFT = "ASOF LEFT JOIN"
    POSITIONAL = "POSITIONAL JOIN"

    @property
    def is_left_driven(self) -> bool:
        """Return whether the join processes each left row independently of the other left rows."""
        return self not in (JoinKind.FULL, JoinKind.POSITIONAL)

    @property
    def is_existence_test(self) -> bool:
        """Return whether the join only tests for the existence of a match."""
        return self in (JoinKind.SEMI, JoinKind.ANTI, JoinKind.MARK)


@dataclass(frozen=True, slots=True)
class JoinKey:
    """A `JoinKey` is an equality between a join's inputs. `op` is `=` or IS NOT DISTINCT FROM."""

    left: Expr
    op: str
    right: Expr


@dataclass(frozen=True, eq=False)
class Join(Node):
    """A `Join` combines two inputs.

    `mark` is a mark join's result column. `is_reduction` marks a semi-join reduction that the planner added, and
    `is_sunk` a semi join that was already pushed down. `is_fenced` puts an optimization fence on the left input, so
    that DuckDB cannot push the join into it.
    """

    kind: JoinKind
    left: Node
    right: Node
    conditions: tuple[Expr, ...] = ()
    mark: Column | None = None
    is_reduction: bool = False
    is_sunk: bool = False
    is_fenced: bool = False

    @property
    def inputs(self) -> tuple[Node, ...]:
        """Return the join's left and right inputs."""
        return (self.left, self.right)

    def with_inputs(self, inputs: Sequence[Node]) -> Join:
        """Return a copy of the join over new left and right inputs."""
        return replace(self, left=inputs[0], right=inputs[1])

    @property
    def expressions(self) -> Iterable[Expr]:
        """Return the join conditions."""
        return self.conditions

    @cached_property
    def columns(self) -> frozenset[Column]:
        """Return the columns of both inputs or, for a semi, anti or mark join, the left input's and any mark."""
        if self.kind.is_existence_test:
            return self.left.columns | (frozenset() if self.mark is None else self.mark.columns)
        return self.left.columns | self.right.columns

    @property
    def is_deterministic(self) -> bool:
        """Return whether the join is neither volatile nor an ASOF or POSITIONAL join, which depend on row order."""
        return super().is_deterministic and not self.kind.name.startswith(("ASOF", "POSITIONAL"))

    @cached_property
    def keys(self) -> tuple[JoinKey, ...]:
        """Return the equalities that a pair of rows must satisfy to affect the result.

        A mark join's `=` does not qualify, because any NULL in the subquery can make the result of IN NULL.
        """
        found = (join_key(condition, self.left.columns, self.right.columns) for condition in self.conditions)
        return tuple(key for key in found if key and (self.kind is not JoinKind.MARK or key.op != EQUAL))


@dataclass(frozen=True, eq=False)
class SetOperation(Node):
    """A `SetOperation` combines `branches`, each an input with its columns in the order of `outputs`.

    For a recursive CTE, `recursion` is its SQL up to the opening parenthesis, and `name` is its name there.
    """

    operation: str
    outputs: tuple[Column, ...]
    branches: tuple[tuple[Node, tuple[Column, ...]], ...]
    recursion: str = ""
    name: str = ""

    @property
    def is_union_all(self) -> bool:
        """Return whether the operation only concatenates its inputs."""
        return self.operation == UNION_ALL and not self.recursion

    @property
    def inputs(self) -> tuple[Node, ...]:
        """Return the operator of each branch, in order."""
        return tuple(node for node, _ in self.branches)

    def with_inputs(self, inputs: Sequence[Node]) -> Node:
        """Return a copy of the set operation over new branch operators, with the same column lists."""
        return replace(self, branches=tuple(zip(inputs, (own for _, own in self.branches), strict=True)))

    @property
    def expressions(self) -> Iterable[Expr]:
        """Return the columns that the set operation reads from all its branches."""
        return (column for _, own in self.branches for column in own)

    @cached_property
    def columns(self) -> frozenset[Column]:
        """Return the set operation's own output columns. No column of a branch passes through."""
        return frozenset(self.outputs)


UNION_ALL = "UNION ALL"


@dataclass(frozen=True, slots=True)
class Query:
    """A `Query` is a whole operator tree with its output `names`. Each of its `ctes` reads only earlier ones."""

    root: Node
    outputs: tuple[Column, ...]
    names: tuple[str, ...]
    ctes: Mapping[str, Node]

    def walk(self) -> Iterator[Node]:
        """Yield all operators, including those of the CTEs."""
        for top in (self.root, *self.ctes.values()):
            yield from top.walk()


def filtered(node: Node, conditions: Iterable[Expr]) -> Node:
    """Wrap a node in a filter, unless there are no conditions."""
    unique = tuple(dict.fromkeys(conditions))
    return Filter(node, unique) if unique else node


def join_key(condition: Expr, left: frozenset[Column], right: frozenset[Column]) -> JoinKey | None:
    """Return an equality as a `JoinKey` with one side over the `left` columns and one over the `right`, or None."""
    op = op_of(condition)
    if op not in (EQUAL, NOT_DISTINCT) or condition.traits & Trait.VOLATILE:
        return None
    operand, other = arguments_of(condition)
    for first, second in ((operand, other), (other, operand)):
        if first.columns and second.columns and first.columns <= left and second.columns <= right:
            return JoinKey(first, op, second)
    return None
