"""A query scanned by several nodes gives the same result from one snapshot, even if nodes fail."""

from __future__ import annotations

import json
import threading
from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace

import pytest

from duckraft.engine.errors import DataError, OperationalError, QueryCanceledError
from duckraft.engine.planner import replica_scan_cost
from duckraft.engine.session import Session
from tests.engine.cluster.replication.helper_nodes import FakeReadCluster
from tests.engine.cluster.replication.in_process import Members
from tests.engine.planner.distributed.estimates import JOINS, favoring
from tests.support.waiting import until

GROUPS = "SELECT g, count(*), sum(k) FROM t GROUP BY g ORDER BY g"


@pytest.fixture(scope="module")
def nodes(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Members]:
    """Provide three nodes with two four-shard tables: `t`, and `u`, whose column `k` is not its shard key."""
    path: Path = tmp_path_factory.mktemp("nodes")
    with Members(path, shards=4) as members:
        for sql in (
            "CREATE TABLE t SHARD BY HASH (k) AS SELECT range AS k, range % 7 AS g FROM range(10000)",
            "CREATE TABLE u SHARD BY HASH (a) AS SELECT range AS a, range * 3 AS k FROM range(500)",
            "CREATE TABLE moods (how VARCHAR PRIMARY KEY) REFERENCE",
            "INSERT INTO moods VALUES ('good'), ('bad')",
        ):
            members.primary().run(sql)
        yield members


@pytest.fixture
def replica_view(nodes: Members) -> FakeReadCluster:
    """Provide the cluster as a replica sees it."""
    primary = nodes.primary().number
    return FakeReadCluster(nodes, next(one for number, one in nodes.running.items() if number != primary))


@pytest.fixture
def session(replica_view: FakeReadCluster) -> Iterator[Session]:
    """Provide a session on the replica whose queries are scanned by all nodes."""
    with replica_view.me.database.session() as session:
        session.execute("SET duckraft_binding = nodes")
        yield session


def is_cleaned_up(nodes: Members) -> bool:
    """Return whether all nodes have released their snapshots and finished their scans."""
    threads = [thread for thread in threading.enumerate() if thread.name.startswith("duckraft-part")]
    return not threads and not any(one.replica.marked.count for one in nodes.running.values())


@pytest.mark.slow
def test_every_node_reads_a_part(nodes: Members) -> None:
    expected = nodes.primary().run(GROUPS)
    for member in nodes.running.values():
        replica_view = FakeReadCluster(nodes, member)
        with member.database.session() as session:
            session.execute("SET duckraft_binding = nodes")
            assert session.execute(GROUPS).fetchall() == expected
        assert {node for node, _ in replica_view.asked} == set(nodes.running) - {member.number}
    until(lambda: is_cleaned_up(nodes))


@pytest.mark.slow
@pytest.mark.parametrize("kind", JOINS[:2])
def test_joins_need_no_shuffle_between_nodes(kind, replica_view: FakeReadCluster, session: Session) -> None:
    query = "SELECT count(*), sum(t.g) FROM t JOIN u ON u.k = t.k + 0, moods WHERE t.g < 4"
    groups = [number % 7 for number in range(0, 1500, 3) if number % 7 < 4]
    with favoring(kind):
        assert f": {kind} of u " in str(session.execute(f"EXPLAIN {query}").fetchall())
        assert session.execute(query).fetchall() == [(2 * len(groups), 2 * sum(groups))]
    assert replica_view.asked


def test_a_lagging_node_plans_with_the_tables_that_a_query_would_see(
    nodes: Members, replica_view: FakeReadCluster, session: Session, monkeypatch: pytest.MonkeyPatch
) -> None:
    def catch_up(*_: object, **__: object) -> None:
        nodes.primary().run("CREATE TABLE IF NOT EXISTS late (k INTEGER) SHARD BY HASH (k)")
        replica_view.me.caught_up()

    monkeypatch.setattr(replica_view, "wait_readable", catch_up)
    (fragment,) = session.plan("SELECT count(*) FROM late").fragments()
    assert fragment.shards == (0, 1, 2, 3)


@pytest.mark.slow
def test_parameters_and_settings_are_forwarded(session: Session) -> None:
    session.execute("SET TimeZone = 'Asia/Tokyo'")
    query = (
        "SELECT max(date_part('hour', TIMESTAMPTZ '2024-01-01 00:00:00+00' + INTERVAL (g) SECOND)), count(*)"
        " FROM t WHERE g = $g"
    )
    assert session.execute(query, {"g": 3}).fetchall() == [(9, 1429)]


def test_an_error_on_any_node_fails_the_statement(nodes: Members, session: Session) -> None:
    with pytest.raises(DataError) as caught:
        session.execute("SELECT sum(CAST('x' || k AS INTEGER)) FROM t").fetchall()
    assert caught.value.sqlstate == "22P02"
    until(lambda: is_cleaned_up(nodes))


@pytest.mark.parametrize("refuses", [True, False], ids=["its snapshots", "its rows"])
def test_the_coordinator_takes_over_the_scan_of_a_lost_node(
    replica_view: FakeReadCluster, session: Session, *, refuses: bool
) -> None:
    lost = max(replica_view.others())
    (replica_view.refuses if refuses else replica_view.loses).add(lost)
    told = json.loads(session.execute(f"EXPLAIN (ANALYZE, FORMAT json) {GROUPS}").fetchall()[0][0])
    shards = told["fragments"][0]["shards"]
    assert sum(shard["rows"] for shard in shards) == 28
    assert {shard["node"] for shard in shards} == {f"n{number}" for number in replica_view.numbers() - {lost}}


