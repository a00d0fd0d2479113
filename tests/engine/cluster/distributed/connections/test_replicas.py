"""Reads are routed among a group's nodes, and handle the loss of a node."""

from __future__ import annotations

import itertools
from collections import Counter
from collections.abc import Callable
from dataclasses import replace
from types import SimpleNamespace

import pytest

from duckraft.engine.cluster.distributed.connections import replicas
from duckraft.engine.cluster.distributed.transactions import consistent_snapshots
from duckraft.engine.errors import OperationalError
from tests.engine.admin.fake_cluster import FakeCluster
from tests.engine.cluster.distributed.in_process import InProcess

pytestmark = pytest.mark.slow

SUM = "SELECT sum(v) FROM t"
PARTIAL_SUM = 'sum(t1."v")'
ONE = "SELECT v FROM t WHERE id = 7"
JOIN = "SELECT count(*) FROM t a JOIN t b ON a.v = b.id"


class Watched:
    """This records the requests to group sessions as (node, text). The node is empty for a primary."""

    def __init__(self, groups: InProcess, monkeypatch: pytest.MonkeyPatch) -> None:
        self.sent: list[tuple[str, str]] = []
        self.fails: Callable[[str, str], bool] = lambda _node, _sql: False
        self.sqlstate = "08006"
        kind = type(groups.opened[0])
        for name in ("execute", "offer", "take"):
            monkeypatch.setattr(kind, name, self._watching(getattr(kind, name)))

    def _watching(self, method):
        def watched(session, request, *arguments, **options):
            sql = getattr(request, "sql", request)
            self.sent.append((session.node, sql))
            if self.fails(session.node, sql):
                session.close()
                raise OperationalError("the connection was lost", sqlstate=self.sqlstate, outcome_known=False)
            return method(session, request, *arguments, **options)

        return watched

    def nodes(self, word: str) -> list[str]:
        """Return the nodes that were sent this word since the last call."""
        sent, self.sent = self.sent, []
        return [node for node, sql in sent if word in sql]


@pytest.fixture
def watched(session, home, monkeypatch) -> Watched:
    home.gateway.groups.nodes = 3
    return Watched(home.gateway.groups, monkeypatch)


@pytest.fixture
def large(monkeypatch) -> None:
    monkeypatch.setattr(replicas, "LARGE_BYTES", 1)


def test_small_queries_run_where_commits_are_paused_anyway(session, watched) -> None:
    for _ in range(3):
        assert session.execute(SUM).fetchall() == [(4500,)]
    assert set(watched.nodes(PARTIAL_SUM)) == {""}


@pytest.mark.usefixtures("large")
def test_the_nodes_of_each_group_take_turns_at_large_queries(session, watched) -> None:
    for _ in range(3):
        assert session.execute(SUM).fetchall() == [(4500,)]
    others = {f"{group}{number}": 1 for group in ("east", "west", "north") for number in (2, 3)}
    assert Counter(watched.nodes(PARTIAL_SUM)) == {"": 3, **others}
    for _ in range(3):
        assert session.execute(JOIN).fetchall() == [(1000,)]
    assert set(watched.nodes("TEMP TABLE")) == {"", *others}


@pytest.mark.usefixtures("large")
def test_a_replica_reads_the_snapshot_taken_during_the_commit_pause(session, home, watched) -> None:
    other = home.session()
    session.execute(SUM).fetchall()  # That was the primaries' turn.

    def commit_before_the_first_hold(_node: str, sql: str) -> bool:
        if sql.startswith("HOLD") and "COMMITS" in sql:
            watched.fails = lambda _node, _sql: False
            other.execute("UPDATE t SET v = v + 1")
        return False

    watched.fails = commit_before_the_first_hold
    watched.sent.clear()
    assert session.execute(SUM).fetchall() == [(5500,)]
    assert sorted(watched.nodes(PARTIAL_SUM)) == ["east2", "north2", "west2"]


@pytest.mark.slow_except(1)
@pytest.mark.not_slow
@pytest.mark.usefixtures("large")
@pytest.mark.parametrize("sqlstate", ["08006", "57P03", "53100"])
def test_reads_fall_back_from_a_failing_replica_to_the_primary(session, watched, sqlstate) -> None:
    watched.sqlstate = sqlstate
    session.execute(SUM).fetchall()
    watched.fails = lambda node, _sql: node == "west2"
    watched.sent.clear()
    assert session.execute(SUM).fetchall() == [(4500,)]
    assert sorted(watched.nodes(PARTIAL_SUM)) == ["", "east2", "north2"]


@pytest.mark.parametrize(("sql", "word"), [(SUM, PARTIAL_SUM), (JOIN, "TEMP TABLE"), (JOIN, "count_star()")])
def test_a_query_is_retried_if_a_node_is_lost_before_the_first_row(
    session, plain, watched, sql, word
) -> None:
    lost = iter([True])
    watched.fails = lambda _node, sent: word in sent and next(lost, False)
    assert session.execute(sql).fetchall() == plain.execute(sql).fetchall()
    assert next(lost, None) is None


def test_node_loss_is_reported_to_a_transaction_that_has_written(session, watched) -> None:
    session.execute("BEGIN")
    session.execute("UPDATE t SET v = 0")
    watched.fails = lambda _node, sql: PARTIAL_SUM in sql
    with pytest.raises(OperationalError):
        session.execute(SUM).fetchall()
    assert session.transaction_state == "failed"


