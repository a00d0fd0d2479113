"""Writes by value to a distributed table lock only their rows, check their parents, and need few requests."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor

import pytest

from duckraft.engine.dbapi.executemany import run_many
from duckraft.engine.dml.repeated_writes import run_repeated
from duckraft.engine.node_requests import Call, Execute, Hint, LockReferenced
from tests.engine.cluster.distributed import in_process
from tests.engine.gateway.support import error_of, rows
from tests.support.waiting import until

_ON = "ON GROUPS (east, west)"
_INSERT = "INSERT INTO orders VALUES (?, ?, ?)"
_UPSERT = f"{_INSERT} ON CONFLICT (tenant, id) DO UPDATE SET n = orders.n + excluded.n"
_PARENTS = {"reference": f"REFERENCE {_ON}", "co-located": f"SHARD BY HASH (id) {_ON}"}


@pytest.fixture(params=_PARENTS)
def shop(request, home):
    session = home.session()
    session.execute(f"CREATE TABLE tenants (id INT PRIMARY KEY) {_PARENTS[request.param]}")
    session.execute("INSERT INTO tenants FROM range(20)")
    session.execute(
        "CREATE TABLE orders (tenant INT REFERENCES tenants (id), id INT, n INT, PRIMARY KEY (tenant, id))"
        f" SHARD BY HASH (tenant) {_ON}"
    )
    return session


@pytest.fixture
def requests(monkeypatch):
    """Return the list of the requests that groups receive."""
    sent, run = [], in_process._Session._run
    monkeypatch.setattr(
        in_process._Session, "_run", lambda self, one, *rest: sent.append(one) or run(self, one, *rest)
    )
    return sent


def repeat(session, sql, sets):
    return run_repeated(session.context, sql, sets, session.execute)


def warm_up(session, sql=_INSERT):
    for number in range(1000, 1020):
        session.execute(sql, [number % 10, number, 0])


@pytest.mark.slow_except(1)
@pytest.mark.parametrize("sql", [_INSERT, _UPSERT])
def test_one_row_and_its_parent_take_one_request(shop, requests, sql):
    warm_up(shop, sql)
    requests.clear()
    assert shop.execute(sql, [3, 1, 5]).rowcount == 1
    assert [(type(one), len(one.references)) for one in requests] == [(Execute, 1)]
    assert error_of(shop, sql, [77, 1, 5]).sqlstate == "23503"
    assert rows(shop, "FROM orders WHERE id = 1") == [(3, 1, 5)]


@pytest.mark.slow_except(1)
def test_a_deleted_parent_is_missing_at_once(shop):
    warm_up(shop)
    shop.execute(_INSERT, [15, 1, 0])
    shop.execute("DELETE FROM orders WHERE tenant = 15")
    shop.execute("DELETE FROM tenants WHERE id = 15")
    assert error_of(shop, _INSERT, [15, 1, 0]).sqlstate == "23503"
    assert error_of(shop, "INSERT INTO orders VALUES (1, 1, 0), (15, 1, 0), (2, 1, 0)").sqlstate == "23503"
    assert rows(shop, "FROM orders WHERE id = 1") == []


@pytest.mark.slow
@pytest.mark.parametrize(
    "sql", ["INSERT INTO orders VALUES (15, 1, 0)", "INSERT INTO orders VALUES (15, 1, 0), (2, 1, 0)"]
)
def test_a_parent_and_its_new_child_wait_for_each_other(home, shop, sql):
    shop.execute(sql.replace("15", "14"))
    shop.execute("DELETE FROM orders")
    other, delete = home.session(), "DELETE FROM tenants WHERE id = 15"
    other.execute("SET lock_timeout = '50ms'")
    for first, second in ((sql, delete), (delete, sql)):
        shop.execute("BEGIN")
        shop.execute(first)
        assert error_of(other, second).sqlstate == "55P03"
        shop.execute("ROLLBACK")


@pytest.mark.slow
def test_a_transaction_references_its_own_parent(shop):
    warm_up(shop)
    for sql in ("BEGIN", "INSERT INTO tenants VALUES (30)"):
        shop.execute(sql)
    shop.execute(_INSERT, [30, 1, 0])
    shop.execute("DELETE FROM tenants WHERE id = 16")
    assert error_of(shop, _INSERT, [16, 1, 0]).sqlstate == "23503"


@pytest.mark.slow_except(1)
def test_repeated_executions_are_one_request_per_group_with_their_own_counts(shop, requests):
    run_many(shop, _UPSERT, [(number % 20, number, 1) for number in range(0, 100, 2)], is_atomic=False)
    shop.execute("BEGIN")
    requests.clear()
    keys = [(number % 20, number) for number in (*range(100), 4, 5)]
    assert repeat(shop, "UPDATE orders SET n = n + 1 WHERE tenant = ? AND id = ?", keys) == [1, 0] * 50
    assert sum(one.sql.startswith("UPDATE") for one in requests) == 2
    assert rows(shop, "SELECT count(*), sum(n) FROM orders") == [(50, 100)]


@pytest.mark.slow_except(1)
def test_a_group_that_declines_leaves_its_executions_to_the_caller(shop):
    shop.execute(_INSERT, [3, 3, 0])
    shop.execute("BEGIN")
    counts = repeat(shop, _INSERT, [(number % 20, number, 1) for number in range(40)])
    assert counts[3] is None
    assert rows(shop, "SELECT id FROM orders WHERE n = 1 ORDER BY id") == [
        (at,) for at, one in enumerate(counts) if one
    ]
    assert set(counts) == {1, None}


@pytest.mark.slow
def test_older_groups_get_none_of_the_new_requests(shop, requests, monkeypatch):
    monkeypatch.setattr(in_process._Session, "has_batch_requests", False)
    warm_up(shop)
    assert (
        run_many(shop, _UPSERT, [(number % 20, number % 30, 1) for number in range(60)], is_atomic=False)
        == 60
    )
    shop.execute(
        f"INSERT INTO orders VALUES {', '.join(str((number % 20, 50 + number, 1)) for number in range(200))}"
    )
    assert error_of(shop, _INSERT, [77, 1, 5]).sqlstate == "23503"
    assert rows(shop, "SELECT sum(n) FROM orders") == [(260,)]
    assert {Call, LockReferenced} & set(map(type, requests)) == {Call}
    assert not any(getattr(one, "references", ()) or Hint.OPTIONAL_ROWS in one.hints for one in requests)


@pytest.mark.slow_except(2)
@pytest.mark.parametrize(
    "sql",
    [
        "INSERT INTO orders VALUES {} ON CONFLICT (tenant, id) DO UPDATE SET n = excluded.n",
        "UPDATE orders o SET n = s.n FROM (VALUES {}) AS s (tenant, id, n) WHERE (o.tenant, o.id) = (s.tenant, s.id)",
    ],
)
def test_small_writes_of_other_rows_of_the_same_tenants_do_not_wait(home, shop, sql):
    shop.execute("INSERT INTO orders SELECT range % 10, range // 10, 0 FROM range(20)")
    other = home.session()
    other.execute("SET lock_timeout = '50ms'")
    first, second = (sql.format(", ".join(str((tenant, one, 1)) for tenant in range(10))) for one in (0, 1))
    shop.execute("BEGIN")
    assert shop.execute(first).rowcount == other.execute(second).rowcount == 10
    assert error_of(other, first).sqlstate == "55P03"


@pytest.mark.slow
@pytest.mark.parametrize("values", ["({0}, 1, 5)", "({0}, 1, 5), ({0}, 2, 5)"])
def test_a_write_that_waits_for_its_row_does_not_lock_its_parent(home, groups, shop, values):
    upsert = f"INSERT INTO orders VALUES {values} ON CONFLICT (tenant, id) DO UPDATE SET n = excluded.n"
    for tenant in range(3):
        shop.execute(upsert.format(tenant))
    other = home.session()
    for session in (shop, other):
        session.execute("BEGIN")
    shop.execute("DELETE FROM orders WHERE tenant = 1")
    with ThreadPoolExecutor(1) as pool:
        waiting = pool.submit(error_of, other, upsert.format(1))
        until(lambda: any(one.gateway.transactions.locks.has_waiters for one in groups.values()))
        shop.execute("DELETE FROM tenants WHERE id = 1")
        shop.execute("COMMIT")
        assert waiting.result().sqlstate == "23503"


def test_a_group_caches_the_plans_of_a_client_in_either_dialect(home, session):
    session.execute("SET dialect = 'postgresql'")
    for number in range(30):
        session.execute("UPDATE t SET v = $1 WHERE id = 7", [number])
    assert any(
        one._lifecycle.plans.find(one.prepare("UPDATE t SET v = $1 WHERE id = 7"), [0])
        for one in home.gateway.groups.opened
    )


@pytest.mark.parametrize("has_row_locks", [True, False])
def test_an_older_group_locks_the_shard_keys_of_named_rows(shop, monkeypatch, has_row_locks):
    monkeypatch.setattr(in_process._Session, "has_row_locks", has_row_locks)
    shop.execute("BEGIN")
    shop.execute("UPDATE orders SET tenant = 2 WHERE tenant = 1 AND id = 5")
    locked = rows(shop, "SELECT kind FROM duckraft.locks WHERE mode = 'EXCLUSIVE'")
    assert locked == [("row" if has_row_locks else "key",)] * 2


@pytest.mark.parametrize("conflict", ["", "ON CONFLICT DO NOTHING", "ON CONFLICT DO UPDATE SET n = 0"])
def test_returning_is_a_batch_whose_rows_keep_their_order(shop, requests, conflict):
    tenants = [7, 1, 12, 3, 9, 0, 15]
    sql = f"INSERT INTO orders SELECT unnest(?), 1, 1 {conflict} RETURNING tenant, n + ? AS more"
    assert rows(shop, sql, [tenants, 4]) == [(tenant, 5) for tenant in tenants]
    sql = "DELETE FROM orders USING (SELECT unnest(?) AS t) s WHERE tenant = t AND id = 1 RETURNING tenant"
    assert sorted(rows(shop, sql, [tenants])) == sorted(zip(tenants))
    assert not any(isinstance(one, Call) for one in requests)


@pytest.mark.slow_except(1)
@pytest.mark.parametrize("is_in_transaction", [False, True])
@pytest.mark.parametrize("action", ["NOTHING", "UPDATE SET n = 1"])
def test_a_group_checks_the_proposed_row_of_an_upsert_in_postgresqls_dialect(
    home, requests, action, is_in_transaction
):
    home.session().execute(
        f"CREATE TABLE t (id INT PRIMARY KEY, n INT NOT NULL CHECK (n > 0)) SHARD BY HASH (id) {_ON}"
    )
    sql = f"INSERT INTO t VALUES ($1, $2) ON CONFLICT (id) DO {action}"
    for bad, sqlstate in ((0, "23514"), (None, "23502")):
        with home.session() as session:
            session.execute("SET dialect = 'postgresql'")
            if is_in_transaction:
                session.execute("BEGIN")
            for _ in range(5):
                requests.clear()
                session.execute(sql, [7, 1])
            assert [one.sql for one in requests] == [sql]
            assert error_of(session, sql, [7, bad]).sqlstate == sqlstate


@pytest.mark.slow_except(1)
@pytest.mark.parametrize(
    "conflict",
    [
        "(tenant, id) DO UPDATE SET tenant = excluded.tenant, id = excluded.id, n = orders.n + excluded.n",
        "ON CONSTRAINT orders_pkey DO UPDATE SET n = orders.n + excluded.n",
    ],
)
def test_one_row_that_its_group_cannot_get_as_it_is_is_a_batch(shop, requests, conflict):
    for _ in range(3):
        requests.clear()
        assert shop.execute(f"{_INSERT} ON CONFLICT {conflict}", [3, 1, 5]).rowcount == 1
    assert [type(one).__name__ for one in requests] == ["Begin", "StageBatch", "End"]
    assert error_of(shop, f"{_INSERT} ON CONFLICT {conflict}", [77, 1, 5]).sqlstate == "23503"
    assert rows(shop, "FROM orders") == [(3, 1, 15)]
