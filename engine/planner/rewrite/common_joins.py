"""This rule computes a join only once if it occurs several times in a statement.

`SELECT k, sum(x) FROM a, b WHERE … GROUP BY k HAVING sum(x) > (SELECT sum(x) / 100 FROM a, b WHERE …)` joins the same
rows twice. DuckDB detects such joins over tables, but not over unions. The rule moves the join into a materialized CTE
with the columns that are used. On four shards, TPC-H query 11 improves from 1.6 to 1.2 times the run time of a single
DuckDB.

Only uncorrelated joins are shared. They must have the same tables and conditions, in any order.
"""

from __future__ import annotations

from sqlglot import exp

from ...lazy import dataclass
from ...types import fold
from ..analysis import Analysis, TableRef
from ..binder import Binder
from ..block import SELECT_PARTS
from ..conditions import has_column
from ..sqlglot_parser import DIALECT
from .eager_select import select_of
from .join import join_of
from .names import accepts_ctes, fresh_name, owning_table, prepend_ctes, present_args

MAX_MATERIALIZED_ROWS = 2_000_000
"""A join with more rows is computed twice rather than materialized."""
_SUPPORTED_CLAUSES = SELECT_PARTS | {"qualify"}
_Key = tuple[frozenset[tuple[str, str]], frozenset[str]]


@dataclass(frozen=True, slots=True)
class _Block:
    """A block is a SELECT over a join. `columns` lists the joined columns that it uses, with their tables."""

    select: exp.Select
    refs: list[TableRef]
    conditions: list[exp.Expr]
    columns: list[tuple[exp.Column, TableRef]]


def share_joins(analysis: Analysis, binder: Binder) -> bool:
    """Move repeated joins into CTEs, in place. Return whether anything changed."""
    root = analysis.root
    if not accepts_ctes(root):
        return False
    shared: list[exp.CTE] = []
    for blocks in _equal_blocks(analysis).values():
        first = blocks[0]
        if len(blocks) > 1 and (binder.estimated_rows(_estimate_sql(first)) or 0) <= MAX_MATERIALIZED_ROWS:
            shared.append(_share(blocks, fresh_name(root, f"shared_{len(shared) + 1}")))
    if shared:
        prepend_ctes(root, shared)
    return bool(shared)


def _equal_blocks(analysis: Analysis) -> dict[_Key, list[_Block]]:
    """Group a statement's SELECTs whose inner joins could be shared by their tables and join conditions."""
    selects = list(analysis.root.find_all(exp.Select))
    tables = [frozenset(ref.table.key for ref in analysis.refs_of(select)) for select in selects]
    found: dict[_Key, list[_Block]] = {}
    for select, own in zip(selects, tables, strict=True):
        block = _block(analysis, select) if tables.count(own) > 1 else None
        if block is not None:
            found.setdefault(_key(block), []).append(block)
    return found


def _block(analysis: Analysis, select: exp.Select) -> _Block | None:
    """Return a SELECT's inner join with the columns used from it, or None if the join cannot be shared.

    It cannot if, for example, a name in the SELECT or its subqueries could refer to another row.
    """
    join = join_of(analysis, select)
    if join is None or join.optional is not None or present_args(select) - _SUPPORTED_CLAUSES:
        return None
    if len({id(ref.table) for ref in join.refs}) < len(join.refs):
        return None
    columns: list[tuple[exp.Column, TableRef]] = []
    for clause in sorted(_SUPPORTED_CLAUSES - {"from_", "joins", "where"}):
        used = _columns_in(analysis, select, clause)
        if used is None:
            return None
        columns += [(column, ref) for column, ref in used if ref in join.refs]
    if not columns:
        return None
    return _Block(select, join.refs, [condition for condition, _ in join.conditions], columns)


