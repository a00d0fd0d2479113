"""Pushdown puts filters as close to the scans as possible, so that rejected rows never move.

It also derives implied conditions, and simplifies filtered joins: a mark join becomes a semi or anti join, and an outer
join an inner join.

Volatile conditions are never moved. A condition that can fail is not pushed into a subquery or below a join, which may
be all that DuckDB's export shows of a subquery. A variant that cannot fail is pushed instead.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace

from .expressions import (
    BOOLEAN,
    COMPARISONS,
    NOT_DISTINCT,
    TRUE,
    Column,
    Expr,
    Trait,
    arguments_of,
    combine_conditions,
    op_of,
    operands,
    rejects_nulls,
    substitute,
    term,
    uncast,
)
from .operators import (
    Aggregate,
    Distinct,
    Extend,
    Filter,
    Join,
    JoinKind,
    Lateral,
    Limit,
    Node,
    Query,
    Reference,
    Scan,
    SetOperation,
    Sort,
    Unary,
    Unnest,
    Window,
    filtered,
)
from .reader import DOMAIN

_FALSE = term("literal", "FALSE", sql_type=BOOLEAN)
_MAX_DISJUNCTS = 64
"""Nothing is derived from a longer OR: evaluating it twice would cost more than it saves."""


def push_filters(query: Query) -> Query:
    """Push down a query's filters. A CTE keeps the rows that any of its readers needs."""
    pushdown = _Pushdown()
    root = pushdown.push(query.root, ())
    ctes: dict[str, Node] = {}
    for name in reversed(list(query.ctes)):
        if uses := pushdown.uses.get(name):
            wanted = (
                [combine_conditions("OR", (combine_conditions("AND", use) for use in uses))]
                if all(uses)
                else []
            )
            ctes[name] = pushdown.push(query.ctes[name], _factored(wanted))
    return replace(query, root=root, ctes=dict(reversed(ctes.items())))


def transparent_columns(node: Unary) -> frozenset[Column] | None:
    """Return the columns on which a filter may be pushed through an operator, or None if there are none."""
    match node:
        case Aggregate():
            keys: Sequence[Expr] = node.common_keys
        case Window():
            keys = node.partition
        case Distinct():
            keys = node.keys
        case Sort() | Unnest() | Lateral():
            return node.child.columns
        case _:
            return None
    return frozenset(key for key in keys if isinstance(key, Column) and not key.collation) or None


class _Pushdown:
    """A `_Pushdown` pushes the filters of one query toward its scans, and records those that reach each CTE."""

    def __init__(self) -> None:
        self.uses: dict[str, list[list[Expr]]] = {}
        """These are the conditions at each reference to a CTE, expressed over the CTE's columns."""

    def push(self, node: Node, conditions: Sequence[Expr]) -> Node:
        """Apply non-volatile conditions to a node, pushing them as far down as possible."""
        match node:
            case Filter():
                own = _factored(node.conditions)
                movable = [condition for condition in own if not condition.traits & Trait.VOLATILE]
                return filtered(self.push(node.child, [*movable, *conditions]), _without(own, movable))
            case Extend():
                inlined = {condition: substitute(condition, node.values) for condition in conditions}
                down = [condition for condition in inlined.values() if not condition.traits]
                if not all(isinstance(below, Scan | Filter | Extend) for below in node.child.walk()):
                    down += _error_tolerant(inlined.values())
                below = self.push(node.child, down)
                return filtered(
                    node.with_inputs([below]),
                    (condition for condition in inlined if inlined[condition].traits),
                )
            case Limit(child=Extend() as extend) if not extend.traits & Trait.VOLATILE and _is_sorted(extend):
                return self.push(extend.with_inputs([node.with_inputs([extend.child])]), conditions)
            case Join():
                return self._join(node, list(conditions))
            case SetOperation() if node.is_union_all:
                inputs = [
                    self.push(below, _renamed(conditions, node.outputs, own)) for below, own in node.branches
                ]
                return node.with_inputs(inputs)
            case Reference():
                safe = [
                    substitute(condition, node.outputs) for condition in conditions if not condition.traits
                ]
                self.uses.setdefault(node.name, []).append(safe)
            case Unary() if (columns := transparent_columns(node)) is not None:
                down, up = _split(conditions, columns)
                return filtered(node.with_inputs([self.push(node.child, down)]), up)
        return filtered(node.mapped(lambda below: self.push(below, ())), conditions)

    def _join(self, join: Join, above: list[Expr]) -> Node:
        """Simplify a join under the filters above it, and push those and its own conditions into its inputs if safe."""
        if join.mark is not None and (simpler := _without_mark(join, join.mark, above)) is not None:
            return self.push(*simpler)
        join = _simplify_join_kind(join, above)
        unpushable = [condition for condition in above if condition.traits and _is_guarded(join, condition)]
        above = [*_without(above, unpushable), *_error_tolerant(unpushable)]
        own = _factored(join.conditions)
        left, right = join.left.columns, join.right.columns
        to_left: list[Expr] = []
        to_right: list[Expr] = []
        if join.traits & Trait.VOLATILE or not join.kind.is_left_driven:
            pass
        elif join.kind is JoinKind.INNER:
            own, above = _with_transitive([*own, *above]), []
            to_left, own = _split(own, left)
            to_right, own = _split(own, right)
        else:
            to_left, above = _split(above, left)
            if join.kind in (JoinKind.LEFT, JoinKind.SEMI, JoinKind.ANTI, JoinKind.SINGLE):
                to_right, own = _split(own, right)
            equalities = [
                condition
                for condition in own
                if any(_has_operands(condition, key.left, key.right) for key in join.keys)
            ]
            to_right += [
                condition
                for condition in _with_transitive([*equalities, *to_left])
                if condition.columns and condition.columns <= right
            ]
        inputs = self.push(join.left, to_left), self.push(join.right, to_right)
        joined = replace(join, left=inputs[0], right=inputs[1], conditions=tuple(own))
        return filtered(joined, [*above, *unpushable])


