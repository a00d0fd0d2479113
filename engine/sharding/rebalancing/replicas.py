"""This module advises on replica placement: off leaving nodes, across zones, and evenly over nodes.

Following the advice terminates. Except for leaving nodes, no move reduces a group's zones. A move for zones adds one,
and a move for evenness goes to a node that hosts at least two groups fewer. A group whose nodes an operator chose moves
automatically only off leaving nodes.

`shares.py` retires groups, and `consensus/coordination/group_placement.py` forms new ones.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Sequence

from .advice import Advice, Kind, Move, counted
from .state import Group, Node, State


def for_leaving_nodes(state: State, emptied: Collection[str]) -> Iterator[Advice]:
    """Advise replacing drained or removed nodes, except in the groups that are being `emptied`."""
    for group in state.groups:
        leaving = [node for node in group.nodes if not state.stays(node)]
        if not leaving or group.name in emptied:
            continue
        # A statement cannot name a node that was removed.
        leaving.sort(key=lambda node: state.node(node) is not None)
        why = ", ".join(f"{node} {'is drained' if state.node(node) else 'was removed'}" for node in leaving)
        nodes, taken = [node for node in group.nodes if node not in leaving], list[str]()
        while len(taken) < len(leaving) and (takers := _candidate_nodes(state, group, nodes)):
            taken.append(takers[0].name)
            nodes.append(takers[0].name)
        if not taken:
            what = f"add a node or free disk space: no node can host a replica of {group.name}"
            yield Advice(Kind.LEAVING, f"group {group.name}", what, why)
            continue
        nodes += [node for node in leaving[len(taken) :] if state.node(node) is not None]
        what = f"replace {', '.join(leaving[: len(taken)])} with {', '.join(taken)}"
        yield _moving(Kind.LEAVING, group, nodes, what, why, is_automatic=group.primary is not None)


def can_be_replaced(state: State, group: Group) -> bool:
    """Return whether some node could replace a member of the group."""
    return bool(_candidate_nodes(state, group, ()))


def for_zones(state: State) -> Iterator[Advice]:
    """Advise moving a replica from a zone with several of its group to a zone with none."""
    hosted = _hosted_counts(state)
    for group in _settled(state):
        for giver in sorted(group.nodes, key=lambda node: (-hosted[node], node == group.primary)):
            others = [node for node in group.nodes if node != giver]
            taker = next((node for node in _candidate_nodes(state, group, others) if node.zone), None)
            if taker is not None and _zones(state, [*others, taker.name]) > _zones(state, group.nodes):
                zones = counted(_zones(state, group.nodes), "zone")
                why = f"its {len(group.nodes)} replicas are in {zones}, and none is in {taker.zone}"
                what = f"replace {giver} with {taker.name}"
                yield _moving(
                    Kind.ZONES, group, [*others, taker.name], what, why, is_automatic=group.is_formed
                )
                break


def for_evenness(state: State) -> Iterator[Advice]:
    """Advise moving a replica to a node that hosts fewer groups, or else adding nodes so that idle ones form a
    group."""
    hosted, replicas = _hosted_counts(state), state.limits.replicas
    free = [node.name for node in state.nodes if not node.is_drained and not hosted[node.name]]
    if not state.groups or (replicas is not None and len(free) >= replicas):
        return  # The unused nodes are about to form a group.
    moves = [
        (group, giver, taker)
        for group in _settled(state)
        for giver in group.nodes
        for taker in _candidate_nodes(state, group, [node for node in group.nodes if node != giver])
        if hosted[giver] > hosted[taker.name] + 1 and _is_no_worse(state, group, giver, taker.name)
    ]

    def rank(move: tuple[Group, str, Node]) -> tuple[bool, int, bool, int]:
        group, giver, taker = move
        gap = hosted[giver] - hosted[taker.name]
        return not group.is_formed, -gap, giver == group.primary, state.bytes_in(group.name)

    if moves:
        group, giver, taker = min(moves, key=rank)
        nodes = [*(node for node in group.nodes if node != giver), taker.name]
        what = f"replace {giver} with {taker.name}"
        why = f"{giver} hosts {hosted[giver]} groups, {taker.name} hosts {hosted[taker.name] or 'none'}"
        yield _moving(Kind.UNEVEN, group, nodes, what, why, is_automatic=group.is_formed)
    elif free and replicas is not None:
        what = f"add {counted(replicas - len(free), 'node')}: a new group needs {replicas} unused nodes"
        yield Advice(
            Kind.UNEVEN,
            f"node {', '.join(free)}",
            what,
            "no group is hosted there, and none can be moved there",
        )


def _moving(
    kind: Kind, group: Group, nodes: Sequence[str], what: str, why: str, *, is_automatic: bool
) -> Advice:
    """Return advice to move a group's replicas to `nodes`, with the ALTER REPLICATION GROUP that does it."""
    move = Move(group.name, group.nodes, tuple(nodes))
    return Advice(kind, f"group {group.name}", what, why, move.statement, is_automatic, move=move)


def _settled(state: State) -> list[Group]:
    """Return the groups whose nodes are all reachable and not leaving."""
    return [group for group in state.groups if group.is_whole and all(map(state.stays, group.nodes))]


def _hosted_counts(state: State) -> Counter[str]:
    """Return how many groups each node hosts."""
    return Counter(node for group in state.groups for node in group.nodes)


def _candidate_nodes(state: State, group: Group, peers: Sequence[str]) -> list[Node]:
    """Return the nodes that could host a group with the given ones, ranked by zones, hosted groups and load."""
    hosted, size = _hosted_counts(state), state.bytes_in(group.name)
    able = [
        node
        for node in state.nodes
        if node.can_take and node.name not in (*group.nodes, *peers) and node.has_disk_space(size)
    ]
    return sorted(able, key=lambda node: (-_zones(state, [*peers, node.name]), hosted[node.name], node.load))


def _zones(state: State, nodes: Collection[str]) -> int:
    """Count the zones of these nodes. A node with an unknown zone counts as a zone of its own."""
    return len({(node.zone, "" if node.zone else node.name) for node in state.nodes if node.name in nodes})


def _is_no_worse(state: State, group: Group, giver: str, taker: str) -> bool:
    """Return whether a move keeps a group in as many zones, and on different nodes than every other group."""
    nodes = {*group.nodes, taker} - {giver}
    is_twin = any(set(other.nodes) == nodes for other in state.groups)
    return not is_twin and _zones(state, nodes) >= _zones(state, group.nodes)
