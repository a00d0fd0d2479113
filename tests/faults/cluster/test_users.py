"""A user's session limit applies across all nodes, and dropping the user ends its sessions on all of them."""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import ExitStack, closing, suppress

import psycopg
import pytest

from duckraft.engine.errors import OperationalError

from .processes import WAIT_TIMEOUT_S, Cluster, Node, node


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """Yield three nodes with a superuser `ada` and a table."""
    # Whoever may use files may make the first superuser.
    with Cluster(
        tmp_path_factory.mktemp("cluster"), program=lambda place: [*node(place), "--allow-files"]
    ) as cluster:
        for sql in ("CREATE TABLE t (id INTEGER PRIMARY KEY)", "CREATE USER ada PASSWORD 'ada' SUPERUSER"):
            with suppress(
                OperationalError
            ):  # A busy machine may lose the primary; what was sent has been done.
                cluster.primary().ask(sql)
        yield cluster


def connect(where: Node, user: str) -> psycopg.Connection[tuple[object, ...]]:
    """Connect to a node, waiting until it knows the user."""
    host, _, port = where.place.postgres.rpartition(":")
    ends_at = time.monotonic() + WAIT_TIMEOUT_S
    while True:
        try:
            return psycopg.connect(
                host=host, port=port, user=user, password=user, dbname="duckraft", autocommit=True
            )
        except psycopg.OperationalError as error:
            if "password" not in str(error) or time.monotonic() > ends_at:
                raise
        time.sleep(1.0)


def test_the_session_limit_of_a_user_applies_across_all_nodes(cluster: Cluster) -> None:
    with ExitStack() as open_ones:
        admin = open_ones.enter_context(connect(cluster["n1"], "ada"))
        admin.execute("CREATE USER bob PASSWORD 'bob' CONNECTION LIMIT 2")
        admin.execute("GRANT INSERT ON t TO bob")
        first, second = (open_ones.enter_context(connect(cluster[name], "bob")) for name in ("n2", "n3"))
        # At the primary these have another session each, which does not count.
        first.execute("INSERT INTO t VALUES (1)")
        second.execute("INSERT INTO t VALUES (2)")
        for each in cluster.nodes.values():
            with pytest.raises(psycopg.OperationalError, match="too many connections for role"):
                connect(each, "bob")
        second.close()
        ends_at = time.monotonic() + WAIT_TIMEOUT_S
        while True:  # The other node sees the end of that connection a moment later.
            try:
                connect(cluster["n1"], "bob").close()
                break
            except psycopg.OperationalError:
                assert time.monotonic() < ends_at
        for _ in range(3):
            open_ones.enter_context(connect(cluster["n2"], "ada")).execute(
                "ALTER USER ada CONNECTION LIMIT 1"
            )


def test_sessions_end_with_their_user_on_every_node(cluster: Cluster) -> None:
    with ExitStack() as open_ones:
        admin = open_ones.enter_context(connect(cluster["n1"], "ada"))
        admin.execute("CREATE USER eve PASSWORD 'eve'")
        admin.execute("GRANT SELECT, INSERT ON t TO eve")
        clients = [open_ones.enter_context(closing(connect(each, "eve"))) for each in cluster.nodes.values()]
        for number, client in enumerate(clients):
            client.execute("BEGIN")
            client.execute("INSERT INTO t VALUES (%s)", [100 + number])
        admin.execute("DROP USER eve")
        admin.execute("CREATE USER eve PASSWORD 'eve' SUPERUSER")
        for client in clients:
            with pytest.raises(psycopg.OperationalError) as raised:
                client.execute("SELECT count(*) FROM t")
            assert raised.value.sqlstate in ("57P01", "28000"), raised.value
        admin.execute("INSERT INTO t VALUES (100), (101), (102)")
        assert cluster.bugs() == []