def _is_guarded(join: Join, condition: Expr) -> bool:
    """Return whether a condition reads only one relation below a join that may remove that relation's rows."""
    if join.kind not in (JoinKind.INNER, JoinKind.SEMI, JoinKind.ANTI, JoinKind.ASOF_INNER):
        return False
    node: Node | None = join
    while isinstance(node, Join):
        node = next((below for below in node.inputs if condition.columns <= below.columns), None)
    return node is not None


def _error_tolerant(conditions: Iterable[Expr]) -> list[Expr]:
    """Return a variant of each fallible condition that keeps a row instead of failing on it."""
    tried = (term("TRY", "TRY(", condition, " IS TRUE)") for condition in conditions if condition.traits)
    return [
        term("", "(", condition, " IS NOT FALSE)", sql_type=BOOLEAN)
        for condition in tried
        if not condition.traits
    ]


def _has_operands(condition: Expr, *sides: Expr) -> bool:
    """Return whether a condition's operands are exactly these expressions, in any order."""
    return set(arguments_of(condition)) == set(sides)


def _is_sorted(node: Node) -> bool:
    """Return whether a node is a sort, or only computes columns on top of one."""
    return _is_sorted(node.child) if isinstance(node, Extend) else isinstance(node, Sort)


def _without(conditions: Iterable[Expr], others: Sequence[Expr]) -> list[Expr]:
    """Return the conditions that are not among `others`, in their original order."""
    return [condition for condition in conditions if condition not in others]


def _renamed(conditions: Sequence[Expr], old: Sequence[Column], new: Sequence[Column]) -> list[Expr]:
    """Rewrite conditions to use the `new` columns in place of the `old` ones, matched by position."""
    values = dict(zip(old, new, strict=True))
    return [substitute(condition, values) for condition in conditions]


def _factored(conditions: Iterable[Expr]) -> list[Expr]:
    """Split conditions into conjuncts, factoring out those shared by all operands of an OR."""
    found: list[Expr] = []
    for condition in (part for whole in conditions for part in operands("AND", whole)):
        if op_of(condition) != "OR" or condition.traits:
            found.append(condition)
            continue
        first, *others = cases = [operands("AND", case) for case in arguments_of(condition)]
        common = [condition for condition in first if all(condition in other for other in others)]
        rests = [_without(case, common) for case in cases]
        found += common
        if all(rests):
            found.append(combine_conditions("OR", (combine_conditions("AND", rest) for rest in rests)))
    return list(dict.fromkeys(found))


def _split(conditions: Sequence[Expr], columns: frozenset[Column]) -> tuple[list[Expr], list[Expr]]:
    """Return the conditions on only these columns, including implied ones, and the remaining conditions."""
    down = [condition for condition in conditions if condition.columns <= columns]
    up = [condition for condition in conditions if not condition.columns <= columns]
    for condition in up:
        if op_of(condition) == "OR" and len(cases := arguments_of(condition)) <= _MAX_DISJUNCTS:
            parts = [
                _split([condition for condition in operands("AND", case) if not condition.traits], columns)[0]
                for case in cases
            ]
            if all(parts):
                down += _factored(
                    [combine_conditions("OR", (combine_conditions("AND", part) for part in parts))]
                )
    return down, up


