"""All advice for a cluster state is collected in order of priority.

The advice is a pure function of the state, and must be recomputed after any of it is followed. The rules are in
`replicas.py`, `shares.py`, `shards.py` and `forecasts.py`. `schedule.py` decides when to follow them.
"""

from __future__ import annotations

from dataclasses import replace

from .advice import Advice
from .forecasts import forecasts
from .replicas import advise_leaving_nodes, advise_replica_balance, advise_zone_diversity, can_be_replaced
from .shards import advise_shards
from .shares import advise_spare_groups, advise_table_expansion, spare_groups
from .state import Group, State


def advise(state: State) -> list[Advice]:
    """Return all rebalancing advice for a cluster, in order of priority.

    Replicas come first: rows depend on which groups stay, and an empty group moves fast.
    """
    emptied = {name for name, twin in spare_groups(state).items() if twin is None}
    return [
        *advise_leaving_nodes(state, emptied),
        *advise_zone_diversity(state),
        *advise_replica_balance(state),
        *advise_spare_groups(state),
        *advise_table_expansion(state),
        *advise_shards(state),
        *forecasts(state),
    ]


def drain_would_move(state: State, node: str, group: Group) -> bool:
    """Return whether the advice would move a group off a node if that node were drained."""
    nodes = tuple(
        replace(member, is_drained=True) if member.name == node else member for member in state.nodes
    )
    state = replace(state, nodes=nodes)
    return group.name in spare_groups(state) or can_be_replaced(state, group)
