"""A column search determines whether a parsed statement may read certain columns of a table.

Nothing is bound, so it errs toward yes: wherever the table is in scope, a bare name that one of these columns has
counts as that column.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Set
from typing import Any

from ...parser.duckdb_tree import name_in
from ...types import fold

_Node = dict[str, Any]
_SOURCES = ("from_table", "table", "table_ref", "using_clauses")


class ColumnSearch:
    """A `ColumnSearch` looks for hidden columns in DuckDB's syntax trees. All names are lowercase.

    `table` is the table's unqualified name. `macro_trees` returns the bodies of a macro, which may use its caller's
    columns.
    """

    def __init__(
        self, table: str, hidden: Set[str], visible: Set[str], macro_trees: Callable[[str], Iterable[Any]]
    ) -> None:
        self._table = table
        self._hidden = hidden
        self._visible = visible
        self._macro_trees = macro_trees
        self._macros: set[tuple[str, frozenset[str], bool]] = set()

    def reads_hidden_column(
        self, part: Any, aliases: frozenset[str] = frozenset(), *, is_direct: bool = False
    ) -> bool:
        """Return whether a syntax subtree may read a column on which the role has no SELECT privilege.

        `aliases` are the table's names in scope. `is_direct` means that the table is in the innermost FROM, so that `*`
        includes it.
        """
        if isinstance(part, list):
            return any(self.reads_hidden_column(item, aliases, is_direct=is_direct) for item in part)
        if not isinstance(part, dict):
            return False
        if str(part.get("type")).endswith("_NODE"):
            return self._in_query(part, aliases, is_direct=is_direct)
        if part.get("type") == "ORDER_MODIFIER" and _is_by_all(part):
            return False
        if aliases and self._reads(part, aliases, is_direct=is_direct):
            return True
        return self.reads_hidden_column(list(part.values()), aliases, is_direct=is_direct)

    def _in_query(self, node: _Node, outer: frozenset[str], *, is_direct: bool) -> bool:
        """Return whether a query node may read a hidden column, with its own aliases of the table in scope."""
        sources = [node, *_relations([node.get(key) for key in _SOURCES])]
        own = {fold(source.get("alias") or self._table) for source in sources if self._is_table(source)}
        is_direct = bool(own) or (is_direct and (node.get("from_table") or {}).get("type") == "EMPTY")
        return any(
            self.reads_hidden_column(part, outer)
            if key in ("select_statement", "cte_map")
            else self.reads_hidden_column(part, outer | own, is_direct=is_direct)
            for key, part in node.items()
        )

    def _is_table(self, node: _Node) -> bool:
        """Return whether a node names the searched table, in whatever schema."""
        return [fold(part) for part in name_in(node)[-1:]] == [self._table]

    def _reads(self, node: _Node, aliases: frozenset[str], *, is_direct: bool) -> bool:
        """Return whether a node itself, such as a column, star, join or macro call, may read a hidden column."""
        match node.get("class") or node.get("type"):
            case "COLUMN_REF":
                return self._is_hidden(node["column_names"], aliases)
            case "STAR":
                relation = fold(node.get("relation_name") or "")
                excluded = {"rowid", *map(fold, node.get("exclude_list") or ())}
                covers = relation in aliases if relation else is_direct
                return relation in self._hidden or (covers and not self._hidden <= excluded)
            case "POSITIONAL_REFERENCE":
                return True
            case "PIVOT":
                return is_direct
            case "BASE_TABLE":
                return self._is_table(node) and bool(node.get("column_name_alias"))
        if node.get("function_name"):
            *receiver, function = name_in(node) or (node["function_name"],)  # `a.f()` may mean `f(a)`.
            call = fold(function), aliases, is_direct
            is_new, self._macros = call not in self._macros, self._macros | {call}
            bodies = list(self._macro_trees(call[0])) if is_new else []
            return self._is_hidden(receiver, aliases) or self.reads_hidden_column(
                bodies, aliases, is_direct=is_direct
            )
        listed = (*(node.get("using_columns") or ()), *(node.get("indexed_columns") or ()))
        return is_direct and (
            node.get("ref_type") == "NATURAL" or not self._hidden.isdisjoint(map(fold, listed))
        )

    def _is_hidden(self, name: Iterable[str], aliases: frozenset[str]) -> bool:
        """Return whether a dotted name may mean a hidden column, a field of one, or the whole row."""
        parts = [fold(part) for part in name]
        if not parts or (len(parts) == 1 and parts[0] in self._visible):
            return False
        return parts[0] in self._hidden or any(
            part in aliases and (following is None or following in self._hidden)
            for part, following in zip(parts, [*parts[1:], None], strict=True)
        )


def _relations(part: Any) -> Iterator[_Node]:
    """Yield the named relations of a FROM, outside its subqueries."""
    if isinstance(part, list):
        for item in part:
            yield from _relations(item)
    elif isinstance(part, dict) and not str(part.get("type")).endswith("_NODE"):
        yield from [part] if part.get("type") == "BASE_TABLE" else _relations(list(part.values()))


def _is_by_all(modifier: _Node) -> bool:
    """Return whether a modifier is ORDER BY ALL, which DuckDB parses as a star without a source location."""
    keys = [order["expression"] for order in modifier.get("orders") or ()]
    return len(keys) == 1 and keys[0].get("class") == "STAR" and keys[0].get("query_location_length") == 0
