"""Placement advice moves replicas off leaving nodes, and spreads them across zones and evenly over nodes.

Following the advice terminates. Except for leaving nodes, no move reduces a group's zones. A move for zones adds one,
and a move for evenness goes to a node that hosts at least two groups fewer. A group whose nodes an operator chose moves
automatically only off leaving nodes.

`shares.py` retires groups, and `consensus/coordination/group_placement.py` forms new ones.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Sequence

from .advice import Advice, Kind, Move, count_text
from .state import Group, Node, State


def advise_leaving_nodes(state: State, emptied: Collection[str]) -> Iterator[Advice]:
    """Advise replacing drained or removed nodes, except in the groups that are being `emptied`."""
    for group in state.groups:
        leaving = [node for node in group.nodes if not state.stays(node)]
        if not leaving or group.name in emptied:
            continue
        # A statement cannot name a node that was removed.
        leaving.sort(key=lambda node: state.node(node) is not None)
        why = ", ".join(f"{node} {'is drained' if state.node(node) else 'was removed'}" for node in leaving)
        nodes, taken = [node for node in group.nodes if node not in leaving], list[str]()
        while len(taken) < len(leaving) and (targets := _candidate_nodes(state, group, nodes)):
            taken.append(targets[0].name)
            nodes.append(targets[0].name)
        if not taken:
            what = f"add a node or free disk space: no node can host a replica of {group.name}"
            yield Advice(Kind.LEAVING, f"group {group.name}", what, why)
            continue
        nodes += [node for node in leaving[len(taken) :] if state.node(node) is not None]
        what = f"replace {', '.join(leaving[: len(taken)])} with {', '.join(taken)}"
        yield _move_advice(Kind.LEAVING, group, nodes, what, why, is_automatic=group.primary is not None)


def can_be_replaced(state: State, group: Group) -> bool:
    """Return whether some node could replace a member of the group."""
    return bool(_candidate_nodes(state, group, ()))


def advise_zone_diversity(state: State) -> Iterator[Advice]:
    """Advise moving a replica from a zone with several of its group to a zone with none."""
    hosted = _hosted_counts(state)
    for group in _stable_groups(state):
        for source in sorted(group.nodes, key=lambda node: (-hosted[node], node == group.primary)):
            others = [node for node in group.nodes if node != source]
            target = next((node for node in _candidate_nodes(state, group, others) if node.zone), None)
            if target is not None and _zones(state, [*others, target.name]) > _zones(state, group.nodes):
                zones = count_text(_zones(state, group.nodes), "zone")
                why = f"its {len(group.nodes)} replicas are in {zones}, and none is in {target.zone}"
                what = f"replace {source} with {target.name}"
                yield _move_advice(
                    Kind.ZONES, group, [*others, target.name], what, why, is_automatic=group.is_formed
                )
                break


def advise_replica_balance(state: State) -> Iterator[Advice]:
    """Advise moving a replica to a node that hosts fewer groups, or else adding nodes so that idle ones form a
    group."""
    hosted, replicas = _hosted_counts(state), state.limits.replicas
    free = [node.name for node in state.nodes if not node.is_drained and not hosted[node.name]]
    if not state.groups or (replicas is not None and len(free) >= replicas):
        return  # The unused nodes are about to form a group.
    moves = [
        (group, source, target)
        for group in _stable_groups(state)
        for source in group.nodes
        for target in _candidate_nodes(state, group, [node for node in group.nodes if node != source])
        if hosted[source] > hosted[target.name] + 1 and _keeps_diversity(state, group, source, target.name)
    ]

    def rank(move: tuple[Group, str, Node]) -> tuple[bool, int, bool, int]:
        group, source, target = move
        gap = hosted[source] - hosted[target.name]
        return not group.is_formed, -gap, source == group.primary, state.bytes_in(group.name)

    if moves:
        group, source, target = min(moves, key=rank)
        nodes = [*(node for node in group.nodes if node != source), target.name]
        what = f"replace {source} with {target.name}"
        why = f"{source} hosts {hosted[source]} groups, {target.name} hosts {hosted[target.name] or 'none'}"
        yield _move_advice(Kind.UNEVEN, group, nodes, what, why, is_automatic=group.is_formed)
    elif free and replicas is not None:
        what = f"add {count_text(replicas - len(free), 'node')}: a new group needs {replicas} unused nodes"
        yield Advice(
            Kind.UNEVEN,
            f"node {', '.join(free)}",
            what,
            "no group is hosted there, and none can be moved there",
        )


def _move_advice(
    kind: Kind, group: Group, nodes: Sequence[str], what: str, why: str, *, is_automatic: bool
) -> Advice:
    """Return advice to move a group's replicas to `nodes`, with the ALTER REPLICATION GROUP that does it."""
    move = Move(group.name, group.nodes, tuple(nodes))
    return Advice(kind, f"group {group.name}", what, why, move.statement, is_automatic, move=move)


def _stable_groups(state: State) -> list[Group]:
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
        if node.accepts_replicas and node.name not in (*group.nodes, *peers) and node.has_disk_space(size)
    ]
    return sorted(able, key=lambda node: (-_zones(state, [*peers, node.name]), hosted[node.name], node.load))


def _zones(state: State, nodes: Collection[str]) -> int:
    """Count the zones of these nodes. A node with an unknown zone counts as a zone of its own."""
    return len({(node.zone, "" if node.zone else node.name) for node in state.nodes if node.name in nodes})


def _keeps_diversity(state: State, group: Group, source: str, target: str) -> bool:
    """Return whether a move keeps a group in as many zones, and on different nodes than every other group."""
    nodes = {*group.nodes, target} - {source}
    is_twin = any(set(other.nodes) == nodes for other in state.groups)
    return not is_twin and _zones(state, nodes) >= _zones(state, group.nodes)
