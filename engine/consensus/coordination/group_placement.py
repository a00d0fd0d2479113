"""The nodes of a replication group are chosen automatically when the user does not specify them.

A group spans as many zones as possible, even if the nodes of a small zone then store more than the rest. A node with an
unknown zone counts as a zone of its own. No two new groups have the same first node, which is the initial primary.
`groups.py` decides when groups are formed, and records them.
"""

from __future__ import annotations

import itertools
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from functools import partial


def new_groups(
    unassigned: Sequence[str], zones: Mapping[str, str], groups: Iterable[Sequence[str]], replicas: int
) -> list[tuple[str, ...]]:
    """Return the nodes of new replication groups, chosen so that every node in `unassigned` belongs to one.

    `unassigned` lists the nodes without a group. `zones` maps each eligible node to its zone, which is empty if
    unknown. `groups` lists the nodes of the existing groups. Each new group has `replicas` nodes.
    """
    known = Counter(zone for zone in zones.values() if zone)
    ignores_zones = max(known.values(), default=0) <= 1 or len(set(zones.values())) == 1
    if ignores_zones and len(unassigned) >= replicas:
        return _round_robin_groups(unassigned, replicas)
    uses = Counter(node for nodes in groups for node in nodes)
    formed: list[tuple[str, ...]] = []
    for first in unassigned:
        if not uses[first]:
            formed.append(_group_of(first, unassigned, zones, uses, replicas))
            uses.update(formed[-1])
    return formed


def balanced_layout(
    replicas: Mapping[str, int], current: Mapping[str, Sequence[str]], zones: Mapping[str, str]
) -> dict[str, tuple[str, ...]]:
    """Spread groups evenly over the nodes in `zones`, and return the nodes of each group.

    Each group gets its number of `replicas` if possible. Among equally good nodes, it keeps those that it has in
    `current`.
    """
    uses = Counter[str]()

    def rank(node: str, nodes: Sequence[str], group: str) -> tuple[int, int, bool]:
        return _same_zone_count(node, nodes, zones), uses[node], node not in current[group]

    layout: dict[str, tuple[str, ...]] = {}
    for group, count in replicas.items():
        nodes: tuple[str, ...] = ()
        while len(nodes) < min(count, len(zones)):
            nodes += (
                min(
                    (node for node in zones if node not in nodes), key=partial(rank, nodes=nodes, group=group)
                ),
            )
        layout[group] = nodes
        uses.update(nodes)
    return layout


def _same_zone_count(node: str, nodes: Sequence[str], zones: Mapping[str, str]) -> int:
    """Return how many of `nodes` are in the same zone as `node`."""
    return sum(zones[other] == zones[node] for other in nodes) if zones[node] else 0


def _round_robin_groups(nodes: Sequence[str], replicas: int) -> list[tuple[str, ...]]:
    """Assign nodes round robin to replication groups: each to one if that divides evenly, else to at most two.

    Exactly equal shares would need one group per node, and as many processes on every node as there are replicas.
    """
    count = len(nodes) // replicas if len(nodes) % replicas == 0 else 2 * len(nodes) // replicas
    ring = itertools.cycle(nodes)
    return [tuple(itertools.islice(ring, replicas)) for _ in range(count)]


def _group_of(
    first: str, unassigned: Sequence[str], zones: Mapping[str, str], uses: Counter[str], replicas: int
) -> tuple[str, ...]:
    """Choose a replication group's nodes, starting with `first`: prefer new zones, then the least used nodes."""
    nodes = [first]

    def rank(node: str) -> tuple[int, int, bool]:
        return _same_zone_count(node, nodes, zones), uses[node], node not in unassigned

    while len(nodes) < replicas:
        nodes.append(min((node for node in zones if node not in nodes), key=rank))
    return tuple(nodes)
