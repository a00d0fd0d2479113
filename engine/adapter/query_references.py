"""DuckDB's parser finds the relations, functions and types that a query names, with their positions.

Names of common table expressions are omitted, since they mean nothing outside the query. Nothing is bound or resolved.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from typing import Any

from ..lazy import dataclass
from ..parser.duckdb_tree import name_in, scoped_children
from ..types import fold
from . import duck

_SERIALIZE = "SELECT system.main.json_serialize_sql(query) FROM (SELECT unnest(?::VARCHAR[]) AS query)"
_NO_POSITION = 2**64 - 1
"""DuckDB gives this position to nodes that it has generated itself."""
_KINDS = {"BASE_TABLE": "relation", "FUNCTION": "function", "TYPE": "type"}


@dataclass(frozen=True, slots=True)
class Mention:
    """A `Mention` is a reference whose `kind` is `relation`, `function` or `type`.

    `name` has its parts as written, and `place` is its byte offset in the text. `is_shown` means that it is in a select
    list, where DuckDB may include it in a column name.
    """

    kind: str
    name: tuple[str, ...]
    place: int
    is_shown: bool


def mentions(connection: duck.Connection, queries: Sequence[str]) -> list[list[Mention]]:
    """Return the relations, functions and types that each query names, or none if DuckDB cannot serialize it."""
    trees = duck.rows(connection, _SERIALIZE, [queries]) if queries else []
    return [list(_mentions_in(json.loads(tree).get("statements", []), frozenset())) for (tree,) in trees]


def _mentions_in(
    node: Any, ctes: frozenset[str], place: int = _NO_POSITION, *, is_shown: bool = False
) -> Iterator[Mention]:
    """Yield the relations, functions and types that a syntax subtree names, with their offsets.

    `ctes` has the folded names of the CTEs in scope. `place` is the offset of the enclosing table function.
    """
    if isinstance(node, list):
        for child in node:
            yield from _mentions_in(child, ctes, is_shown=is_shown)
    if not isinstance(node, dict):
        return
    kind = _KINDS.get(node.get("class") or str(node.get("type")))
    at = int(node.get("query_location", _NO_POSITION))
    if kind is not None and not node.get("is_operator"):
        name = name_in(node)
        known = min(at, place)
        if known != _NO_POSITION and not (kind == "relation" and len(name) == 1 and fold(name[0]) in ctes):
            yield Mention(kind, name, known, is_shown)
    in_from = at if node.get("type") == "TABLE_FUNCTION" else _NO_POSITION
    for key, part, seen in scoped_children(node, ctes):
        yield from _mentions_in(part, seen, in_from, is_shown=is_shown or key == "select_list")
