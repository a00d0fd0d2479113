"""The SELECTs that each shard can run independently are identified and rendered with table slots.

A *block* is a SELECT that joins only tables, such that the full join equals the union of the per-shard joins. Its
sharded tables are aligned (`colocation.py`), and no reference table is on a side of an outer join that would repeat its
rows once per shard.
"""

from __future__ import annotations

import re
from collections.abc import Sequence

from sqlglot import exp

from ..lazy import dataclass
from ..parser.mentions import VALUE_FUNCTIONS, identifiers
from ..types import fold
from .analysis import REF, Analysis, TableRef
from .binder import Binder
from .colocation import aligned
from .conditions import null_supplying
from .plan import Piece, TableRoute, TableSlot
from .query import Query
from .sqlglot_parser import DIALECT

_SLOT = re.compile(r'"?__duckraft_slot_(\d+)"?')

SELECT_PARTS = frozenset(
    {"expressions", "from_", "joins", "where", "group", "having", "order", "limit", "offset", "distinct"}
)
"""These are sqlglot's names for the SELECT clauses that a block may have.

Any other clause affects the rows in a way that cannot be computed per shard.
"""

_PLAIN_TABLE = frozenset({"this", "db", "alias"})


@dataclass(frozen=True, slots=True)
class Block:
    """A `Block` is a SELECT that each shard can run independently.

    `refs` includes the references in subqueries. `anchors` are the sharded tables that every result row needs a row
    from.
    """

    analysis: Analysis
    select: exp.Select
    refs: tuple[TableRef, ...]
    shards: tuple[int, ...]
    anchors: tuple[TableRef, ...]

    @property
    def own_refs(self) -> list[TableRef]:
        """Return the table references in the SELECT's own FROM clause, without those in its subqueries."""
        return [ref for ref in self.refs if ref.scope is self.select]


def as_block(query: Query, select: exp.Expr, binder: Binder) -> Block | str:
    """Return a SELECT as a `Block` if each shard can run it independently, and otherwise the reason why not."""
    analysis, routes = query.analysis, query.routes
    if not isinstance(select, exp.Select):
        return "a set operation is merged at the gateway"
    if select.args.get("with_") is not None:
        return "common table expressions are merged at the gateway"
    unknown = {name for name, value in select.args.items() if value} - SELECT_PARTS
    if unknown:
        return f"{', '.join(sorted(unknown)).rstrip('_')} needs all rows in one place"
    inside = set(map(id, select.find_all(exp.Table)))
    refs = tuple(ref for ref in analysis.refs if id(ref.node) in inside)
    if len(refs) != len(inside):
        return "it reads relations that are not tables"
    own = [ref for ref in refs if ref.scope is select]
    if own and select.args.get("from_") is None:
        # sqlglot parses `SELECT 1 x JOIN t` this way, though DuckDB rejects it.
        return "it has a join without a FROM clause"
    sources = (
        [select.args["from_"].this, *(join.this for join in select.args.get("joins") or [])] if own else []
    )
    if {id(ref.node) for ref in own} != set(map(id, sources)):
        return "a subquery in FROM is merged at the gateway"
    if any({name for name, value in ref.node.args.items() if value} - _PLAIN_TABLE for ref in refs):
        return "a sample or pivot of a table needs all rows in one place"
    sharded = [ref for ref in refs if not ref.table.is_reference]
    if not any(not ref.table.is_reference for ref in own):
        return "it reads reference tables only"
    if not aligned(sharded, query.conditions):
        return "its tables are not joined on their shard keys"
    if obstacle := _join_pushdown_obstacle(select, own) or function_pushdown_obstacle(select, binder):
        return obstacle
    if _uses_alias_like_function(select):
        return "it uses an alias that has the name of a function"
    anchors, shards = _shards(select, own, routes)
    return Block(analysis, select, refs, shards, anchors)


def _uses_alias_like_function(select: exp.Select) -> bool:
    """Return whether an expression uses an alias such as `user`.

    Fragments rename their columns. Any other alias then fails to bind, and the query falls back to its own text.
    """
    hidden = VALUE_FUNCTIONS & {
        fold(item.alias)
        for item in select.expressions
        if not (isinstance(item.unalias(), exp.Column) and fold(item.unalias().name) == fold(item.alias))
    }
    if not hidden:
        return False
    clauses = filter(None, map(select.args.get, ("group", "order")))
    keys = (term for clause in clauses for term in clause.expressions)
    terms = (term.this if isinstance(term, exp.Ordered) else term for term in keys)
    expressions = [
        *(item.unalias() for item in select.expressions),
        *filter(None, map(select.args.get, ("where", "having"))),
        *(term for term in terms if not isinstance(term, exp.Column)),
    ]
    return any(hidden & identifiers(expression.sql(dialect=DIALECT)) for expression in expressions)


