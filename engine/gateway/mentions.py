"""What a query mentions by name, told by DuckDB's own parser: relations, functions and types, and where they stand.

Promises: names of common table expressions are left out, for they mean nothing outside of the query. Nothing is bound.
Leaves to others: what the names mean.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from typing import Any

from ..lazy import dataclass
from ..parser.duckdb_tree import name_in, parts_of
from ..parser.names import folded
from ..storage import duck

_SERIALIZE = "SELECT system.main.json_serialize_sql(query) FROM (SELECT unnest(?::VARCHAR[]) AS query)"
_NOWHERE = 2**64 - 1
"""DuckDB's place of what it has added to a tree itself."""
_KINDS = {"BASE_TABLE": "relation", "FUNCTION": "function", "TYPE": "type"}


@dataclass(frozen=True, slots=True)
class Mention:
    """kind: `relation`, `function` or `type`. name: its parts as they are written. place: in the bytes of the text.

    is_shown: whether it is in a SELECT's list, where DuckDB may take it into the name of a column.
    """

    kind: str
    name: tuple[str, ...]
    place: int
    is_shown: bool


def mentions(connection: duck.Connection, queries: Sequence[str]) -> list[list[Mention]]:
    """What each of some queries mentions; nothing where DuckDB's parser does not tell."""
    trees = duck.rows(connection, _SERIALIZE, [queries]) if queries else []
    return [list(_inside(json.loads(tree).get("statements", []), frozenset())) for (tree,) in trees]


def _inside(
    node: Any, hidden: frozenset[str], place: int = _NOWHERE, *, is_shown: bool = False
) -> Iterator[Mention]:
    """hidden: the folded names of the common table expressions that are seen here. place: of a function in a FROM."""
    if isinstance(node, list):
        for one in node:
            yield from _inside(one, hidden, is_shown=is_shown)
    if not isinstance(node, dict):
        return
    kind = _KINDS.get(node.get("class") or str(node.get("type")))
    at = int(node.get("query_location", _NOWHERE))
    if kind is not None and not node.get("is_operator"):
        name = name_in(node)
        known = min(at, place)
        if known != _NOWHERE and not (kind == "relation" and len(name) == 1 and folded(name[0]) in hidden):
            yield Mention(kind, name, known, is_shown)
    in_from = at if node.get("type") == "TABLE_FUNCTION" else _NOWHERE
    for key, part, seen in parts_of(node, hidden):
        yield from _inside(part, seen, in_from, is_shown=is_shown or key == "select_list")
