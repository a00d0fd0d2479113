"""EXPLAIN renders a plan as a text tree or as JSON-serializable values.

Without costs, the text is deterministic. The JSON fields are documented in docs/explain.md, and are never renamed or
removed. `executor/queries/profile.py` and `monitoring/recorder.py` measure the costs, and `shell/` adds colors.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import Any

from .costs import Cost, Costs
from .plan import Fragment, Plan, PlannedExchange, TableRoute
from .tier import Tier

NodeOf = Callable[[int], str]
"""This returns the name of the node that has a database shard."""

Values = dict[str, Any]

TIERS = {
    Tier.LOCAL: "Local: the statement runs on the gateway only",
    Tier.ROUTE: "Route: the statement runs unchanged on one shard",
    Tier.SPLIT: "Split: fragments run on the shards and are merged at the gateway",
    Tier.GATHER: "Gather: the statement runs at the gateway on rows gathered from the shards",
}


def explain(
    plan: Plan,
    text: str,
    node_of: NodeOf,
    costs: Costs | None = None,
    nodes: str | None = None,
    shard_of: Callable[[int | None], str] | None = None,
) -> list[str]:
    """Render a query plan as lines of text.

    `text` is shown for plans that run the statement unchanged. `nodes` explains the choice of reading nodes, if there
    was one. `shard_of` returns a database shard's display name.
    """
    lines = [TIERS[plan.tier], f"  reason: {plan.reason}", *_total_lines(costs)]
    lines += [f"  learned: {line}" for line in _feedback_lines(plan)]
    if plan.is_bound:
        actual = "" if costs is None else f", actually {_format_count(_actual_bytes(costs), 'byte')}"
        lines.append(f"  moved: about {_format_count(plan.estimated_bytes, 'byte')}{actual}")
    lines += [f"  hint: {hint}" for hint in plan.hints]
    if nodes is not None:
        lines.append(f"  nodes: {_nodes_of(plan, node_of)} ({nodes})")
    if plan.tier is Tier.ROUTE:
        lines.append(f"  shard: {(shard_of or _database_shard)(plan.shard)}")
        lines += _table_lines(plan.routes, "  ")
        lines += _block("sql", text, "  ")
    elif plan.tier is Tier.LOCAL:
        lines += _block("sql", text, "  ")
    else:
        lines += _block("merge", plan.merge_sql(lambda fragment: fragment.name), "  ")
        if costs is not None and costs.merge is not None:
            lines.append(f"  merged: {_format_cost(costs.merge)}")
        fragments = plan.fragments()
        shown: set[str] = set()
        for number, fragment in enumerate(fragments, start=1):
            lines += _fragment_lines(fragment, number == len(fragments), "", node_of, costs, shown)
    return lines


def explain_write(
    verb: str, routes: Sequence[TableRoute], node_of: NodeOf, costs: Costs | None, changed: Mapping[int, Cost]
) -> list[str]:
    """Render a write as lines that show each table's shards. `changed` has per-shard costs, if it was run."""
    if not routes:
        return [f"{verb}: no sharded table is affected", *_total_lines(costs)]
    lines = [verb, *_total_lines(costs), *_table_lines(routes, "  ")]
    return lines + [
        f"  shard {_database_shard(shard)} on {node_of(shard)}: {_format_cost(cost)}"
        for shard, cost in sorted(changed.items())
    ]


def plan_values(
    plan: Plan, text: str, node_of: NodeOf, costs: Costs | None = None, nodes: str | None = None
) -> Values:
    """Return a query plan as a dict for JSON EXPLAIN: its strategy, reason, SQL, shards, fragments and any costs."""
    values: Values = {"tier": str(plan.tier), "reason": plan.reason, **_total_values(costs)}
    if learned := _feedback_lines(plan):
        values["learned"] = learned
    if plan.is_bound:
        values["estimated_bytes"] = plan.estimated_bytes
    if costs is not None and (plan.is_bound or _actual_bytes(costs)):
        values["bytes"] = _actual_bytes(costs)
    if plan.hints:
        values["hints"] = list(plan.hints)
    if nodes is not None:
        values["nodes"] = nodes
    if plan.tier is Tier.ROUTE:
        number = -1 if plan.shard is None else plan.shard
        values |= {"shard": _shard_value(number), "node": node_of(number)}
        values |= {"tables": [_route_values(route) for route in plan.routes], "sql": text}
    elif plan.tier is Tier.LOCAL:
        values["sql"] = text
    else:
        merge: Values = {"sql": plan.merge_sql(lambda fragment: fragment.name)}
        if costs is not None and costs.merge is not None:
            merge |= _cost_values(costs.merge)
        values["merge"] = merge
        shown: set[str] = set()
        values["fragments"] = [
            _fragment_values(fragment, node_of, costs, shown) for fragment in plan.fragments()
        ]
    return values


