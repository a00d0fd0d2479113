"""The tree that DuckDB's parser makes of a query (`json_serialize_sql`): names, and what each part of it sees.

Leaves to others: having the tree made, and what the names mean.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from .names import folded


def name_in(node: dict[str, Any]) -> tuple[str, ...]:
    """The parts of the name of a relation, function or type, as they are written; none for other nodes."""
    qualified = node.get("qualified_name")
    return tuple(map(str, qualified.get("path") or ())) if isinstance(qualified, dict) else ()


def parts_of(node: dict[str, Any], seen: frozenset[str]) -> Iterator[tuple[str, Any, frozenset[str]]]:
    """The parts of a node: where each stands, the part, and the common table expressions that it sees.

    seen: the folded names of those that the node itself sees.
    """
    for entry in (node.get("cte_map") or {}).get("map", []):
        # Each sees those before it.
        yield "cte_map", entry["value"], seen
        seen |= {folded(str(entry["key"]))}
    is_recursive = node.get("type") == "RECURSIVE_CTE_NODE"
    behind = seen | {folded(str(node["cte_name"]))} if is_recursive else seen
    for key, part in node.items():
        if key != "cte_map":
            # The first part of a recursive one does not see the rows that it begins with.
            yield key, part, seen if key == "left" else behind
