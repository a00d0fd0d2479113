"""Which nodes form a group where nobody says so.

Promises: a group has nodes in as many zones as it can, also where a zone with few nodes then has more to keep than the
others. A node whose zone is not known counts as one that stands apart. No two new groups have the same first node,
which is the first primary.
Leaves to others: when groups are formed, and noting them (`groups.py`).
"""

from __future__ import annotations

import itertools
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from functools import partial


def new_groups(
    alone: Sequence[str], zones: Mapping[str, str], groups: Iterable[Sequence[str]], replicas: int
) -> list[tuple[str, ...]]:
    """The nodes of groups by which each of those that are `alone` is in one.

    zones: of all nodes that may be taken, by node; empty if not known. groups: the nodes of those that there are.
    replicas: how many nodes each has.
    """
    known = Counter(zone for zone in zones.values() if zone)
    is_any_as_good = max(known.values(), default=0) <= 1 or len(set(zones.values())) == 1
    if is_any_as_good and len(alone) >= replicas:
        return _evenly_shared(alone, replicas)
    uses = Counter(node for nodes in groups for node in nodes)
    formed: list[tuple[str, ...]] = []
    for first in alone:
        if not uses[first]:
            formed.append(_group_of(first, alone, zones, uses, replicas))
            uses.update(formed[-1])
    return formed


def laid_out(
    replicas: Mapping[str, int], now: Mapping[str, Sequence[str]], zones: Mapping[str, str]
) -> dict[str, tuple[str, ...]]:
    """The nodes of groups that are to share the nodes of `zones` evenly, each with so many replicas if it can.

    now: where they are. Of nodes that are equally good, a group keeps those.
    """
    uses = Counter[str]()

    def rank(node: str, nodes: Sequence[str], group: str) -> tuple[int, int, bool]:
        return _neighbours(node, nodes, zones), uses[node], node not in now[group]

    layout: dict[str, tuple[str, ...]] = {}
    for group, count in replicas.items():
        nodes: tuple[str, ...] = ()
        while len(nodes) < min(count, len(zones)):
            nodes += (
                min((one for one in zones if one not in nodes), key=partial(rank, nodes=nodes, group=group)),
            )
        layout[group] = nodes
        uses.update(nodes)
    return layout


def _neighbours(node: str, nodes: Sequence[str], zones: Mapping[str, str]) -> int:
    """How many of some nodes are in the zone of another."""
    return sum(zones[other] == zones[node] for other in nodes) if zones[node] else 0


def _evenly_shared(nodes: Sequence[str], replicas: int) -> list[tuple[str, ...]]:
    """Groups that put each node in one if the numbers allow it, and else in two at most.

    Equal shares would take a group for each node, and as many processes on every node as there are replicas.
    """
    count = len(nodes) // replicas if len(nodes) % replicas == 0 else 2 * len(nodes) // replicas
    ring = itertools.cycle(nodes)
    return [tuple(itertools.islice(ring, replicas)) for _ in range(count)]


def _group_of(
    first: str, alone: Sequence[str], zones: Mapping[str, str], uses: Counter[str], replicas: int
) -> tuple[str, ...]:
    """A node with others: of the zones that have fewest in the group, those that are in fewest groups."""
    nodes = [first]

    def rank(node: str) -> tuple[int, int, bool]:
        return _neighbours(node, nodes, zones), uses[node], node not in alone

    while len(nodes) < replicas:
        nodes.append(min((node for node in zones if node not in nodes), key=rank))
    return tuple(nodes)
