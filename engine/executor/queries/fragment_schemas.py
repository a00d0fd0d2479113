"""What the rows of fragments look like: DuckDB is asked, or has been for this session and this plan.

Promises: bounded. What is remembered goes with its plan, which holds for one catalog and the same types of parameters,
and with any change of a setting.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from ...cache import BoundedCache
from ...gateway.connections.transport import arrived, can_be_carried, leaving, select_lists
from ...gateway.shards.aggregate_states import has_states
from ...lazy import dataclass
from ...parser.parameters import parameters_in
from ...storage import duck
from ...types import Column, Parameters

if TYPE_CHECKING:
    import pyarrow as pa

    from ...planner.plan import Fragment, Plan

_PLANS = 64


@dataclass(frozen=True, slots=True)
class Form:
    """That of a fragment. schema: of its rows as they leave their shard; None if Arrow cannot carry them.

    leaving, arrived: the select lists at both ends (`gateway/connections/transport.py`).
    """

    columns: tuple[Column, ...]
    schema: pa.Schema | None
    leaving: str
    arrived: str


Forms = dict[str, Form]
"""Those of one plan, by the names of its fragments."""


def form_of(
    fragment: Fragment, connection: duck.Connection, text: str, parameters: Parameters, *, is_remote: bool
) -> Form:
    """That of a fragment, by a text with its columns. Nothing is run. Raises errors.Error.

    is_remote: whether its rows have to travel, so that it is worth asking DuckDB for the types of their states.
    """
    used = parameters_in(text, parameters)
    columns = tuple(
        Column(str(row[0]), str(row[1])) for row in duck.rows(connection, f"DESCRIBE {text}", used)
    )
    states, others = dict(fragment.states), [one for one in columns if not has_states([one])]
    if can_be_carried(columns, states):
        lists = leaving(columns), arrived(columns, states)
    elif is_remote and can_be_carried(others, {}):
        lists = select_lists(connection, text, columns, used)
    else:
        return Form(columns, None, leaving(columns), arrived(columns, states))
    return Form(columns, duck.arrow_schema(connection, f"SELECT {lists[0]} FROM ({text})", used), *lists)


class KnownForms:
    """Those of the plans that one session has run."""

    def __init__(self) -> None:
        self._settings_version = -1
        self._known: BoundedCache[int, tuple[Plan, Forms]] = BoundedCache(_PLANS)
        """By the identity of the plan, which is kept so that no other gets it."""

    def of(self, plan: Plan, settings_version: int) -> Forms:
        """Those that are known of a plan; who finds out more adds them."""
        if settings_version != self._settings_version:
            self._settings_version, self._known = settings_version, BoundedCache(_PLANS)
        return self._known.setdefault(id(plan), (plan, {}))[1]
