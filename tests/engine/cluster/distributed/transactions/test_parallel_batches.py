"""A batch takes two requests to each group, commits whole or not at all, and may share its commit."""

import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

import pytest

from duckraft.engine import session as sessions
from duckraft.engine.catalog.objects import DistributedDdl
from duckraft.engine.cluster.distributed.ddl import schema_changes
from duckraft.engine.cluster.distributed.transactions import parallel_batches
from duckraft.engine.dispatch import group_writes
from duckraft.engine.errors import Error, OperationalError
from duckraft.engine.node_requests import End, Hint, StageBatch
from duckraft.engine.transactions import shared_commits
from tests.engine.cluster.distributed import in_process
from tests.engine.gateway.support import error_of, rows
from tests.support.waiting import until

_ADD = " ON CONFLICT DO UPDATE SET n = orders.n + excluded.n"
_TOTALS = "SELECT count(*), sum(n) FROM orders WHERE id > 0"


def batch(number, last=""):
    return f"INSERT INTO orders VALUES {', '.join(f'({tenant}, {number}, 1)' for tenant in range(20))}{last}"


@pytest.fixture
def shop(home):
    session, on = home.session(), "ON GROUPS (east, west, north)"
    for sql in (
        f"CREATE TABLE tenants (id INT PRIMARY KEY) REFERENCE {on}",
        "INSERT INTO tenants FROM range(20)",
        "CREATE TABLE orders (tenant INT REFERENCES tenants (id), id INT, n INT NOT NULL CHECK (n > 0),"
        f" PRIMARY KEY (tenant, id)) SHARD BY HASH (tenant) {on}",
        batch(0),
    ):
        session.execute(sql)
    return session


def after_requests(monkeypatch, observe):
    """Call `observe` with the last request of each round trip, once its group has run it."""
    submit = in_process._Session.submit

    def observed(self, requests, arrow=None):
        result = yield from submit(self, requests, arrow)
        observe(requests[-1])
        return result

    monkeypatch.setattr(in_process._Session, "submit", observed)


def test_a_batch_takes_two_requests_to_each_group(shop, monkeypatch):
    sent = []
    after_requests(monkeypatch, lambda request: sent.append(type(request).__name__))
    assert shop.execute(batch(1)).rowcount == 20
    assert sent == ["StageBatch"] * 3 + ["End"] + ["EndPrepared"] * 2
    for sql in ("BEGIN", batch(2), batch(3), "ROLLBACK", "BEGIN", batch(4), "COMMIT"):
        shop.execute(sql)
    assert (sent.count("StageBatch"), rows(shop, _TOTALS)) == (9, [(40, 40)])


def test_ddl_that_outdates_the_plan_after_the_decision_leaves_no_part_prepared(
    shop, home, groups, monkeypatch
):
    other, orders, decided = home.session(), home.gateway.catalog.grouped["main", "orders"], []

    def learn_of_ddl(request):
        """Do what a node sees of another's DDL: new catalogs in the groups, and a pending change."""
        if isinstance(request, End) and not decided:
            decided.append(request)
            other.execute("CREATE TABLE more (id INT) SHARD BY HASH (id) ON GROUPS (east, west, north)")
            other.execute(f"INSERT INTO more VALUES {', '.join(f'({id_})' for id_ in range(20))}")
            change = DistributedDdl("ALTER TABLE orders DROP COLUMN n", "")
            schema_changes.record(home.gateway, [replace(orders, change=change)])

    after_requests(monkeypatch, learn_of_ddl)
    assert shop.execute(batch(1)).rowcount == 20
    schema_changes.record(home.gateway, [orders])
    assert [rows(shop, f"{_TOTALS} AND tenant = {tenant}") for tenant in range(20)] == [[(1, 1)]] * 20
    assert [name for group in groups.values() for name in group.gateway.transactions.prepared.names] == []


@pytest.mark.slow
def test_a_bad_row_fails_the_whole_batch_with_its_own_error(shop, groups):
    for row, sqlstate in {
        "5, 9, 0": "23514",
        "5, 9, NULL": "23502",
        "77, 9, 1": "23503",
        "5, 0, 1": "23505",
    }.items():
        assert error_of(shop, batch(1, f", ({row})")).sqlstate == sqlstate
    assert rows(shop, _TOTALS) == [(0, None)]
    assert [name for group in groups.values() for name in group.gateway.transactions.prepared.names] == []


def test_a_batch_waits_for_a_locked_row_without_staying_prepared(shop, home, groups):
    holder = home.session()
    for sql in (batch(1), "BEGIN", "UPDATE orders SET n = 5 WHERE tenant = 3 AND id = 1"):
        holder.execute(sql)
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(shop.execute, batch(1, _ADD))
        until(lambda: parallel_batches._shared(home.gateway).backoffs["main", "orders"].failures)
        prepared = [name for group in groups.values() for name in group.gateway.transactions.prepared.names]
        holder.execute("COMMIT")
    assert (prepared, waiting.result().rowcount, rows(shop, _TOTALS)) == ([], 20, [(20, 44)])


