"""`Graph` finds strongly connected components and short paths in a directed graph with labeled edges.

Nodes are numbered from 0. All algorithms are iterative and linear in the edges that they visit, so they handle
histories of many thousands of transactions.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass
from enum import Enum

from .history import Key


class Label(Enum):
    """A label says why an edge's source transaction precedes its target."""

    WW = "ww"
    """The target overwrote what the source wrote."""
    WR = "wr"
    """The target read what the source wrote."""
    RW = "rw"
    """The target overwrote what the source read."""
    RT = "rt"
    """The source ended before the target began."""


@dataclass(frozen=True, slots=True)
class Edge:
    """`source` precedes `target` because of `value` in the list of `key`. An rt edge has no key or value."""

    source: int
    target: int
    label: Label
    key: Key = ""
    value: int = 0


Path = tuple[Edge, ...]

State = tuple[int, bool]
"""A state is a node, and whether an rw edge led to it."""


class Graph:
    """This directed graph has at most one edge of each label from one node to another."""

    def __init__(self, nodes: int) -> None:
        self.outgoing: list[dict[tuple[int, Label], Edge]] = [{} for _ in range(nodes)]

    def add(self, edge: Edge) -> None:
        """Add an edge, unless it is a self-loop or its nodes already have an edge with this label."""
        if edge.source != edge.target:
            self.outgoing[edge.source].setdefault((edge.target, edge.label), edge)

    def add_node(self) -> int:
        """Add a node without edges, and return its number."""
        self.outgoing.append({})
        return len(self.outgoing) - 1

    def edges(self, labels: Collection[Label], among: Iterable[int]) -> Iterable[Edge]:
        """Iterate over the edges that have one of these labels and start at one of these nodes."""
        return (edge for node in among for edge in self.outgoing[node].values() if edge.label in labels)

    def components(self, labels: Collection[Label]) -> list[set[int]]:
        """Return the strongly connected components of two or more nodes, using only edges with these labels."""
        successors = [[target for target, label in edges if label in labels] for edges in self.outgoing]
        return [set(each) for each in strongly_connected(successors) if len(each) > 1]

    def path(self, start: int, goal: int, labels: Collection[Label], within: Collection[int]) -> Path | None:
        """Return a shortest path that uses only these edge labels and the nodes `within`, or None."""
        return _search(
            start,
            lambda node: node == goal,
            lambda node: (
                (edge.target, edge)
                for edge in self.outgoing[node].values()
                if edge.label in labels and edge.target in within
            ),
        )

    def components_without_adjacent_rw(self, labels: Collection[Label]) -> list[set[State]]:
        """Return the strongly connected components when no rw edge may follow another.

        Their members are (node, reached by an rw edge) states. Closed walks over states correspond exactly to cycles
        without adjacent rw edges.
        """
        successors: list[list[int]] = []
        for edges in self.outgoing:
            plain = [2 * target for target, label in edges if label in labels and label is not Label.RW]
            rw = [2 * target + 1 for target, label in edges if label in labels and label is Label.RW]
            successors += [plain + rw, plain]
        return [
            {(state // 2, state % 2 == 1) for state in each}
            for each in strongly_connected(successors)
            if len(each) > 1
        ]

    def path_without_adjacent_rw(
        self, start: State, goal: State, labels: Collection[Label], within: Collection[State]
    ) -> Path | None:
        """Return a shortest path through the states `within` that has no adjacent rw edges, or None."""

        def onward(state: State) -> Iterable[tuple[State, Edge]]:
            node, came_by_rw = state
            for edge in self.outgoing[node].values():
                is_rw = edge.label is Label.RW
                reached = (edge.target, is_rw)
                if edge.label in labels and not (is_rw and came_by_rw) and reached in within:
                    yield reached, edge

        return _search(start, lambda state: state == goal, onward)


def _search[StateT](
    start: StateT,
    is_goal: Callable[[StateT], bool],
    onward: Callable[[StateT], Iterable[tuple[StateT, Edge]]],
) -> Path | None:
    """Search breadth-first, and return the edges of a shortest non-empty path from `start` to a goal, or None."""
    predecessors: dict[StateT, tuple[StateT, Edge]] = {}
    queue = deque([start])
    while queue:
        state = queue.popleft()
        for reached, edge in onward(state):
            if is_goal(reached):
                path = [edge]
                while state != start:
                    state, edge = predecessors[state]
                    path.append(edge)
                return tuple(reversed(path))
            if reached not in predecessors and reached != start:
                predecessors[reached] = state, edge
                queue.append(reached)
    return None


def strongly_connected(successors: Sequence[Sequence[int]]) -> list[list[int]]:
    """Return all strongly connected components in reverse topological order, by an iterative Tarjan's algorithm."""
    order = [-1] * len(successors)
    lowest = [0] * len(successors)
    on_stack = [False] * len(successors)
    stack: list[int] = []
    found: list[list[int]] = []
    count = 0
    for root in range(len(successors)):
        if order[root] >= 0:
            continue
        work = [(root, 0)]
        while work:
            node, position = work.pop()
            if position == 0:
                order[node] = lowest[node] = count
                count += 1
                stack.append(node)
                on_stack[node] = True
            for index in range(position, len(successors[node])):
                target = successors[node][index]
                if order[target] < 0:
                    work += [(node, index + 1), (target, 0)]
                    break
                if on_stack[target]:
                    lowest[node] = min(lowest[node], order[target])
            else:
                if lowest[node] == order[node]:
                    component: list[int] = []
                    while not component or component[-1] != node:
                        component.append(stack.pop())
                        on_stack[component[-1]] = False
                    found.append(component)
                if work:
                    parent = work[-1][0]
                    lowest[parent] = min(lowest[parent], lowest[node])
    return found
