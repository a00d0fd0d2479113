"""This module collects all advice for a cluster state, in order of priority.

The advice is a pure function of the state, and must be recomputed after any of it is followed. The rules are in
`replicas.py`, `shares.py`, `shards.py` and `forecasts.py`. `schedule.py` decides when to follow them.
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
    """Return all rebalancing advice for a cluster, in order of priority.

    Replicas come first: rows depend on which groups stay, and an empty group moves fast.
    """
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
    """Return whether the advice would move a group off a node if that node were drained."""
    nodes = tuple(replace(one, is_drained=True) if one.name == node else one for one in state.nodes)
    state = replace(state, nodes=nodes)
    return group.name in spare_groups(state) or can_be_replaced(state, group)
