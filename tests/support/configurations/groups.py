"""Replication groups run in the test's process, and are reached over the real inter-node protocol.

Statements, parameters, rows and errors are serialized as in a cluster, and shuffled rows go from group to group. Each
group has one replica and no Raft log: elections and failover are tested in `tests/faults/cluster`.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from dataclasses import replace

from duckraft.engine.cluster.distributed.ddl import placement
from duckraft.engine.database import Database
from duckraft.engine.executor.context import Context
from duckraft.engine.gateway.services.access_control import EMBEDDED
from duckraft.engine.gateway.services.groups import GroupState
from duckraft.engine.gateway.services.sessions import Client
from duckraft.engine.parser.clauses import CreateTable
from duckraft.proxy.lines.connection import LinesConnection
from duckraft.proxy.node.groups.recovery import GroupRecovery
from duckraft.proxy.node.links.links import Links
from duckraft.proxy.node.sessions import NodeSession, NodeSessions
from tests.proxy.node.links.nodes import ANY_PORT, CREDENTIALS, identity
from tests.proxy.server_thread import serving

_COORDINATOR = 1
_SILENCE_S = 120.0
"""No node fails here, so a busy machine must not look like a failure."""


class LinkedGroups:
    """This implements `gateway.groups.Groups`. `places` has the node number and address of each group."""

    def __init__(
        self, databases: dict[str, Database], sessions: NodeSessions, places: dict[str, tuple[int, str]]
    ) -> None:
        self.databases = databases
        self._sessions = sessions
        self._places = places

    def names(self) -> list[str]:
        return list(self.databases)

    def states(self) -> list[GroupState]:
        nodes = {name: self.replicas(name)[0] for name in self.databases}
        return [GroupState(name, (node,), node, (node,)) for name, node in nodes.items()]

    def are_healthy(self) -> bool:
        return True

    def replicas(self, group: str) -> list[str]:
        return [identity(self._places[group][0]).name]

    def open_session(self, group: str, client: Client, timeout_s: float) -> NodeSession:
        number, address = self._places[group]
        vouched = replace(client, user="", identity="", protocol=EMBEDDED)
        session = self._sessions.open(number, vouched, timeout_s)
        session.whose, session.place = f'the group "{group}"', address
        return session

    def open_reader(self, group: str, node: str, client: Client) -> NodeSession:
        return self.open_session(group, replace(client, is_reader=True), 10.0)


@contextmanager
def linked_groups(home: Database, databases: dict[str, Database]) -> Iterator[None]:
    """Make these databases the replication groups of `home` until the block ends."""
    with ExitStack() as stack:
        places = {}
        for number, (name, database) in enumerate(databases.items(), start=_COORDINATOR + 1):
            links = stack.enter_context(_links(number))
            sessions = NodeSessions(links)
            stack.callback(sessions.exchange.close)
            sessions.serve(stack.enter_context(serving(database, LinesConnection)).server)
            places[name] = number, str(links.listen(ANY_PORT))
        coordinator = stack.enter_context(_links(_COORDINATOR))
        for number, address in places.values():
            coordinator.learn(number, address)
        home.gateway.groups = LinkedGroups(databases, NodeSessions(coordinator), places)
        stack.enter_context(closing(GroupRecovery(home)))
        yield


def with_groups(database: Database) -> list[Database]:
    """Return a database together with those of its linked groups, if any."""
    groups = database.gateway.groups
    return [database, *(groups.databases.values() if isinstance(groups, LinkedGroups) else ())]


def _links(number: int) -> Links:
    return Links(identity(number), CREDENTIALS, silence_s=_SILENCE_S)


def groups_for_every_table(context: Context, made: CreateTable) -> tuple[str, ...]:
    """Replace `placement.groups_for`: with linked groups, a CREATE TABLE without a placement gets ON GROUPS (all)."""
    groups, clause = context.gateway.groups, made.clause
    if not isinstance(groups, LinkedGroups) or made.temporary or clause.is_placed or clause.colocate_with:
        return placement.groups_for(context, made)
    return tuple(groups.names()[: placement._shard_count(clause)])