def _columns_in(
    analysis: Analysis, select: exp.Select, clause: str
) -> list[tuple[exp.Column, TableRef]] | None:
    """Return the columns in a clause and its subqueries, or None if any cannot be resolved with certainty."""
    part = select.args.get(clause)
    nodes = part if isinstance(part, list) else [part] if part is not None else []
    aliases = {fold(item.alias) for item in select.expressions if isinstance(item, exp.Alias)}
    found: list[tuple[exp.Column, TableRef]] = []
    for node in nodes:
        if any(not isinstance(star.parent, exp.Count) for star in node.find_all(exp.Star)):
            return None
        for column in node.find_all(exp.Column):
            if clause != "expressions" and not column.table and fold(column.name) in aliases:
                if clause == "order" and isinstance(column.parent, exp.Ordered):
                    continue  # The name refers to a result column.
                return None
            ref = _owner_within(analysis, column)
            if ref is None:
                return None
            found.append((column, ref))
    return found


def _owner_within(analysis: Analysis, column: exp.Column) -> TableRef | None:
    """Return a column's table if the innermost enclosing query has it in its FROM clause, or else None."""
    scope = column.find_ancestor(exp.Query)
    if not isinstance(scope, exp.Select):
        return None
    return owning_table(analysis, scope, column)


def _key(block: _Block) -> _Key:
    """Return a join's tables and normalized conditions, which are equal for the same join in any order."""
    tables = frozenset((ref.table.schema, ref.table.name) for ref in block.refs)
    return tables, frozenset(_canonical(block, condition) for condition in block.conditions)


def _canonical(block: _Block, condition: exp.Expr) -> str:
    """Return the text of a condition with every column qualified by its table."""

    def named(node: exp.Expr) -> exp.Expr:
        if not isinstance(node, exp.Column):
            return node
        ref = next(
            ref
            for ref in block.refs
            if (fold(ref.name) == fold(node.table) if node.table else has_column(ref, node.name))
        )
        return exp.column(fold(node.name), table=ref.table.name, db=ref.table.schema)

    whole = condition.copy().transform(named)
    if isinstance(whole, exp.EQ):
        return " = ".join(sorted((whole.left.sql(dialect=DIALECT), whole.right.sql(dialect=DIALECT))))
    return whole.sql(dialect=DIALECT)


def _estimate_sql(block: _Block) -> str:
    """Return `SELECT 1` over a join's tables and conditions, with which the join's rows are estimated."""
    return select_of(block.refs, [exp.Literal.number(1)], block.conditions).sql(dialect=DIALECT)


def _share(blocks: list[_Block], alias: str) -> exp.CTE:
    """Return a materialized CTE for a join that several SELECTs share, and rewrite them in place to read it."""
    first = blocks[0]
    names: dict[tuple[str, str, str], str] = {}
    listed: list[exp.Expr] = []
    by_table = {id(ref.table): ref for ref in first.refs}
    derived = select_of(first.refs, [], first.conditions)
    for block in blocks:
        for column, ref in block.columns:
            key = (ref.table.schema, ref.table.name, fold(column.name))
            if key not in names:
                names[key] = f"column_{len(names) + 1}"
                own = exp.column(column.name, table=by_table[id(ref.table)].name, quoted=True)
                listed.append(exp.alias_(own, names[key]))
        _read_shared(block, alias, names)
    derived.set("expressions", listed)
    return exp.CTE(this=derived, alias=exp.TableAlias(this=exp.to_identifier(alias)), materialized=True)


def _read_shared(block: _Block, alias: str, names: dict[tuple[str, str, str], str]) -> None:
    """Rewrite a SELECT in place to read the shared CTE instead of its own join, keeping its column names."""
    for item in list(block.select.expressions):
        if isinstance(item, exp.Column):
            renamed = exp.Alias(alias=exp.to_identifier(item.name, quoted=True))
            item.replace(renamed)
            renamed.set("this", item)
    for column, ref in block.columns:
        name = names[(ref.table.schema, ref.table.name, fold(column.name))]
        column.set("table", exp.to_identifier(alias))
        column.set("this", exp.to_identifier(name))
    table = exp.Table(this=exp.to_identifier(alias))
    block.select.set("from_", exp.From(this=table))
    block.select.set("joins", None)
    block.select.set("where", None)
