"""Finds whether an UPDATE or DELETE reads a column of its target, in which case SELECT policies apply to it.

Nothing is bound, so a name counts as such a column unless it certainly is not.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Set
from typing import TYPE_CHECKING, Any

from ...lazy import dataclass
from ...parser.duckdb_tree import name_in
from ...types import fold
from .uses import Name, Uses

if TYPE_CHECKING:
    from ...gateway.gateway import Gateway

_SEEING_ALL_SOURCES = ("select_list", "where_clause")


def read_targets(gateway: Gateway, uses: Uses, temporaries: Set[str]) -> Iterator[Name]:
    """Yield the targets whose columns a statement's UPDATEs and DELETEs may read."""

    def columns_of(name: Name) -> set[str]:
        is_hidden = fold(name[-1]) in temporaries or fold(name[-1]) in uses.ctes
        table = None if is_hidden else gateway.find_listed(name)
        return set() if table is None else {fold(column.name) for column in table.columns}

    # DuckDB binds a macro's body at the call site, where it could name any column.
    calls_macro = uses.changes and any(gateway.has_macro(fold(call.name[-1])) for call in uses.calls)
    for name, alias, clauses in uses.changes:
        columns = columns_of(name)
        if (
            calls_macro
            or not columns
            or _TargetReads(alias, {*columns, "rowid"}, columns_of).occur_in(clauses)
        ):
            yield name


@dataclass(frozen=True, slots=True)
class _TargetReads:
    """This searches DuckDB's syntax trees for the `columns` of the table called `alias`. All names are folded.

    `columns_of` returns the columns that another relation is certain to have.
    """

    alias: str
    columns: Set[str]
    columns_of: Callable[[Name], Set[str]]

    def occur_in(self, part: Any, shadowed: Set[str] = frozenset(), *, has_from: bool = False) -> bool:
        """Return whether a subtree may read the target.

        The tables of the enclosing subqueries have the `shadowed` columns. With `has_from`, a star means such tables.
        """
        if isinstance(part, list):
            return any(self.occur_in(item, shadowed, has_from=has_from) for item in part)
        if not isinstance(part, dict):
            return False
        if part.get("type") == "SELECT_NODE":
            inner, has_from = (
                shadowed | self._provided(part["from_table"]),
                part["from_table"]["type"] != "EMPTY",
            )
            return any(
                self.occur_in(clause, inner, has_from=has_from)
                if key in _SEEING_ALL_SOURCES
                else self.occur_in(clause, shadowed)
                for key, clause in part.items()
            )
        return self._is_read(part, shadowed, has_from=has_from) or self.occur_in(
            list(part.values()), shadowed, has_from=has_from
        )

    def _is_read(self, node: dict[str, Any], shadowed: Set[str], *, has_from: bool) -> bool:
        """Return whether a node itself may read the target."""
        match node.get("class"):
            case "COLUMN_REF":
                name = node["column_names"]
                return self._may_mean_target(name) and (len(name) > 1 or fold(name[0]) not in shadowed)
            case "STAR":
                return not has_from or self._may_mean_target((node.get("relation_name") or "",))
            case "POSITIONAL_REFERENCE":
                return True
        # `a.f()` may mean `f(a)`.
        return bool(node.get("function_name")) and self._may_mean_target(name_in(node)[:-1])

    def _may_mean_target(self, name: Name) -> bool:
        """Return whether a dotted name may be the target's row, a column of it, or a field of such a column."""
        parts = [fold(part) for part in name]
        return self.alias in parts or not self.columns.isdisjoint(parts[:1])

    def _provided(self, source: dict[str, Any]) -> Set[str]:
        """Return the columns that a FROM clause is certain to have. In a join, a name could be ambiguous."""
        is_table = source["type"] == "BASE_TABLE" and not source.get("column_name_alias")
        return self.columns_of(name_in(source)) if is_table else frozenset()
