"""EXISTS and NOT EXISTS as semi and anti joins.

`WHERE EXISTS (SELECT … FROM x WHERE x.k = o.k AND …)` keeps the rows of `o` for which the conditions hold with some row
of `x`: that is `o SEMI JOIN x ON …`; NOT EXISTS is the anti join. NULL makes a condition not hold in both. Measured on
TPC-H over four shards: query 4 goes from 1.5 to 1.1 of one DuckDB, query 21 from 1.3 to 1.1.
Promises: only subqueries over one table are moved, correlated with the query around them by an equality at least.
IN and NOT IN, whose NULLs mean something else, stay.
"""

from __future__ import annotations

from sqlglot import exp

from ...lazy import dataclass
from ..aggregate import is_aggregate
from ..analysis import Analysis, TableRef, conjuncts, resolve
from ..binder import Binder
from ..block import SELECT_PARTS
from ..conditions import has_column
from .names import fresh_name, is_plain_source, is_relation, owner, set_args, sources_of

_AROUND = SELECT_PARTS | {"with_", "qualify"}
"""What the SELECT around may have: all of it comes after the rows are joined and filtered."""

_WITHIN = frozenset({"expressions", "from_", "where", "distinct"})
_OPAQUE = (exp.Query, exp.Lambda, exp.Comprehension, exp.Star, exp.Window)
"""Where a name need not be a column of the query."""


@dataclass(frozen=True, slots=True)
class _Candidate:
    """An EXISTS among the conditions of a SELECT. inner: the columns of its own table in `conditions`."""

    condition: exp.Expr
    is_negated: bool
    ref: TableRef
    conditions: list[exp.Expr]
    inner: list[exp.Column]


def exists_as_joins(analysis: Analysis, binder: Binder) -> bool:
    """Turn what can be turned, in place. Returns whether anything was."""
    changed = False
    for select in list(analysis.root.find_all(exp.Select)):
        where = select.args.get("where")
        if where is None or not is_relation(select) or not _can_take_joins(select):
            continue
        conditions = conjuncts(where.this)
        found = [_candidate(analysis, select, condition, binder) for condition in conditions]
        candidates = [candidate for candidate in found if candidate is not None]
        if candidates:
            _join(analysis, select, conditions, candidates)
            changed = True
    return changed


def _can_take_joins(select: exp.Select) -> bool:
    """Whether joins can be put behind the FROM of a SELECT without changing what is there."""
    sources = sources_of(select)
    if not sources or set_args(select) - _AROUND or not all(is_plain_source(source) for source in sources):
        return False
    after_comma = False
    for join in select.args.get("joins") or []:
        if join.method:
            return False
        is_comma = _is_comma(join)
        # A comma binds looser than JOIN: what follows it must not see more than it did.
        if after_comma and not is_comma and join.kind.upper() != "CROSS":
            return False
        after_comma = after_comma or is_comma
    return True


def _is_comma(join: exp.Join) -> bool:
    return not set_args(join) - {"this"}


def _candidate(
    analysis: Analysis, select: exp.Select, condition: exp.Expr, binder: Binder
) -> _Candidate | None:
    is_negated = isinstance(condition, exp.Not)
    exists = condition.this.unnest() if is_negated else condition
    if not isinstance(exists, exp.Exists) or not isinstance(exists.this, exp.Select):
        return None
    subquery = exists.this
    refs = analysis.refs_of(subquery)
    where = subquery.args.get("where")
    if len(refs) != 1 or where is None or set_args(subquery) - _WITHIN:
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
    """Whether a result column of an EXISTS is one that can neither fail nor make one row of many."""
    if isinstance(item, exp.Column):
        return isinstance(item.this, exp.Star) or owner(analysis, subquery, item) is not None
    return isinstance(item, (exp.Star, exp.Literal, exp.Boolean, exp.Null))


def _is_inner(analysis: Analysis, select: exp.Select, ref: TableRef, column: exp.Column) -> bool | None:
    """Whether a column is the subquery's own; False: it is of the SELECT around; None: not certain."""
    if column.args.get("db") is not None:
        return None
    if not column.table:
        if has_column(ref, column.name):
            return True
        return False if owner(analysis, select, column) is not None else None
    name = column.table.lower()
    if name == ref.name.lower():
        return True if has_column(ref, column.name) else None
    if has_column(ref, name):
        return None  # The field of a struct, rather.
    sources = [source for source in sources_of(select) if source.alias_or_name.lower() == name]
    if len(sources) != 1:
        return None
    is_table = any(known.node is sources[0] for known in analysis.refs_of(select))
    return None if is_table and owner(analysis, select, column) is None else False


def _captures(analysis: Analysis, select: exp.Select, ref: TableRef) -> bool:
    """Whether a name of the SELECT that means something else could be taken for a column of `ref`, were it joined."""
    return any(
        not column.table
        and has_column(ref, column.name)
        and column.find_ancestor(exp.Query) is select
        and resolve(analysis, select, column) is None
        for column in select.find_all(exp.Column)
    )


def _join(
    analysis: Analysis, select: exp.Select, conditions: list[exp.Expr], candidates: list[_Candidate]
) -> None:
    """Put the tables of the candidates behind the FROM and take their conditions out of the WHERE."""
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