def _with_transitive(conditions: Sequence[Expr]) -> list[Expr]:
    """Add transitive conditions, by copying each comparison with constants to all equal columns."""
    equal: dict[Expr, list[Expr]] = {}
    for condition in conditions:
        if op_of(condition) in ("=", NOT_DISTINCT):
            operand, other = arguments_of(condition)
            if all(isinstance(uncast(side), Column) and not side.collation for side in (operand, other)):
                equal.setdefault(uncast(operand), []).append(other)
                equal.setdefault(uncast(other), []).append(operand)
    found = list(dict.fromkeys(conditions))
    seen = {_restriction(condition) for condition in found}
    for condition in found:  # The list grows during the loop.
        if isinstance(condition, Column) or (known := _restriction(condition)) is None:
            continue
        subject, op, constants = known
        for other in equal.get(subject, ()):
            if (uncast(other), op, constants) not in seen:
                seen.add((uncast(other), op, constants))
                found.append(term(op, "(", uncast(other), *condition.pieces[2:], sql_type=BOOLEAN))
    return found


def _restriction(condition: Expr) -> tuple[Expr, str, tuple[Expr, ...]] | None:
    """Return (column, operator, constants) for a comparison with constants, otherwise None."""
    op = op_of(condition)
    if op not in COMPARISONS | {"IN", "BETWEEN"} or condition.traits:
        return None
    subject, *constants = arguments_of(condition)
    is_plain = isinstance(uncast(subject), Column) and not any(constant.columns for constant in constants)
    return (uncast(subject), op, tuple(constants)) if is_plain else None


def _without_mark(join: Join, mark: Column, above: Sequence[Expr]) -> tuple[Node, list[Expr]] | None:
    """Convert a filtered mark join to a semi or anti join; return it with the remaining conditions, or None."""
    never_null = all(op_of(condition) == NOT_DISTINCT for condition in join.conditions)
    for condition in above:
        is_negated = op_of(condition) == "NOT" and arguments_of(condition) == [mark]
        if condition is mark or (is_negated and never_null):
            kind, value = (JoinKind.ANTI, _FALSE) if is_negated else (JoinKind.SEMI, TRUE)
            return Extend(replace(join, kind=kind, mark=None), {mark: value}), _without(above, [condition])
    return None


def _simplify_join_kind(join: Join, above: Sequence[Expr]) -> Join:
    """Reduce a join to the simplest kind that gives the same rows under the conditions above it."""

    def is_required(side: Node) -> bool:
        return any(rejects_nulls(condition, side.columns) for condition in above)

    if join.kind is JoinKind.SINGLE and _has_one_match(join):
        join = replace(join, kind=JoinKind.LEFT)
    if join.kind is JoinKind.FULL and is_required(join.right):
        join = replace(join, kind=JoinKind.LEFT, left=join.right, right=join.left)
    elif join.kind is JoinKind.FULL and is_required(join.left):
        join = replace(join, kind=JoinKind.LEFT)
    return (
        replace(join, kind=JoinKind.INNER) if join.kind is JoinKind.LEFT and is_required(join.right) else join
    )


def _has_one_match(join: Join) -> bool:
    """Return whether each left row matches at most one right row."""
    return _is_unique(join.right, {uncast(key.right) for key in join.keys})


def _is_unique(node: Node, keys: set[Expr]) -> bool:
    """Return whether these expressions are provably unique in a node's rows."""
    match node:
        case Filter() | Sort():
            return _is_unique(node.child, keys)
        case Extend():
            values = (uncast(node.values.get(key, key)) for key in keys if isinstance(key, Column))
            return _is_unique(node.child, set(values))
        case Aggregate():
            return not node.sets and keys >= set(node.keys)
        case Reference():
            return node.name.startswith(DOMAIN) and keys >= node.columns
        case Scan():
            named = {name for column, name in node.names.items() if column in keys}
            return bool(node.table.primary_key) and named >= set(node.table.primary_key)
        case Join() if node.kind.is_left_driven:
            return _is_unique(node.left, keys) and (node.kind.is_existence_test or _has_one_match(node))
    return False
