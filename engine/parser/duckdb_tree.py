"""Names and CTE scopes are read from DuckDB's parse tree (`json_serialize_sql`).

The caller obtains the tree and resolves the names.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from ..types import fold


def name_in(node: dict[str, Any]) -> tuple[str, ...]:
    """Return the name parts of a relation, function or type as written, or nothing for other nodes."""
    qualified = node.get("qualified_name")
    return tuple(map(str, qualified.get("path") or ())) if isinstance(qualified, dict) else ()


def scoped_children(
    node: dict[str, Any], visible_ctes: frozenset[str]
) -> Iterator[tuple[str, Any, frozenset[str]]]:
    """Yield (key, child, visible CTE names) for each child of a node in DuckDB's parse tree.

    `visible_ctes` has the folded names of the CTEs visible to the node itself.
    """
    for entry in (node.get("cte_map") or {}).get("map", []):
        # Each CTE sees the preceding ones.
        yield "cte_map", entry["value"], visible_ctes
        visible_ctes |= {fold(str(entry["key"]))}
    is_recursive = node.get("type") == "RECURSIVE_CTE_NODE"
    recursive_scope = visible_ctes | {fold(str(node["cte_name"]))} if is_recursive else visible_ctes
    for key, part in node.items():
        if key != "cte_map":
            # The anchor of a recursive CTE cannot refer to that CTE.
            yield key, part, visible_ctes if key == "left" else recursive_scope
