"""Gets the row schemas of fragments from DuckDB, and caches them.

The cache is bounded, and is cleared when the catalog or any setting changes. A bound plan is made for one set of
parameter values, so those whose fragments have the same row types share an entry.
"""

from __future__ import annotations

from collections.abc import Hashable
from typing import TYPE_CHECKING

from ...adapter import duck
from ...cache import BoundedCache
from ...gateway.connections.transport import decoding_list, encoding_list, is_transferable, select_lists
from ...gateway.shards.aggregate_states import has_states
from ...lazy import dataclass
from ...parser.parameters import parameters_in
from ...types import Column, Parameters

if TYPE_CHECKING:
    import pyarrow as pa

    from ...planner.plan import Fragment, Plan

_PLANS = 64


@dataclass(frozen=True, slots=True)
class FragmentSchema:
    """This describes the rows of a fragment.

    `schema` is their Arrow schema as they leave the shard, or None if Arrow cannot carry them. `leaving` and `arrived`
    are the select lists of the sender and the receiver (`gateway/connections/transport.py`).
    """

    columns: tuple[Column, ...]
    schema: pa.Schema | None
    leaving: str
    arrived: str


FragmentSchemas = dict[str, FragmentSchema]
"""This maps the names of one plan's fragments to their schemas."""


def describe_fragment(
    fragment: Fragment, connection: duck.Connection, text: str, parameters: Parameters, *, is_remote: bool
) -> FragmentSchema:
    """Return a plan fragment's columns, Arrow schema, and select lists for sending and receiving its rows.

    `text`, a query with the same columns, is bound but not run. `is_remote` means that the rows must cross the network,
    so it is worth asking DuckDB for the types of their aggregate states. Raises errors.Error.
    """
    used = parameters_in(text, parameters)
    columns = tuple(
        Column(str(row[0]), str(row[1])) for row in duck.rows(connection, f"DESCRIBE {text}", used)
    )
    states, others = dict(fragment.states), [column for column in columns if not has_states([column])]
    if is_transferable(columns, states):
        lists = encoding_list(columns), decoding_list(columns, states)
    elif is_remote and is_transferable(others, {}):
        lists = select_lists(connection, text, columns, used)
    else:
        return FragmentSchema(columns, None, encoding_list(columns), decoding_list(columns, states))
    return FragmentSchema(
        columns, duck.arrow_schema(connection, f"SELECT {lists[0]} FROM ({text})", used), *lists
    )


class FragmentSchemaCache:
    """This class caches the fragment schemas of the plans that one session has run."""

    def __init__(self) -> None:
        self._versions = (-1, -1)
        self._known: BoundedCache[Hashable, tuple[Plan, FragmentSchemas]] = BoundedCache(_PLANS)
        """Each entry references its plan, so that a key which is the plan's `id` cannot be reused."""

    def of(self, plan: Plan, catalog_version: int, settings_version: int) -> FragmentSchemas:
        """Return the cached fragment schemas of a plan, to which the caller may add more."""
        if (versions := (catalog_version, settings_version)) != self._versions:
            self._versions, self._known = versions, BoundedCache(_PLANS)
        types = tuple((each.name, each.row_type, tuple(each.states)) for each in plan.all_fragments())
        key = types if all(row_type for _, row_type, _ in types) else id(plan)
        if key not in self._known:
            self._known[key] = plan, {}
        return self._known[key][1]