def test_without_a_mark_the_coordinator_scans_alone(replica_view: FakeReadCluster, session: Session) -> None:
    replica_view.has_marks = False
    assert len(session.execute(GROUPS).fetchall()) == 7
    assert not replica_view.asked


def test_losing_a_node_mid_stream_fails_the_query(replica_view: FakeReadCluster, session: Session) -> None:
    replica_view.loses, replica_view.after_rows = set(replica_view.others()), True
    with pytest.raises(OperationalError) as caught:
        session.execute("SELECT * FROM t").fetchall()
    assert (caught.value.sqlstate, caught.value.retryable, caught.value.outcome_known) == (
        "57P03",
        True,
        True,
    )


@pytest.mark.slow
def test_all_parts_see_the_same_commits(nodes: Members, session: Session) -> None:
    """Rows are moved from shard to shard, in transactions, while they are counted."""
    primary, over = nodes.primary(), threading.Event()
    primary.run(
        "CREATE TABLE account SHARD BY HASH (id) AS SELECT range AS id, 100 AS balance FROM range(50)"
    )
    failures: list[BaseException] = []

    def transfer(first: int) -> None:
        try:
            with primary.database.session() as writer:
                number = first
                while not over.is_set():
                    number = (number * 7 + 3) % 25
                    for sql in (
                        "BEGIN",
                        f"UPDATE account SET balance = balance - 1 WHERE id = {number * 2 + first}",
                        f"UPDATE account SET balance = balance + 1 WHERE id = {(number * 2 + 10) % 50 + first}",
                        "COMMIT",
                    ):
                        writer.execute(sql).close()
        except BaseException as error:
            failures.append(error)

    writers = [threading.Thread(target=transfer, args=(first,)) for first in (0, 1)]
    for writer in writers:
        writer.start()
    try:
        sums = [
            session.execute("SELECT count(*), sum(balance) FROM account").fetchall()[0] for _ in range(20)
        ]
    finally:
        over.set()
        for writer in writers:
            writer.join()
    assert (set(sums), failures) == ({(50, 5000)}, [])


def test_cancelling_stops_the_parts_of_other_nodes(nodes: Members, session: Session) -> None:
    def cancel() -> None:
        until(lambda: any(thread.name.startswith("duckraft-part") for thread in threading.enumerate()))
        session.cancel()

    canceller = threading.Thread(target=cancel)
    canceller.start()
    # DuckDB notices an interrupt only between vectors, so there are many cheap ones.
    distance = "levenshtein(repeat('a', 100), repeat('b', 100 + (a.k + b.k) % 7))"
    with pytest.raises(QueryCanceledError):
        session.execute(f"SELECT g, sum({distance}) FROM t a JOIN t b USING (g) GROUP BY g").fetchall()
    canceller.join()
    until(lambda: is_cleaned_up(nodes))


def test_explain_shows_the_scan_assignment_and_its_reason(
    replica_view: FakeReadCluster, session: Session
) -> None:
    lines = [line for (line,) in session.execute(f"EXPLAIN {GROUPS}").fetchall()]
    told = next(line for line in lines if line.startswith("  nodes: "))
    assert all(f"n{number} reads shard" in told for number in replica_view.numbers())
    assert told.endswith("(assigned by round robin)")


@pytest.mark.parametrize(
    ("binding", "before", "why"),
    [
        ("auto", "SELECT 1", "it reads about 0 MB, too little to benefit from other nodes"),
        ("nodes", "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY", "the transaction uses its own snapshot"),
    ],
)
def test_one_node_reads_alone_where_others_would_not_help(
    binding: str, before: str, why: str, replica_view: FakeReadCluster, session: Session
) -> None:
    session.execute(f"SET duckraft_binding = {binding}")
    session.execute(before).close()
    lines = [line for (line,) in session.execute(f"EXPLAIN {GROUPS}").fetchall()]
    assert any(line.startswith("  nodes: ") and line.endswith(f"({why})") for line in lines)
    assert len(session.execute(GROUPS).fetchall()) == 7
    assert not replica_view.asked


def test_by_default_only_other_machines_help_with_a_large_query(
    replica_view: FakeReadCluster, session: Session, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(replica_scan_cost, "MIN_BYTES_PER_THREAD", 1)
    session.execute("RESET duckraft_binding")
    session.execute(GROUPS).close()
    assert replica_view.asked
    replica_view.asked.clear()
    replica_view.host_of = lambda _: "10.0.0.1"
    session.execute(GROUPS).close()
    assert not replica_view.asked


@pytest.mark.slow
def test_explain_analyze_adds_up_the_scans_of_all_nodes(session: Session, monkeypatch) -> None:
    sql = "EXPLAIN ANALYZE SELECT sum(k) FROM t WHERE g = 3"
    assert session.execute(sql).fetchall()[-1] == ("  scan of t: 10,000 rows scanned, 1,429 matched",)
    monkeypatch.setattr(
        "duckraft.engine.executor.queries.replica_snapshots.LastScans",
        SimpleNamespace(sql="unknown to earlier releases"),
    )
    assert "scan of" not in str(session.execute(sql).fetchall())
