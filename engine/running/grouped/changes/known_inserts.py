"""INSERTs of VALUES whose text, but for its values, was seen before: their keys tell the group, and nothing is parsed.

Promises: bounded; what is told holds for one catalog version only.
Leaves to others: which of them a group can run by itself (`inserting.py`).
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

from sqlglot import exp

from ....catalog.grouped import groups_for, planned_over
from ....planner.analysis import analyse
from ....sharding import SpreadStrategy
from ....sql.fingerprint import lately, number_parameters, with_literals
from ....sql.insert import parse_insert
from ...changing.insert import keys_of_values
from ...changing.shapes import CAPACITY, markers_of, with_slots

if TYPE_CHECKING:
    from ....catalog.model import Catalog, GroupedTable
    from ....gateway.gateway import Gateway
    from ....types import Parameters
    from ...changing.columns import Described
    from ...changing.pinned import PinnedRows
    from ...context import Context

Known = tuple["GroupedTable", "PinnedRows", "list[str]"]
"""The table, the keys of the rows, and the groups whose numbers these have."""


class KnownInserts:
    """Those of a database. Safe for threads."""

    def __init__(self, gateway: Gateway) -> None:
        self._gateway = gateway
        self._shapes: dict[str, tuple[int, Known | None]] = {}
        """By shape, for which version of the catalog it holds."""

    def find(self, context: Context, text: str, parameters: Parameters) -> tuple[GroupedTable, str] | None:
        """The table, and the group that takes all the rows; None if that is not known."""
        found = self._find(context, text)
        if found is None or isinstance(parameters, Mapping):
            return None
        (table, pinned, groups), literals = found
        places = pinned.shards(parameters, literals)
        return (table, groups[next(iter(places))]) if places is not None and len(places) == 1 else None

    def has(self, context: Context, text: str) -> bool:
        """Whether a text is such an INSERT, wherever its rows go."""
        return self._find(context, text) is not None

    def learn(self, text: str, table: GroupedTable, described: Described) -> None:
        """Remember an INSERT that a group is about to run by itself."""
        found, catalog = lately(text), self._gateway.catalog
        if found is None or self._shapes.get(found[0], (-1, None))[0] == catalog.version:
            return
        if not catalog.has_grouped([table]):
            return  # It has moved since the statement has found it.
        if len(self._shapes) >= CAPACITY:
            self._shapes.clear()
        self._shapes[found[0]] = catalog.version, _known(catalog, *found, table, described)

    def _find(self, context: Context, text: str) -> tuple[Known, Sequence[str]] | None:
        if not self._shapes or context.has_own_macros or context.temporaries:
            return None
        found = lately(text)
        version, known = (-1, None) if found is None else self._shapes.get(found[0], (-1, None))
        if found is None or known is None or version != self._gateway.catalog.version:
            return None
        return known, found[1]


def _known(
    catalog: Catalog, shape: str, literals: Sequence[str], table: GroupedTable, described: Described
) -> Known | None:
    markers = markers_of(shape, literals)
    if markers is None or isinstance(table.table.strategy, SpreadStrategy):
        return None
    marked = number_parameters(with_literals(shape, markers))
    groups = groups_for([table])
    parts, analysis = parse_insert(marked), analyse(marked, planned_over(catalog, groups))
    values = None if analysis is None else analysis.root.args.get("expression")
    if parts is None or analysis is None or not isinstance(values, exp.Values):
        return None
    names = parts.columns or tuple(one.column.name for one in described.insertable)
    pinned = keys_of_values(analysis.refs[0].table, names, values)
    pinned = None if pinned is None else with_slots(pinned, markers)
    return None if pinned is None else (table, pinned, groups)
