"""All advice for a state, in the order in which it had best be followed.

Promises: a function of the state alone. Each piece is for the state as it is: after one was followed, ask anew.
Leaves to others: the rules themselves (`replicas.py`, `shares.py`, `shards.py`, `forecasts.py`), which piece is
followed when (`schedule.py`).
"""

from __future__ import annotations

from dataclasses import replace

from .advice import Advice
from .forecasts import forecasts
from .replicas import can_be_replaced, for_evenness, for_leaving_nodes, for_zones
from .shards import for_shards
from .shares import for_shares, for_spare_groups, spare_groups
from .state import Group, State


def advise(state: State) -> list[Advice]:
    """Replicas come before rows: where rows belong depends on which groups stay, and an empty group moves fast."""
    emptied = {name for name, twin in spare_groups(state).items() if twin is None}
    return [
        *for_leaving_nodes(state, emptied),
        *for_zones(state),
        *for_evenness(state),
        *for_spare_groups(state),
        *for_shares(state),
        *for_shards(state),
        *forecasts(state),
    ]


def frees(state: State, node: str, group: Group) -> bool:
    """Whether following the advice takes a group from a node once that is drained."""
    nodes = tuple(replace(one, is_drained=True) if one.name == node else one for one in state.nodes)
    state = replace(state, nodes=nodes)
    return group.name in spare_groups(state) or can_be_replaced(state, group)
