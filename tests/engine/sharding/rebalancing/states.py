"""These helpers build cluster states for the tests of the rebalancing rules."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from duckraft.engine.sharding.rebalancing.state import Group, Key, Limits, Node, Shard, State, Table

GB = 10**9
LIMITS = Limits(shard_bytes=10 * GB, shard_load=100, replicas=3)


def nodes(count: int, *, drained: str = "", zones: str = "") -> tuple[Node, ...]:
    """Return the nodes n1, n2, …. `drained` has the digits of the drained ones, and `zones` one letter per node."""
    return tuple(
        Node(f"n{number}", zones[number - 1 : number], str(number) in drained)
        for number in range(1, count + 1)
    )


def group(name: str, digits: str, *, is_formed: bool = True) -> Group:
    """Return a healthy replication group on the nodes with these digits. The first node is its primary."""
    names = tuple(f"n{digit}" for digit in digits)
    return Group(name, names, names[0], names, is_formed)


def even_keys(values: Iterable[int], load: float, part: int = 0) -> tuple[Key, ...]:
    """Return keys that share a load evenly and steadily."""
    values = list(values)
    return tuple(Key(str(value), part, load / len(values) / 2, load / len(values) / 2) for value in values)


def table(*shards: Shard, kind: str = "range", name: str = "t", **more: object) -> Table:
    return Table(name, kind, shards, **more)


def distributed_table(*groups: str, name: str = "t", **more: object) -> Table:
    """Return a small, idle table that is hash-distributed over these replication groups."""
    shards = (Shard(number, one, 1000, parts=8) for number, one in enumerate(groups))
    return table(*shards, kind="hash", name=name, **more)


def state(members: Sequence[Node] = (), groups: Sequence[Group] = (), *tables: Table) -> State:
    return State(LIMITS, tuple(members), tuple(groups), tables)


def two_groups(*tables: Table) -> State:
    return state(nodes(6), [group("g1", "123"), group("g2", "456")], *tables)