@pytest.mark.parametrize("kind", [StageBatch, End])
def test_a_lost_reply_does_not_double_a_batch(shop, monkeypatch, kind):
    lost = [OperationalError("the connection was lost", sqlstate="08006", outcome_known=False)]

    def lose(request):
        if isinstance(request, kind) and lost:
            raise lost.pop()

    after_requests(monkeypatch, lose)
    assert (shop.execute(batch(1, _ADD)).rowcount, lost, rows(shop, _TOTALS)) == (20, [], [(20, 20)])


def while_the_first_commits(home, monkeypatch, statements):
    """Let all other statements queue behind the first. Return their counts or SQLSTATEs, and the number of commits."""
    sent, may_go_on = [], threading.Event()
    latest = parallel_batches._shared(home.gateway).commits._latest
    monkeypatch.setattr(shared_commits, "_MAX_WAIT_S", 60)
    after_requests(
        monkeypatch,
        lambda request: request == End(commits=True) and (sent.append(request) or may_go_on.wait(60)),
    )

    def run(sql):
        try:
            return home.session().execute(sql).rowcount
        except Error as error:
            return error.sqlstate

    with ThreadPoolExecutor(len(statements)) as pool:
        first = pool.submit(run, statements[0])
        until(lambda: sent)
        others = pool.map(run, statements[1:])
        until(lambda: [len(commit.batches) for commit in list(latest.values())] == [len(statements) - 1])
        may_go_on.set()
    return [first.result(), *others], len(sent)


@pytest.mark.parametrize(("last", "outcomes", "commits"), [(4, {20: 4}, 2), (0, {20: 3, "23505": 1}, 3)])
def test_waiting_batches_share_a_commit_and_fail_alone(shop, home, monkeypatch, last, outcomes, commits):
    found, count = while_the_first_commits(home, monkeypatch, [*map(batch, (1, 2, 3, last))])
    assert (Counter(found), count) == (outcomes, commits)
    assert rows(shop, _TOTALS) == [(20 * outcomes[20],) * 2]


_KEYS = "(SELECT range AS tenant, {} AS id FROM range(20)) AS s"
_SAME_KEY = "orders.tenant = s.tenant AND orders.id = s.id"


@pytest.mark.slow_except(2)
@pytest.mark.parametrize("is_older", [False, True])
@pytest.mark.parametrize(
    ("sql", "counts", "totals"),
    [
        (f"DELETE FROM orders USING {_KEYS} WHERE {_SAME_KEY}", [20, 0, 7, 20], (0, None)),
        (f"UPDATE orders SET n = n + 1 FROM {_KEYS} WHERE {_SAME_KEY}", [20, 0, 7, 20], (47, 94)),
        (f"INSERT INTO orders SELECT *, 1 FROM {_KEYS} ON CONFLICT DO NOTHING", [0, 20, 13, 0], (80, 80)),
    ],
)
def test_batches_that_share_a_commit_count_their_own_rows(
    shop, home, monkeypatch, sql, counts, totals, is_older
):
    for setup in (batch(1), batch(3), batch(4), "DELETE FROM orders WHERE id = 3 AND tenant % 3 > 0"):
        shop.execute(setup)
    if is_older:  # Such a group ignores the hints, and each statement then runs alone.
        stage = sessions.stage_batch
        monkeypatch.setattr(
            sessions,
            "stage_batch",
            lambda context, submit, request, given: stage(
                context, submit, replace(request, hints=Hint.OPTIONAL_ROWS), given
            ),
        )
    found, commits = while_the_first_commits(
        home, monkeypatch, [sql.format(number) for number in (1, 2, 3, 4)]
    )
    assert (found, rows(shop, _TOTALS)) == (counts, [totals])
    assert (commits > 2) is is_older


def test_a_batch_counts_once_if_ddl_commits_between_its_write_and_its_decision(home, shop, monkeypatch):
    hold, pending = group_writes._hold, [home.gateway.groups.databases["east"]]

    def after_ddl(submit, references):
        if pending and submit.__self__.context.gateway is pending[0].gateway:
            pending.pop().session().execute("CREATE TABLE other (a INT)")
        return hold(submit, references)

    monkeypatch.setattr(group_writes, "_hold", after_ddl)
    assert shop.execute(batch(0, _ADD)).rowcount == 20
    assert not pending
    assert rows(shop, "SELECT min(n), max(n) FROM orders") == [(2, 2)]
