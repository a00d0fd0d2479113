"""Decides whether a query is shardwise: its result is the concatenation of running its SQL on each shard.

Such a query needs no merge, and each shard can have a separate reader. `block.py` checks the joins, and
`cluster/partitions` reads the shards.
"""

from __future__ import annotations

from sqlglot import exp

from ..catalog.model import Catalog
from ..parser.fingerprint import number_parameters
from ..types import Parameters
from .aggregate import anchor_grouped_by_shard_key, grouping_of, is_aggregate
from .analysis import analyse
from .binder import Binder
from .block import Block, as_block, function_pushdown_obstacle
from .conditions import collect
from .query import Query
from .route import routers
from .sqlglot_parser import DIALECT

_NEED_ALL_ROWS = {"order": "ORDER BY", "limit": "LIMIT", "offset": "OFFSET", "distinct": "DISTINCT"}
_NAMED = frozenset({"this", "alias"})


def shardwise(text: str, parameters: Parameters, catalog: Catalog, binder: Binder) -> dict[int, int] | str:
    """Return the shards on which a query can run independently, with no merge, or the reason why it cannot.

    The result maps each shard's number within the table to its database shard or replication group.
    """
    try:
        block = _block(number_parameters(text), parameters, catalog, binder)
    except RecursionError:
        return "the query is too deeply nested"
    if isinstance(block, str):
        return block
    if (why := _merge_reason(block, binder)) is not None:
        return why
    table = next(ref.table for ref in block.own_refs if not ref.table.is_reference)
    return {shard: table.placements[shard] for shard in block.shards}


def _block(text: str, parameters: Parameters, catalog: Catalog, binder: Binder) -> Block | str:
    """Parse a query and return the SELECT that each shard can run alone, or the reason why there is none.

    Outer SELECTs that only filter and project are skipped.
    """
    analysis = analyse(text, catalog)
    if analysis is None:
        return "the query could not be analyzed"
    if analysis.others:
        return f"it reads relations that are not tables of the database: {', '.join(dict.fromkeys(analysis.others))}"
    if not analysis.refs:
        return "it reads no table"
    if analysis.uses_rowid() or analysis.uses_database_name():
        return "it uses values that differ between shards"
    if not binder.same_meaning(text, analysis.root.sql(dialect=DIALECT)):
        return "the query could not be parsed reliably"
    conditions = collect(analysis, binder.is_collated, binder.calls_macro)
    routes = {ref: router.route(parameters) for ref, router in routers(analysis, conditions).items()}
    select = analysis.root
    while (inner := _only_source(select, binder)) is not None:
        select = inner
    return as_block(Query(analysis, conditions, routes), select, binder)


def _only_source(select: exp.Expr, binder: Binder) -> exp.Expr | None:
    """Return the FROM subquery of a SELECT that only filters and projects it, otherwise None."""
    parts = {name for name, value in select.args.items() if value}
    if not isinstance(select, exp.Select) or parts - {"where"} != {"expressions", "from_"}:
        return None
    source = select.args["from_"].this
    if not isinstance(source, exp.Subquery) or any(
        source.args.get(name) for name in source.args.keys() - _NAMED
    ):
        return None
    own = (node for part in (*select.expressions, select.args.get("where")) if part for node in part.walk())
    if any(isinstance(node, exp.Select) or is_aggregate(node, binder) for node in own):
        return None
    return None if function_pushdown_obstacle(select, binder) else source.this


def _merge_reason(block: Block, binder: Binder) -> str | None:
    """Return why the per-shard results need a merge, or None if they do not."""
    for part, words in _NEED_ALL_ROWS.items():
        if block.select.args.get(part) is not None:
            return f"{words} needs all rows in one place"
    grouping = grouping_of(block, binder)
    if isinstance(grouping, str):
        return grouping
    is_aggregated = grouping.is_aggregated or block.select.args.get("having") is not None
    if is_aggregated and anchor_grouped_by_shard_key(block, grouping) is None:
        return "it aggregates without grouping by the shard key"
    return None