def write_plan_values(
    verb: str, routes: Sequence[TableRoute], node_of: NodeOf, costs: Costs | None, changed: Mapping[int, Cost]
) -> Values:
    """Return a write's plan as a dict for JSON EXPLAIN: its verb, each table's shards, and any costs per shard."""
    values: Values = {"tier": "change", "statement": verb, **_total_values(costs)}
    values["tables"] = [_route_values(route) for route in routes]
    if costs is not None:
        values["shards"] = [
            {"shard": _shard_value(shard), "node": node_of(shard), **_cost_values(cost)}
            for shard, cost in sorted(changed.items())
        ]
    return values


def _nodes_of(plan: Plan, node_of: NodeOf) -> str:
    """Describe which database shards each node reads."""
    read: dict[str, set[int]] = {}
    for fragment in plan.fragments():
        for shard in fragment.shards:
            place = fragment.place(shard)
            read.setdefault(node_of(place), set()).add(place)
    return "; ".join(
        f"{node} reads {_format_shards([place for place in sorted(places) if place >= 0])}"
        if any(place >= 0 for place in places)
        else f"{node} reads reference tables"
        for node, places in sorted(read.items())
    )


def _actual_bytes(costs: Costs) -> int:
    """Return the measured bytes that all fragments produced on all shards."""
    return sum(cost.bytes or 0 for shards in costs.fragments.values() for cost in shards.values())


def _feedback_lines(plan: Plan) -> list[str]:
    """Describe the estimates that earlier runs have corrected."""
    return [] if plan.estimate is None else plan.estimate.feedback_lines()


def _total_lines(costs: Costs | None) -> list[str]:
    """Return EXPLAIN ANALYZE's `total:` line with the rows and times, or no line without costs."""
    if costs is None:
        return []
    work = f"; {costs.work_ms():,.1f} ms of work by all threads" if costs.fragments else ""
    rows = _format_count(costs.rows, "row")
    return [
        f"  total: {rows} in {costs.execution_ms:,.1f} ms, after {costs.planning_ms:,.1f} ms of planning{work}"
    ]


def _table_lines(routes: Sequence[TableRoute], indent: str) -> list[str]:
    """Return one EXPLAIN line per table that shows which shards are read and why."""
    return [f"{indent}{route.name}: {_format_route(route)} ({route.reason})" for route in routes]


def _fragment_lines(
    fragment: Fragment, last: bool, indent: str, node_of: NodeOf, costs: Costs | None, shown: set[str]
) -> list[str]:
    """Render a fragment as a branch of the EXPLAIN tree: its shards, SQL, tables, costs and input exchanges."""
    branch, stem = ("└─ ", "   ") if last else ("├─ ", "│  ")
    lines = [f"{indent}{branch}{fragment.name}: on {_format_shards(fragment.shards)} ({fragment.reason})"]
    inner = f"{indent}{stem}  "
    lines += _block("sql", fragment.sql(lambda table: table.name), inner)
    lines += _table_lines(fragment.routes, inner)
    if fragment.rows is not None and fragment.bytes is not None:
        lines.append(
            f"{inner}estimated: {_format_count(fragment.rows, 'row')}, {_format_count(fragment.bytes, 'byte')}"
        )
    lines += _shard_lines(fragment, inner, node_of, costs)
    exchanges = fragment.moves()
    for number, exchange in enumerate(exchanges, start=1):
        lines += _exchange_lines(exchange, number == len(exchanges), inner, node_of, costs, shown)
    return lines


def _exchange_lines(
    exchange: PlannedExchange, last: bool, indent: str, node_of: NodeOf, costs: Costs | None, shown: set[str]
) -> list[str]:
    """Return EXPLAIN's lines for a shuffle or broadcast and its source, or "see above" if it was already `shown`."""
    branch, stem = ("└─ ", "   ") if last else ("├─ ", "│  ")
    if exchange.name in shown:
        return [f"{indent}{branch}{exchange.name}: see above"]
    shown.add(exchange.name)
    lines = [f"{indent}{branch}{exchange.describe()}"]
    inner = f"{indent}{stem}  "
    lines += _block("sql", exchange.source.sql(lambda table: table.name), inner)
    lines += _table_lines(exchange.source.routes, inner)
    lines += _shard_lines(exchange.source, inner, node_of, costs)
    deeper = exchange.source.moves()
    for number, other in enumerate(deeper, start=1):
        lines += _exchange_lines(other, number == len(deeper), inner, node_of, costs, shown)
    return lines


def _shard_lines(fragment: Fragment, indent: str, node_of: NodeOf, costs: Costs | None) -> list[str]:
    """Render a fragment's cost on each of its shards."""
    if costs is None or fragment.name not in costs.fragments:
        return []
    first, *others = costs.together.get(fragment.name, (fragment.name,))
    if first != fragment.name:
        return [f"{indent}counted with {first}: they read the same tables"]
    lines = [f"{indent}with {', '.join(others)}, which read the same tables:"] if others else []
    for shard in fragment.shards:
        cost = costs.fragments[fragment.name].get(shard)
        done = "not read" if cost is None else _format_cost(cost)
        lines.append(f"{indent}shard {shard} on {node_of(fragment.place(shard))}: {done}")
    return lines


