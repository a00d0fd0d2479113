"""This rule rewrites EXISTS and NOT EXISTS as semi and anti joins.

`WHERE EXISTS (SELECT … FROM x WHERE x.k = o.k AND …)` is equivalent to `o SEMI JOIN x ON …`, and NOT EXISTS to the anti
join. Both forms treat a NULL condition as false. On four shards, TPC-H query 4 improves from 1.5 to 1.1 times the run
time of a single DuckDB, and query 21 from 1.3 to 1.1.

Only single-table subqueries that are correlated by at least one equality are rewritten. IN and NOT IN are left alone,
because their NULL semantics differ.
"""

from __future__ import annotations

from sqlglot import exp

from ...lazy import dataclass
from ...types import fold
from ..aggregate import is_aggregate
from ..analysis import Analysis, TableRef, conjuncts, resolve
from ..binder import Binder
from ..block import SELECT_PARTS
from ..conditions import has_column
from .names import fresh_name, is_plain_source, is_relation, owning_table, present_args, sources_of

_OUTER_CLAUSES = SELECT_PARTS | {"with_", "qualify"}
"""The outer SELECT may have these clauses, which apply after the rows are joined and filtered."""

_SUBQUERY_CLAUSES = frozenset({"expressions", "from_", "where", "distinct"})
_OPAQUE = (exp.Query, exp.Lambda, exp.Comprehension, exp.Star, exp.Window)
"""Inside these nodes, a name need not be a column of the query."""


@dataclass(frozen=True, slots=True)
class _Candidate:
    """A candidate is an EXISTS that can become a join. `inner` lists its own table's columns in `conditions`."""

    condition: exp.Expr
    is_negated: bool
    ref: TableRef
    conditions: list[exp.Expr]
    inner: list[exp.Column]


def exists_as_joins(analysis: Analysis, binder: Binder) -> bool:
    """Rewrite eligible EXISTS conditions as joins, in place. Return whether anything changed."""
    changed = False
    for select in list(analysis.root.find_all(exp.Select)):
        where = select.args.get("where")
        if where is None or not is_relation(select) or not _can_take_joins(select):
            continue
        conditions = conjuncts(where.this)
        found = [_candidate(analysis, select, condition, binder) for condition in conditions]
        candidates = [candidate for candidate in found if candidate is not None]
        if candidates:
            _replace_with_joins(analysis, select, conditions, candidates)
            changed = True
    return changed


def _can_take_joins(select: exp.Select) -> bool:
    """Return whether joins can be appended to the FROM clause without changing its meaning."""
    sources = sources_of(select)
    if (
        not sources
        or present_args(select) - _OUTER_CLAUSES
        or not all(is_plain_source(source) for source in sources)
    ):
        return False
    after_comma = False
    for join in select.args.get("joins") or []:
        if join.method:
            return False
        is_comma = _is_comma(join)
        # A comma binds more loosely than JOIN, and a join after it must not gain access to earlier tables.
        if after_comma and not is_comma and join.kind.upper() != "CROSS":
            return False
        after_comma = after_comma or is_comma
    return True


def _is_comma(join: exp.Join) -> bool:
    """Return whether a join has no kind or condition, as in `FROM a, b`."""
    return not present_args(join) - {"this"}


def _candidate(
    analysis: Analysis, select: exp.Select, condition: exp.Expr, binder: Binder
) -> _Candidate | None:
    """Return the parts of a [NOT] EXISTS condition that can become a semi or anti join, or None if it cannot."""
    is_negated = isinstance(condition, exp.Not)
    exists = condition.this.unnest() if is_negated else condition
    if not isinstance(exists, exp.Exists) or not isinstance(exists.this, exp.Select):
        return None
    subquery = exists.this
    refs = analysis.refs_of(subquery)
    where = subquery.args.get("where")
    if len(refs) != 1 or where is None or present_args(subquery) - _SUBQUERY_CLAUSES:
        return None
    sources = sources_of(subquery)
    if len(sources) != 1 or sources[0] is not refs[0].node or not is_plain_source(sources[0]):
        return None
    if not all(_yields_a_row(analysis, subquery, item) for item in subquery.expressions):
        return None
    if _captures(analysis, select, refs[0]):
        return None
    conditions = conjuncts(where.this)
    inner: list[exp.Column] = []
    equated = False
    for part in conditions:
        if any(isinstance(node, _OPAQUE) or is_aggregate(node, binder) for node in part.walk()):
            return None
        sides = {
            id(column): _is_inner(analysis, select, refs[0], column) for column in part.find_all(exp.Column)
        }
        if None in sides.values():
            return None
        inner += [column for column in part.find_all(exp.Column) if sides[id(column)]]
        if isinstance(part, exp.EQ):
            pair = {sides.get(id(operand.unnest())) for operand in (part.left, part.right)}
            equated = equated or pair == {True, False}
    return _Candidate(condition, is_negated, refs[0], conditions, inner) if equated else None


def _yields_a_row(analysis: Analysis, subquery: exp.Select, item: exp.Expr) -> bool:
    """Return whether a result column of an EXISTS can neither fail nor aggregate rows."""
    if isinstance(item, exp.Column):
        return isinstance(item.this, exp.Star) or owning_table(analysis, subquery, item) is not None
    return isinstance(item, (exp.Star, exp.Literal, exp.Boolean, exp.Null))


def _is_inner(analysis: Analysis, select: exp.Select, ref: TableRef, column: exp.Column) -> bool | None:
    """Return True for a column of the subquery, False for one of the outer SELECT, and None if uncertain."""
    if column.args.get("db") is not None:
        return None
    if not column.table:
        if has_column(ref, column.name):
            return True
        return False if owning_table(analysis, select, column) is not None else None
    name = fold(column.table)
    if name == fold(ref.name):
        return True if has_column(ref, column.name) else None
    if has_column(ref, name):
        return None  # This is more likely a struct field.
    sources = [source for source in sources_of(select) if fold(source.alias_or_name) == name]
    if len(sources) != 1:
        return None
    is_table = any(known.node is sources[0] for known in analysis.refs_of(select))
    return None if is_table and owning_table(analysis, select, column) is None else False


def _captures(analysis: Analysis, select: exp.Select, ref: TableRef) -> bool:
    """Return whether joining `ref` could make an unrelated name in the SELECT bind to one of its columns."""
    return any(
        not column.table
        and has_column(ref, column.name)
        and column.find_ancestor(exp.Query) is select
        and resolve(analysis, select, column) is None
        for column in select.find_all(exp.Column)
    )


def _replace_with_joins(
    analysis: Analysis, select: exp.Select, conditions: list[exp.Expr], candidates: list[_Candidate]
) -> None:
    """Replace EXISTS and NOT EXISTS conditions in a SELECT's WHERE clause by semi and anti joins, in place."""
    joins: list[exp.Join] = select.args.get("joins") or []
    for join in joins:
        if _is_comma(join):
            join.set("kind", "CROSS")
    taken = {id(candidate.condition) for candidate in candidates}
    kept = [condition for condition in conditions if id(condition) not in taken]
    select.set("where", exp.Where(this=exp.and_(*kept)) if kept else None)
    for candidate in candidates:
        alias = fresh_name(analysis.root, "exists")
        for column in candidate.inner:
            column.set("table", exp.to_identifier(alias))
        table = candidate.ref.node
        table.set("alias", exp.TableAlias(this=exp.to_identifier(alias)))
        kind = "ANTI" if candidate.is_negated else "SEMI"
        select.append("joins", exp.Join(this=table, kind=kind, on=exp.and_(*candidate.conditions)))
