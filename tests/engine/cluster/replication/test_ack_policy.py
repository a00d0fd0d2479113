"""The replication mode determines how many replicas a commit waits for."""

from __future__ import annotations

import threading
from pathlib import Path

import pytest

from duckraft.engine.cluster.replication import journal
from duckraft.engine.cluster.replication.ack_policy import AckPolicy
from duckraft.engine.errors import Error, QueryCanceledError
from tests.engine.admin.fake_cluster import FakeCluster
from tests.support.waiting import until

from .in_process import Members

ALL = {2: 10, 3: 10, 4: 9}
"""Up to where the other nodes have the log."""


@pytest.mark.parametrize(
    ("mode", "modes", "index", "has_enough"),
    [
        ("semi sync (1)", (), 10, True),
        ("semi sync (3)", (), 10, False),
        ("semi sync (3)", (), 9, True),
        ("semi sync (9)", (), 9, True),
        ("sync", (), 10, False),
        ("sync", (), 9, True),
        ("async", (), 11, True),
        ("async", ("",), 11, True),
        ("async", ("", "semi sync (1)"), 11, False),
        ("sync", ("semi sync (2)",), 10, True),
        ("semi sync (1)", ("async", "semi sync (2)", "sync"), 10, False),
    ],
)
def test_the_strictest_table_determines_the_required_acknowledgements(
    mode: str, modes: tuple[str, ...], index: int, has_enough: bool
) -> None:
    assert AckPolicy(mode).has_enough(index, ALL, modes) is has_enough


def test_a_commit_does_not_wait_for_an_absent_node() -> None:
    rule = AckPolicy("sync", lambda number: number != 4)
    assert rule.has_enough(10, ALL, ())


def test_a_commit_is_asynchronous_if_all_its_tables_are() -> None:
    rule = AckPolicy("semi sync (1)")
    assert rule.is_asynchronous({"async"})
    assert not rule.is_asynchronous({"async", ""})
    assert not rule.is_asynchronous(())


@pytest.mark.slow
def test_a_timed_out_statement_waits_for_no_replica(tmp_path: Path) -> None:
    with Members(tmp_path, shards=1) as members:
        primary = members.primary()
        primary.run("CREATE TABLE t (id INTEGER)")
        primary.replica.journal.ack_policy.mode = "sync"
        members.cut.add(next(number for number in members.running if number != primary.number))

        def insert() -> None:
            with primary.database.session() as session:
                session.execute("SET statement_timeout = '1s'")
                while True:
                    try:
                        session.execute("INSERT INTO t VALUES (1)")
                    except QueryCanceledError:
                        continue  # A busy machine may take all the time before the commit, and nothing is inserted.
                    return

        inserting = threading.Thread(target=insert)
        inserting.start()
        inserting.join(30)
        is_told = not inserting.is_alive()
        members.cut.clear()
        inserting.join()
        assert is_told
        assert primary.run("FROM t") == [(1,)]


@pytest.mark.slow
def test_only_async_tables_commit_without_the_replicas(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with Members(tmp_path, count=2, shards=1) as members:
        primary = members.primary()
        primary.replica.gateway.cluster = FakeCluster()
        for sql in (
            "CREATE TABLE visits (id INTEGER) REPLICATION ASYNC",
            "CREATE TABLE orders (id INTEGER) REPLICATION ASYNC",
            "ALTER TABLE orders SET REPLICATION DEFAULT",
        ):
            primary.run(sql)
        asked = "SELECT table_name, replication FROM duckraft.tables ORDER BY 1"
        assert primary.run(asked) == [("orders", None), ("visits", "async")]
        members.cut.add(primary.number)
        primary.run("INSERT INTO visits VALUES (1)")
        monkeypatch.setattr(journal, "COMMIT_TIMEOUT_S", 0.1)
        with pytest.raises(Error) as error:
            primary.run("INSERT INTO orders VALUES (1)")
        assert not error.value.outcome_known
        members.cut.clear()
        others = [one for one in members.running.values() if one is not primary]
        until(lambda: others[0].run("FROM orders") == others[0].run("FROM visits") == [(1,)])