def _join_pushdown_obstacle(select: exp.Select, own: list[TableRef]) -> str | None:
    """Return why the joins cannot run per shard, or None if they can."""
    is_sharded = {id(ref.node): not ref.table.is_reference for ref in own}
    left_sharded = is_sharded[id(select.args["from_"].this)]
    for join in select.args.get("joins") or []:
        right_sharded = is_sharded[id(join.this)]
        side, kind, method = join.side.upper(), join.kind.upper(), join.method.upper()
        if method:
            return f"a {method} join needs all rows in one place"
        if side == "FULL" and (left_sharded or right_sharded):
            return "a FULL JOIN of sharded tables is merged at the gateway"
        keeps_left = side == "LEFT" or kind in ("SEMI", "ANTI")
        if keeps_left and right_sharded and not left_sharded:
            return "an outer join preserves the rows of a reference table: each shard would duplicate them"
        if side == "RIGHT" and left_sharded and not right_sharded:
            return "an outer join preserves the rows of a reference table: each shard would duplicate them"
        left_sharded = left_sharded or right_sharded
    return None


def function_pushdown_obstacle(select: exp.Select, binder: Binder) -> str | None:
    """Return why a window, macro, volatile or unknown function prevents pushdown, or None."""
    for node in select.find_all(exp.Func, exp.Window):
        if isinstance(node, exp.Window):
            return "a window function needs all rows in one place"
        name = function_name(node)
        if name is None:
            continue
        known = binder.functions().get(name)
        if known is None and isinstance(node, exp.Anonymous):
            return f"{name} is not known to be safe to push down"
        if known is not None and (known.kind == "macro" or not known.consistent):
            return f"{name} may return a different value on each shard"
    return None


_CALL = re.compile(r"^([A-Za-z_]\w*)\(")


def function_name(node: exp.Expr) -> str | None:
    """Return a call's lowercase DuckDB function name, or None for operators such as CASE and CAST."""
    if isinstance(node, exp.Anonymous):
        return fold(str(node.this))
    if isinstance(node, (exp.Cast, exp.Case, exp.And, exp.Or, exp.If)):
        return None
    found = _CALL.match(node.sql(dialect=DIALECT))
    return fold(found.group(1)) if found else None


def _shards(
    select: exp.Select, own: Sequence[TableRef], routes: dict[TableRef, TableRoute]
) -> tuple[tuple[TableRef, ...], tuple[int, ...]]:
    """Return the sharded tables whose rows a result needs, and the shards on which all of them have rows."""
    sharded = [ref for ref in own if not ref.table.is_reference]
    # An ANTI JOIN produces rows without a match, so its table is not required.
    anti = {id(join.this) for join in select.args.get("joins") or [] if join.kind.upper() == "ANTI"}
    required = [ref for ref in sharded if id(ref.node) not in anti and not null_supplying(ref, select)]
    if not required:
        return (), tuple(range(sharded[0].table.strategy.shard_count))
    common = set.intersection(*(set(routes[ref].shards) for ref in required))
    return tuple(required), tuple(sorted(common)) or (0,)


def render(expression: exp.Expr, block: Block) -> tuple[Piece, ...]:
    """Render part of a SELECT as SQL strings and table placeholders, to be filled with each shard's table names.

    Each table keeps its original name as an alias.
    """
    refs = block.analysis.refs

    def slotted(node: exp.Expr) -> exp.Expr:
        number = node.meta.get(REF) if isinstance(node, exp.Table) else None
        if number is None:
            return node
        alias = exp.TableAlias(this=exp.to_identifier(refs[number].name, quoted=True))
        return exp.Table(this=exp.to_identifier(f"__duckraft_slot_{number}"), alias=alias)

    text = expression.copy().transform(slotted).sql(dialect=DIALECT)
    pieces: list[Piece] = []
    position = 0
    for found in _SLOT.finditer(text):
        pieces += [text[position : found.start()], TableSlot(refs[int(found.group(1))].table)]
        position = found.end()
    return *pieces, text[position:]