def _fragment_values(fragment: Fragment, node_of: NodeOf, costs: Costs | None, shown: set[str]) -> Values:
    """Describe a fragment for JSON EXPLAIN: its SQL, tables, estimates, costs per shard and input exchanges."""
    values: Values = {
        "name": fragment.name,
        "reason": fragment.reason,
        "sql": fragment.sql(lambda table: table.name),
        "tables": [_route_values(route) for route in fragment.routes],
    }
    if fragment.rows is not None:
        values |= {"estimated_rows": fragment.rows, "estimated_bytes": fragment.bytes}
    counted = {} if costs is None else costs.fragments.get(fragment.name, {})
    values["shards"] = [
        {
            "shard": shard,
            "node": node_of(fragment.place(shard)),
            **(_cost_values(counted[shard]) if shard in counted else {}),
        }
        for shard in fragment.shards
    ]
    together = () if costs is None else costs.together.get(fragment.name, ())
    if together:
        values["counted_with"] = [name for name in together if name != fragment.name]
    if fragment.moves():
        values["moves"] = [_exchange_values(exchange, node_of, costs, shown) for exchange in fragment.moves()]
    return values


def _exchange_values(
    exchange: PlannedExchange, node_of: NodeOf, costs: Costs | None, shown: set[str]
) -> Values:
    """Describe a shuffle or broadcast for JSON EXPLAIN: its destinations, estimates and source fragment."""
    source = exchange.source
    if exchange.name in shown:  # List its inputs only once.
        source = replace(source, pieces=(source.sql(lambda table: table.name),))
    shown.add(exchange.name)
    return {
        "name": exchange.name,
        "kind": str(exchange.kind),
        "reason": exchange.reason,
        "to_shards": list(exchange.destinations),
        "estimated_rows": exchange.rows,
        "estimated_bytes": exchange.bytes,
        "source": _fragment_values(source, node_of, costs, shown),
    }


def _route_values(route: TableRoute) -> Values:
    """Describe for JSON EXPLAIN which of a table's shards are read and why."""
    table = route.table
    return {
        "name": route.name,
        "table": f"{table.schema}.{table.name}",
        "shards": list(route.shards),
        "of": table.strategy.shard_count,
        "reference": table.is_reference,
        "reason": route.reason,
    }


def _total_values(costs: Costs | None) -> Values:
    """Return a statement's row count, planning time and execution time for JSON EXPLAIN, or {} without costs."""
    if costs is None:
        return {}
    return {
        "rows": costs.rows,
        "planning_ms": round(costs.planning_ms, 3),
        "execution_ms": round(costs.execution_ms, 3),
    }


def _cost_values(cost: Cost) -> Values:
    """Return a cost's rows, bytes, scanned rows and work time for JSON EXPLAIN, omitting unmeasured ones."""
    values: Values = {"rows": cost.rows, "bytes": cost.bytes, "rows_scanned": cost.scanned}
    return {name: value for name, value in values.items() if value is not None} | {
        "work_ms": round(cost.work_ms, 3)
    }


def _format_cost(cost: Cost) -> str:
    """Format a cost for EXPLAIN ANALYZE, as in `3 rows, 24 bytes, 90 rows scanned, 1.5 ms of work`."""
    parts = [_format_count(cost.rows, "row")]
    if cost.bytes is not None:
        parts.append(_format_count(cost.bytes, "byte"))
    if cost.scanned is not None:
        parts.append(f"{_format_count(cost.scanned, 'row')} scanned")
    return f"{', '.join(parts)}, {cost.work_ms:,.1f} ms of work"


def _format_count(number: int, noun: str) -> str:
    """Format a number with a singular or plural noun, as in `1 row` or `1,000 rows`."""
    return f"{number:,} {noun}" if number == 1 else f"{number:,} {noun}s"


def _format_route(route: TableRoute) -> str:
    """Describe the shards that a table's route selects, as in `all 4 shards` or `shards 0, 2 of 4`."""
    if route.table.is_reference:
        return "reference"
    count = route.table.strategy.shard_count
    if len(route.shards) == count:
        return f"all {count} shards"
    return f"{_format_shards(route.shards)} of {count}" if route.shards else f"none of {count} shards"


def _format_shards(shards: Sequence[int]) -> str:
    """Format shard numbers as `shard 1` or `shards 1, 2`."""
    listed = ", ".join(str(shard) for shard in shards)
    return f"shard {listed}" if len(shards) == 1 else f"shards {listed}"


def _database_shard(number: int | None) -> str:
    """Return a database shard's number as text, or `reference` for the reference shard."""
    return "reference" if number is None or number < 0 else str(number)


def _shard_value(number: int) -> int | str:
    """Return a database shard's JSON value: its number, or `reference` for the reference shard."""
    return number if number >= 0 else "reference"


def _block(label: str, text: str, indent: str) -> list[str]:
    """Render a multi-line text aligned after a label."""
    first, *rest = text.strip().splitlines() or [""]
    return [f"{indent}{label}: {first}", *(f"{indent}{' ' * (len(label) + 2)}{line}" for line in rest)]
