"""The operators of a plan, as immutable values.

An operator passes on the columns of its inputs under their identity, unless it says otherwise. Nothing projects columns
away: who reads a plan asks for those that it needs.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from enum import StrEnum
from functools import cached_property, reduce

from ...catalog.model import Table
from ...lazy import dataclass
from ..mergeable import ORDERLESS
from ..plan import MoveKind, TableRoute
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
    """An operator with its inputs."""

    @property
    def inputs(self) -> tuple[Node, ...]:
        """The operators that it reads."""
        return ()

    def with_inputs(self, inputs: Sequence[Node]) -> Node:
        """The same operator over others."""
        del inputs
        return self

    @property
    def expressions(self) -> Iterable[Expr]:
        """All that it evaluates."""
        return ()

    @property
    def made(self) -> Iterable[Column]:
        """The columns that it adds."""
        return ()

    @cached_property
    def columns(self) -> frozenset[Column]:
        """The columns of its rows."""
        return frozenset(self.made).union(*(one.columns for one in self.inputs))

    @cached_property
    def traits(self) -> Trait:
        """Those of its own expressions."""
        return reduce(Trait.__or__, (one.traits for one in self.expressions if one.traits), Trait.NONE)

    @property
    def is_deterministic(self) -> bool:
        """Whether it makes the same rows of the same input, in whatever order that comes."""
        return not self.traits & Trait.VOLATILE and not isinstance(self, Window | Distinct | Limit | Clause)

    def needs(self, wanted: frozenset[Column]) -> frozenset[Column]:
        """The columns that it reads of its inputs to give the wanted ones, among others."""
        return wanted | columns_of(self.expressions)

    def mapped(self, change: Callable[[Node], Node]) -> Node:
        """The same operator over what `change` makes of each input."""
        return self.with_inputs([change(one) for one in self.inputs])

    def walk(self) -> Iterator[Node]:
        """Itself and all operators below it."""
        waiting = [self]
        while waiting:
            node = waiting.pop()
            yield node
            waiting += reversed(node.inputs)


@dataclass(frozen=True, eq=False)
class Scan(Node):
    """A table of the catalog. names: of the columns in the table. route: the shards that it reads, once planned."""

    table: Table
    names: Mapping[Column, str]
    route: TableRoute | None = None

    @property
    def made(self) -> Iterable[Column]:
        return self.names


class Site(StrEnum):
    """Where a source has its rows."""

    ANYWHERE = "anywhere"
    COORDINATOR = "coordinator"
    RECURSION = "recursion"
    """It is the working table of the recursive CTE around it."""


@dataclass(frozen=True, eq=False)
class Source(Node):
    """Any other relation: VALUES, a table function, a temporary table. rows: None if DuckDB has to be asked."""

    relation: Term
    outputs: tuple[Column, ...]
    site: Site
    rows: int | None = None

    @property
    def expressions(self) -> Iterable[Expr]:
        return (self.relation,)

    @property
    def made(self) -> Iterable[Column]:
        return self.outputs


@dataclass(frozen=True, eq=False)
class Reference(Node):
    """The rows of a CTE. outputs: for each of its own columns, that of the CTE."""

    name: str
    outputs: Mapping[Column, Column]

    @property
    def made(self) -> Iterable[Column]:
        return self.outputs


@dataclass(frozen=True, eq=False)
class Unary(Node):
    """An operator with one input."""

    child: Node

    @property
    def inputs(self) -> tuple[Node, ...]:
        return (self.child,)

    def with_inputs(self, inputs: Sequence[Node]) -> Node:
        return self if inputs[0] is self.child else replace(self, child=inputs[0])


@dataclass(frozen=True, eq=False)
class Filter(Unary):
    """The rows for which all conditions hold."""

    conditions: tuple[Expr, ...]

    @property
    def expressions(self) -> Iterable[Expr]:
        return self.conditions


@dataclass(frozen=True, eq=False)
class Computing(Unary):
    """An operator that adds a column for each of its values."""

    values: Mapping[Column, Expr]

    @property
    def expressions(self) -> Iterable[Expr]:
        return self.values.values()

    @property
    def made(self) -> Iterable[Column]:
        return self.values


class Extend(Computing):
    """Scalar values. Without any it marks where a subquery ends."""


class Unnest(Computing):
    """Calls of `unnest`, which multiply the rows."""


@dataclass(frozen=True, eq=False)
class Window(Computing):
    """Window functions with one PARTITION BY."""

    partition: tuple[Expr, ...]


@dataclass(frozen=True, eq=False)
class Lateral(Unary):
    """Each row with the rows that a table function gives for it."""

    call: Term
    outputs: tuple[Column, ...]

    @property
    def expressions(self) -> Iterable[Expr]:
        return (self.call,)

    @property
    def made(self) -> Iterable[Column]:
        return self.outputs


@dataclass(frozen=True, slots=True)
class Call:
    """A call of an aggregate function. function: its name as SQL. suffix: EXPORT_STATE, or nothing."""

    name: str
    function: str
    arguments: tuple[Expr, ...]
    is_distinct: bool = False
    order: tuple[Expr, ...] = ()
    condition: Expr | None = None
    suffix: str = ""

    @property
    def expression(self) -> Term:
        """Its text."""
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
    """GROUP BY. sets: the grouping sets, if it has some. is_partial: each place aggregates the rows that it has."""

    keys: tuple[Column, ...]
    calls: Mapping[Column, Call]
    sets: tuple[tuple[Column, ...], ...] = ()
    is_partial: bool = False

    @property
    def expressions(self) -> Iterable[Expr]:
        return (*self.keys, *(call.expression for call in self.calls.values()))

    @cached_property
    def columns(self) -> frozenset[Column]:
        return frozenset((*self.keys, *self.calls))

    @property
    def is_deterministic(self) -> bool:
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
        """The keys that are in every grouping set."""
        return tuple(key for key in self.keys if all(key in one for one in self.sets))


@dataclass(frozen=True, eq=False)
class Distinct(Unary):
    """DISTINCT ON: of the rows with equal keys, the first in this order."""

    keys: tuple[Expr, ...]
    order: tuple[Expr, ...]

    @property
    def expressions(self) -> Iterable[Expr]:
        return (*self.keys, *self.order)


@dataclass(frozen=True, eq=False)
class Sort(Unary):
    """ORDER BY. order: each key with its direction."""

    order: tuple[Expr, ...]

    @property
    def expressions(self) -> Iterable[Expr]:
        return self.order


@dataclass(frozen=True, eq=False)
class Limit(Unary):
    """LIMIT and OFFSET."""

    count: int
    offset: int = 0


@dataclass(frozen=True, eq=False)
class Clause(Unary):
    """A sample, or a limit that is no number. is_local: it decides on each row without the others."""

    text: str
    is_local: bool = False


@dataclass(frozen=True, eq=False)
class Exchange(Unary):
    """The rows of its input, moved from the places `sources` to the places that read them.

    outputs: the columns that move. destination: for a shuffle, the place of a row.
    """

    kind: MoveKind
    sources: tuple[int, ...]
    reason: str
    outputs: tuple[Column, ...]
    destination: Expr | None = None

    @property
    def expressions(self) -> Iterable[Expr]:
        return () if self.destination is None else (self.destination,)


class JoinKind(StrEnum):
    """Its keywords. A right join is read as a left one."""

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
        """Whether what it makes of a row of its left input does not depend on the other rows of that input."""
        return self not in (JoinKind.FULL, JoinKind.POSITIONAL)

    @property
    def only_tests(self) -> bool:
        """Whether it only asks if a row has a match."""
        return self in (JoinKind.SEMI, JoinKind.ANTI, JoinKind.MARK)


@dataclass(frozen=True, slots=True)
class JoinKey:
    """An equality between the inputs of a join. op: `=` or IS NOT DISTINCT FROM."""

    left: Expr
    op: str
    right: Expr


@dataclass(frozen=True, eq=False)
class Join(Node):
    """A join. mark: the result of a mark join. is_reduction: the planner has added it to move fewer rows.

    is_sunk: it is a semi join that was moved down its left input already. is_fenced: that input is behind an
    optimization fence, so that DuckDB cannot push the join into it.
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
        return (self.left, self.right)

    def with_inputs(self, inputs: Sequence[Node]) -> Join:
        return replace(self, left=inputs[0], right=inputs[1])

    @property
    def expressions(self) -> Iterable[Expr]:
        return self.conditions

    @cached_property
    def columns(self) -> frozenset[Column]:
        if self.kind.only_tests:
            return self.left.columns | (frozenset() if self.mark is None else self.mark.columns)
        return self.left.columns | self.right.columns

    @property
    def is_deterministic(self) -> bool:
        return super().is_deterministic and not self.kind.name.startswith(("ASOF", "POSITIONAL"))

    @cached_property
    def keys(self) -> tuple[JoinKey, ...]:
        """The equalities without which a pair of rows does not matter.

        The result of IN is NULL if any row of the subquery is, so `=` is none of these in a mark join.
        """
        found = (join_key(one, self.left.columns, self.right.columns) for one in self.conditions)
        return tuple(key for key in found if key and (self.kind is not JoinKind.MARK or key.op != EQUAL))