def test_an_unreported_node_loss_fails_the_commit(session, watched) -> None:
    session.execute("BEGIN")
    session.execute("UPDATE t SET v = v + 1")
    lost = iter([True])
    watched.fails = lambda _node, sql: sql.startswith("DROP TABLE") and next(lost, False)
    session.execute(JOIN).fetchall()  # Its rows are there; what it has moved is taken away quietly.
    for group in ("east", "west", "north"):
        session.context.nodes.groups.drop(group, "temp.nothing")
    with pytest.raises(OperationalError) as caught:
        session.execute("COMMIT")
    assert caught.value.sqlstate == "40001"
    assert session.execute(SUM).fetchall() == [(4500,)]


@pytest.mark.parametrize(("begin", "sqlstate"), [("SELECT 1", "40003"), ("BEGIN", "40001")])
def test_node_loss_mid_result_is_not_reported_as_a_lost_client_connection(
    session, home, monkeypatch, begin, sqlstate
):
    def lose(*_: object) -> None:
        raise OperationalError("the connection was lost", sqlstate="08006", outcome_known=False)

    session.execute(begin)
    monkeypatch.setattr(type(home.gateway.groups.opened[0]), "upload_rows", lose)
    with pytest.raises(OperationalError) as caught:
        session.execute("INSERT INTO t (id) FROM range(2000, 2010)")
    assert caught.value.sqlstate == sqlstate


def test_a_slow_snapshot_requests_longer_commit_pauses(session, watched, monkeypatch) -> None:
    monkeypatch.setattr("duckraft.engine.transactions.commit_pauses._BUSY_S", float("inf"))
    monkeypatch.setattr(
        consistent_snapshots, "time", SimpleNamespace(monotonic=itertools.count(0, 0.25).__next__)
    )
    assert session.execute(SUM).fetchall() == [(4500,)]
    held = [int(sql.split()[-2]) for _, sql in watched.sent if sql.startswith("HOLD") and "COMMITS" in sql]
    assert held == [1, 1, 1, 0, 0, 0, 2350, 2350, 2350, 0, 0, 0]


def test_a_single_group_read_uses_the_primary_unless_consistency_is_relaxed(session, watched) -> None:
    assert session.execute(ONE).fetchall() == [(7,)]
    assert watched.nodes(ONE) == [""]
    session.execute("SET consistency = 'eventual'")
    for _ in range(3):
        assert session.execute(ONE).fetchall() == [(7,)]
    (node,) = set(watched.nodes(ONE))
    assert node
    watched.fails = lambda asked, _sql: asked == node
    assert session.execute(ONE).fetchall() == [(7,)]
    assert watched.nodes(ONE) == [node, ""]


@pytest.mark.parametrize(
    ("level", "told"),
    [("eventual", ["strong", "eventual"]), ("bounded", ["strong", "bounded"]), ("weak", ["weak"])],
)
def test_a_replica_catches_up_once_with_the_sessions_writes(session, watched, level, told) -> None:
    session.execute(f"SET consistency = '{level}'")
    session.execute("UPDATE t SET v = 70 WHERE id = 7")
    for _ in range(3):
        assert session.execute(ONE).fetchall() == [(70,)]
    levels = [sql.split("'")[1] for _, sql in watched.sent if sql.startswith("SET consistency")]
    assert levels == told


@pytest.mark.not_slow
def test_weak_reads_work_without_a_primary_and_report_what_is_missing(session, home, monkeypatch) -> None:
    def refuse(*_: object) -> None:
        raise OperationalError("the group has no primary", sqlstate="57P03")

    monkeypatch.setattr(home.gateway.groups, "open_session", refuse)
    with home.session() as other:
        with pytest.raises(OperationalError):
            other.execute(SUM)
        other.execute("SET consistency = 'weak'")
        assert other.execute(SUM).fetchall() == [(4500,)]
        assert ["part of a transaction" in notice.message for notice in other.take_notices()] == [True]


def _in_zones(home, **zones: str) -> None:
    """Place the database's node in the zone `east`, and other nodes in the given zones."""
    cluster = home.gateway.cluster = FakeCluster()
    for name, zone in zones.items():
        cluster.members[name] = replace(cluster.members["n1"], name=name, zone=zone, is_primary=False)


def test_a_single_group_read_stays_in_the_local_zone(session, home, watched) -> None:
    _in_zones(home, east3="east", west3="east", north3="east", east2="west")
    for _ in range(8):
        with home.session() as other:
            other.execute("SET consistency = 'eventual'")
            assert other.execute(ONE).fetchall() == [(7,)]
    assert {node[-1] for node in watched.nodes(ONE)} == {"3"}


@pytest.mark.usefixtures("large")
def test_large_queries_leave_the_local_zone_only_for_groups_without_a_node_there(
    session, home, watched
) -> None:
    _in_zones(home, east2="east", west1="east", west2="west")
    for _ in range(6):
        assert session.execute(SUM).fetchall() == [(4500,)]
    assert Counter(watched.nodes(PARTIAL_SUM)) == {"east2": 6, "": 6 + 2, "north2": 2, "north3": 2}
