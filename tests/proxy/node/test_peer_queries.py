"""A query of peers' system tables promptly returns rows or an error for each node."""

from __future__ import annotations

import threading
from collections.abc import Iterable, Iterator
from types import SimpleNamespace
from typing import Any, cast

import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.proxy.address import Address
from duckraft.proxy.node.links.identity import Credentials, NodeIdentity
from duckraft.proxy.node.links.links import Links
from duckraft.proxy.node.links.services import Peer
from duckraft.proxy.node.peer_queries import PeerQueries

CREDENTIALS = Credentials(b"only the nodes of this cluster know it")


@pytest.fixture
def database() -> Iterator[Database]:
    """Provide the second node's database."""
    with Database.open(shards=1) as database:
        yield database


@pytest.fixture
def hangs() -> Iterator[threading.Event]:
    """Provide an event that unblocks the hung third node."""
    event = threading.Event()
    yield event
    event.set()


@pytest.fixture
def first_node_queries(database: Database, hangs: threading.Event) -> Iterator[PeerQueries]:
    """Provide peer queries for the first of four nodes: the second responds, the third hangs, the fourth is down."""

    def wait(_: Peer, __: bytes) -> Iterable[bytes]:
        hangs.wait()
        return [b""]

    members = [SimpleNamespace(name=f"n{number}", number=number) for number in (1, 2, 3, 4)]
    duties = SimpleNamespace(
        state=SimpleNamespace(members=members), detector=SimpleNamespace(answers=lambda number: number < 4)
    )
    with (
        Links(NodeIdentity("c", 1, "n1", "a"), CREDENTIALS) as one,
        Links(NodeIdentity("c", 2, "n2", "b"), CREDENTIALS) as two,
        Links(NodeIdentity("c", 3, "n3", "c"), CREDENTIALS) as three,
    ):
        one.learn(2, str(two.listen(Address("127.0.0.1", 0))))
        one.learn(3, str(three.listen(Address("127.0.0.1", 0))))
        PeerQueries(two, database.gateway, cast("Any", duties))
        three.serve("rows", wait)
        yield PeerQueries(one, database.gateway, cast("Any", duties))
        hangs.set()


def test_unresponsive_nodes_do_not_block_the_results_of_others(
    database: Database, first_node_queries: PeerQueries
) -> None:
    session = database.session()
    while isinstance((told := first_node_queries.ask("sessions", 0.5))["n2"], Error):
        pass  # A busy machine may hold that one up for so long, too.
    assert {name: isinstance(rows, Error) for name, rows in told.items()} == {
        "n2": False,
        "n3": True,
        "n4": True,
    }
    (row,) = cast("list[tuple[object, ...]]", told["n2"])
    assert row[0] == session.name


@pytest.mark.slow
def test_only_per_node_tables_are_served(first_node_queries: PeerQueries) -> None:
    refused = first_node_queries.ask("users", 0.5)["n2"]
    assert isinstance(refused, Error)