@dataclass(frozen=True, eq=False)
class SetOperation(Node):
    """UNION ALL, or another operation. branches: each input with its columns in the order of `outputs`.

    recursion: for a recursive CTE, its head up to the opening parenthesis; `name`: what that calls the CTE.
    """

    operation: str
    outputs: tuple[Column, ...]
    branches: tuple[tuple[Node, tuple[Column, ...]], ...]
    recursion: str = ""
    name: str = ""

    @property
    def is_union_all(self) -> bool:
        """Whether it only concatenates its inputs."""
        return self.operation == UNION_ALL and not self.recursion

    @property
    def inputs(self) -> tuple[Node, ...]:
        return tuple(node for node, _ in self.branches)

    def with_inputs(self, inputs: Sequence[Node]) -> Node:
        return replace(self, branches=tuple(zip(inputs, (own for _, own in self.branches), strict=True)))

    @property
    def expressions(self) -> Iterable[Expr]:
        return (column for _, own in self.branches for column in own)

    @cached_property
    def columns(self) -> frozenset[Column]:
        return frozenset(self.outputs)


UNION_ALL = "UNION ALL"


@dataclass(frozen=True, slots=True)
class Query:
    """A whole query. names: of its outputs. ctes: by name; each reads only those before it."""

    root: Node
    outputs: tuple[Column, ...]
    names: tuple[str, ...]
    ctes: Mapping[str, Node]

    def walk(self) -> Iterator[Node]:
        """All its operators."""
        for top in (self.root, *self.ctes.values()):
            yield from top.walk()


def filtered(node: Node, conditions: Iterable[Expr]) -> Node:
    """The node under a filter, if there are conditions."""
    unique = tuple(dict.fromkeys(conditions))
    return Filter(node, unique) if unique else node


def join_key(condition: Expr, left: frozenset[Column], right: frozenset[Column]) -> JoinKey | None:
    """The condition as an equality between two sets of columns; None if it is none."""
    op = op_of(condition)
    if op not in (EQUAL, NOT_DISTINCT) or condition.traits & Trait.VOLATILE:
        return None
    one, other = arguments_of(condition)
    for first, second in ((one, other), (other, one)):
        if first.columns and second.columns and first.columns <= left and second.columns <= right:
            return JoinKey(first, op, second)
    return None
