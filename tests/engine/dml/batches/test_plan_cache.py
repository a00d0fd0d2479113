"""Statements that differ only in a short list of literals, or in the time, share the plan of their change batch."""

import pytest

from duckraft.engine.database import Database
from duckraft.engine.dml import batch_routing
from duckraft.engine.dml.batches import plan_cache
from tests.engine.cluster.distributed.both import opened
from tests.engine.gateway.support import error_of, rows

_COLUMNS = "(tenant INTEGER, id BIGINT, amount INTEGER CHECK (amount >= 0), at_ TIMESTAMPTZ, PRIMARY KEY (tenant, id))"
_PLACES = {"local": "", "distributed": "ON GROUPS (east, west)"}
_MATCH = "t.tenant = s.tenant AND t.id = s.id"
_FORMS = {
    "delete": "DELETE FROM t WHERE (tenant, id) IN ({keys})",
    "update": "UPDATE t SET amount = amount + 1 WHERE (tenant, id) IN ({keys})",
    "update from": f"UPDATE t SET amount = s.n FROM (VALUES {{rows}}) AS s (tenant, id, n) WHERE {_MATCH}",
    # The fast path for single rows cannot evaluate this function.
    "upsert": "INSERT INTO t (tenant, id, amount) VALUES {rows}"
    " ON CONFLICT (tenant, id) DO UPDATE SET amount = gcd(excluded.amount, 12)",
}


@pytest.fixture(params=_PLACES)
def both(request):
    with opened("east", "west") as pair:
        pair.create("t", _COLUMNS, f"SHARD BY HASH (tenant) {_PLACES[request.param]}")
        pair.change("INSERT INTO t SELECT range % 10, range, 1, NULL FROM range(0, 600, 3)")
        yield pair


@pytest.fixture
def planned(monkeypatch):
    """Return the list of the statements that are planned as change batches."""
    texts, plan = [], plan_cache._plan
    monkeypatch.setattr(plan_cache, "_plan", lambda *given: texts.append(given[2].text) or plan(*given))
    return texts


def listing(form, ids):
    return _FORMS[form].format(
        keys=", ".join(str((one % 10, one)) for one in ids),
        rows=", ".join(str((one % 10, one, one)) for one in ids),
    )


@pytest.mark.slow_except(4)
@pytest.mark.parametrize("dialect", ["duckdb", "postgresql"])
@pytest.mark.parametrize("form", _FORMS)
def test_short_lists_of_any_length_share_a_plan(both, planned, form, dialect):
    both.session.execute(f"SET dialect = '{dialect}'")
    both.change(listing(form, range(10)))
    planned.clear()
    for count in (10, 11, 20):
        both.change(listing(form, range(10 * count, 11 * count)))
    assert planned == []
    both.check("SELECT tenant, id, amount FROM t")


def test_a_short_list_that_fails_reports_duckdbs_error_and_changes_nothing(both):
    both.change(listing("update from", range(10)))
    assert (
        error_of(both.session, listing("update from", range(10)).replace("6, 6)", "6, -6)")).sqlstate
        == "23514"
    )
    both.check("SELECT tenant, id, amount FROM t")


def test_a_short_list_of_other_values_than_keys_is_a_filter(both):
    both.change("UPDATE t SET amount = 2 WHERE amount IN (1, 5) AND tenant = 3 AND id IN (3, 33, 34)")
    both.change("UPDATE t SET amount = (id IN (3, 63))::INT + 7 WHERE tenant = 3 AND id IN (3, 93)")
    both.change("DELETE FROM t WHERE id NOT IN (3, 33) AND tenant = 3 AND id IN (3, 63)")
    both.change("DELETE FROM t WHERE tenant = 6 AND id IN (6, 36) OR id = 9")
    both.check("SELECT tenant, id, amount FROM t")


def test_a_list_that_is_no_list_of_keys_is_planned_once_at_most(both, planned):
    both.change("UPDATE t SET amount = 2 WHERE amount IN (1, 5) AND tenant = 3")
    assert not [text for text in planned if "rows handed in" in text]


@pytest.mark.parametrize("more", [0, 400])
def test_a_list_in_a_subquery_is_compared_with_the_subquerys_column(both, more):
    listed = ", ".join(["'3.4'", *(f"'{100 + one}'" for one in range(1 + more))])
    keys = f"SELECT 3, 3 FROM (SELECT 3::DOUBLE AS id) WHERE id IN ({listed})"
    both.change(f"DELETE FROM t WHERE (tenant, id) IN ({keys})")
    both.check("SELECT tenant, id FROM t")


def test_a_list_in_a_comment_is_ignored(both):
    both.change("DELETE -- id in (1, 2)\nFROM t WHERE tenant = 3 AND id IN (3, 33)")


def test_short_lists_with_a_serial_key_become_point_writes(session):
    session.execute("CREATE SEQUENCE ids")
    session.execute("CREATE TABLE s (id INT PRIMARY KEY DEFAULT nextval('ids'), v INT)")
    for number in range(8):
        session.execute(f"INSERT INTO s (v) VALUES ({number}), (0)")
    assert session.context.execution.is_point


@pytest.mark.parametrize(("mark", "parameters"), [("7", None), ("$1", [7]), ("$n", {"n": 7})])
def test_a_batch_that_stores_the_time_is_planned_once_and_has_one_time(both, planned, mark, parameters):
    sql = (
        "INSERT INTO t (tenant, id, amount) SELECT range % 10, range, 0 FROM range(0, 600, 3)"
        f" ON CONFLICT DO UPDATE SET amount = {mark}, at_ = now()"
    )
    both.session.execute(sql, parameters)
    planned.clear()
    ((before,),) = rows(both.session, "SELECT epoch_us(now())")
    assert both.session.execute(sql, parameters).rowcount == 200
    found = "SELECT count(DISTINCT at_), min(epoch_us(at_)) >= ?, sum(amount) FROM t"
    assert (planned, rows(both.session, found, [before])) == ([], [(1, True, 1400)])


@pytest.fixture
def overtaken(monkeypatch):
    """Return a function that runs a batch, and commits DDL after it has resolved its table. It returns the session."""

    def run(ddl):
        waiting, is_one_off = [ddl], batch_routing._is_one_off

        def after_ddl(*given):
            while waiting:
                database.session().execute(waiting.pop())
            return is_one_off(*given)

        monkeypatch.setattr(batch_routing, "_is_one_off", after_ddl)
        session.execute(listing("upsert", range(10)))
        return session

    with Database.open(shards=2, threads=1) as database, database.session() as session:
        session.execute(f"CREATE TABLE t {_COLUMNS} SHARD BY HASH (tenant)")
        yield run


def test_a_batch_that_ddl_overtakes_does_not_make_later_ones_drop_a_new_column(overtaken):
    session = overtaken("ALTER TABLE t ADD COLUMN extra INTEGER")
    session.execute("UPDATE t SET extra = 7")
    session.execute(listing("upsert", range(10)))
    assert rows(session, "SELECT count(*), sum(extra) FROM t") == [(10, 70)]


@pytest.mark.parametrize("columns", ["id", "tenant, amount"])
def test_a_batch_that_ddl_overtakes_does_not_make_later_ones_ignore_a_new_key(overtaken, columns):
    session = overtaken(f"CREATE UNIQUE INDEX new ON t ({columns})")
    repeated = "INSERT INTO t (tenant, id, amount) VALUES (1, 100, 1), (3, 2, 50)"
    assert error_of(session, repeated).sqlstate == "23505"
    assert rows(session, "SELECT count(*) FROM t") == [(10,)]
