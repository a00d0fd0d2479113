"""A statement handle is never stale: after any change, it behaves like an uncached statement."""

from __future__ import annotations

import re

import pytest

from duckraft.engine.database import Database
from duckraft.engine.gateway.services.sessions import Client as Identity
from duckraft.proxy.postgres import messages as m
from tests.proxy.postgres.test_prepared_statements import by_protocol, succeed
from tests.proxy.postgres.wire_client import Client

pytestmark = pytest.mark.sql("embedded", "distributed")

SETUP = """
    CREATE TABLE t (tenant int, id int, v int, note text, seen timestamptz, PRIMARY KEY (tenant, id))
        SHARD BY HASH (tenant);
    INSERT INTO t SELECT i % 2, i, i, chr(65 + i::int + 32 * (i % 4 = 1)::int), '2026-01-01 23:00Z' FROM range(8) r(i);
    CREATE ROLE reader; CREATE ROLE stranger; CREATE ROLE team; GRANT team TO reader;
    GRANT SELECT, UPDATE ON t TO team;
    CREATE POLICY own ON t USING (tenant = current_setting('app.tenant')::int);
    CREATE SCHEMA other; CREATE TABLE other.t AS SELECT tenant, id, v + 100 AS v, note, seen FROM t;
    GRANT USAGE ON SCHEMA other TO team; GRANT SELECT, UPDATE ON other.t TO team
"""
STATEMENTS = (
    "SELECT v FROM t WHERE tenant = $1 AND id = 1",
    "SELECT concat_ws(' ', sum(v), max(v) / 2, min(note), max(seen)::date) FROM t WHERE tenant = $1",
    "SELECT concat(sum(v), '01/02/2026'::date) FROM t WHERE tenant = $1 AND id < 6",
    "UPDATE t SET v = v WHERE tenant = $1 AND id = 1",
    "SELECT sum(v) FROM t WHERE id > $1",
)
SECURED = "ALTER TABLE t ENABLE ROW LEVEL SECURITY"
CHANGES = {
    # The first statements run before the handles are made, and the second after. `>` marks those of the reader.
    "drop table": ("", "DROP TABLE t CASCADE"),
    "rename table": ("", "ALTER TABLE t RENAME TO u"),
    "swap tables": (
        "",
        "ALTER TABLE t RENAME TO u; CREATE TABLE t AS SELECT * FROM other.t; GRANT ALL ON t TO team",
    ),
    "view instead": ("", "DROP TABLE t CASCADE; CREATE VIEW t AS FROM other.t; GRANT SELECT ON t TO team"),
    "drop column": ("", "ALTER TABLE t DROP v"),
    "replace column": ("", "ALTER TABLE t DROP v; ALTER TABLE t ADD v int DEFAULT 9"),
    "column type": ("", "ALTER TABLE t ALTER note TYPE int USING id"),
    "truncate": ("", "TRUNCATE t"),
    "shard again": ("", "ALTER TABLE t SHARD BY HASH (id); UPDATE t SET v = v + 1"),
    "macro hides function": ("", "CREATE MACRO concat(a, b) AS 'hidden'"),
    "uncommitted, then committed": ("", "BEGIN; ALTER TABLE t DROP note; COMMIT"),
    "temporary table": ("", ">RESET ROLE; >CREATE TEMP TABLE t AS FROM other.t"),
    "revoke": ("", "REVOKE SELECT ON t FROM team"),
    "revoke update": ("", "REVOKE UPDATE ON t FROM team"),
    "column privileges": ("", "REVOKE SELECT ON t FROM team; GRANT SELECT (tenant, id, v) ON t TO team"),
    "leave role": ("", "REVOKE team FROM reader"),
    "grant": ("REVOKE SELECT ON t FROM team", "GRANT SELECT ON t TO team"),
    "other role": ("", ">SET ROLE stranger"),
    "local role": ("", ">BEGIN; >SET LOCAL ROLE stranger"),
    "local role ends": (">SET ROLE stranger; >BEGIN; >SET LOCAL ROLE reader", ">COMMIT"),
    "enable policies": (">SET app.tenant = 0", SECURED),
    "disable policies": (f">SET app.tenant = 0; {SECURED}", "ALTER TABLE t DISABLE ROW LEVEL SECURITY"),
    "restrictive policy": (SECURED, "CREATE POLICY few ON t AS RESTRICTIVE USING (id > 2)"),
    "alter policy": (SECURED, "ALTER POLICY own ON t USING (id > 2)"),
    "drop policy": (SECURED, "DROP POLICY own ON t"),
    "bypass": (f">SET app.tenant = 0; {SECURED}", "ALTER ROLE reader BYPASSRLS"),
    "other tenant": (SECURED, ">SET app.tenant = 0"),
    "invalid tenant": (SECURED, ">SET app.tenant = 'x'"),
    "local tenant ends": (f"{SECURED}; >BEGIN; >SET LOCAL app.tenant = 0", ">ROLLBACK"),
    "row_security": (SECURED, ">SET row_security = off"),
    "role under policy": (f">RESET ROLE; >SET app.tenant = 0; {SECURED}", ">SET ROLE reader"),
    "search path": ("", ">SET search_path = other"),
    "time zone": ("", ">SET TimeZone = 'Asia/Tokyo'"),
    "date style": (">SET dialect = 'postgresql'", ">SET DateStyle = 'ISO, DMY'"),
    "integer division": ("", ">RESET ROLE; >SET integer_division = true"),
    "read only": ("", ">SET default_transaction_read_only = on"),
}
_WARM_UP_RUNS = 4


def connect(database):
    return Client(database.session(Identity(protocol="embedded")))


def unprepared(client, sql):
    return lambda values: client.say(m.Query(sql.replace("$1", values[0])))


def outcome(answer):
    """Return the first row, command tag or error in an answer. A missing column has several SQLSTATEs."""
    return re.search(r"[DCE]\([^)]*\)", answer)[0].replace("E(42000)", "E(42703)")


@pytest.mark.slow_except(6)
@pytest.mark.parametrize(("before", "change"), CHANGES.values(), ids=list(CHANGES))
def test_a_handle_follows_every_change(database, before, change):
    admin, ways = connect(database), [(way, sql) for way in (by_protocol, unprepared) for sql in STATEMENTS]
    readers, history = [connect(database) for _ in ways], []

    def apply(script):
        for sql in filter(None, map(str.strip, script.split(";"))):
            history.extend([sql[1:]] * (sql[0] == ">"))
            for client in readers if sql[0] == ">" else [admin]:
                succeed(client, sql.lstrip(">"))

    def without_handles(sql):
        database.gateway.derived.clear()
        client = connect(database)
        for earlier in history:
            succeed(client, earlier)
        answer = outcome(unprepared(client, sql)(["1"]))
        client.session.close()
        return answer

    apply(f"{SETUP}; >SET app.tenant = 1; >SET ROLE reader; {before}")
    if "BEGIN" in before + change:  # Their transactions would wait for each other's row.
        ways[3], ways[8] = ways[0], ways[5]
    runs = [_runner(way, client, sql) for (way, sql), client in zip(ways, readers, strict=True)]
    for _ in range(_WARM_UP_RUNS):
        earlier = [run() for run in runs]
    apply(change)
    answers = [run() for run in runs]
    assert answers != earlier
    if not any(one.startswith("E(") for one in answers) or "BEGIN" not in change:
        for _ in range(_WARM_UP_RUNS):  # The plans that are made now must be right too.
            assert [run() for run in runs] == answers
    expected = {sql: without_handles(sql) for sql in {sql for _, sql in ways}}
    assert answers == [expected[sql] for _, sql in ways]


def _runner(way, client, sql):
    """Return a function that runs a statement. One that cannot be prepared yet is sent as text."""
    if way is by_protocol and "E(" in client.say(m.Parse("", sql, ()), m.Sync()):
        way = unprepared
    run = way(client, sql)
    return lambda: outcome(run(["1"]))


@pytest.mark.sql("embedded")
def test_a_routed_query_skips_the_pipeline_also_under_a_policy(database, monkeypatch):
    admin, reader = connect(database), database.session()
    for sql in (*SETUP.split(";"), SECURED):
        succeed(admin, sql)
    handle = reader.prepare("SELECT sum(v) FROM t WHERE id > ?")

    def total(tenant):
        reader.execute(f"SET app.tenant = {tenant}")
        with monkeypatch.context() as patch:
            if handle.plan is not None:
                patch.setattr(reader.context.frontend, "run", None)
            return reader.run(handle, [1]).fetchall()

    reader.execute("SET ROLE reader")
    assert [total(tenant) for tenant in (0, 1, 0, 1, 2)] == [[(12,)], [(15,)], [(12,)], [(15,)], [(None,)]]
    assert handle.plan is not None


@pytest.mark.sql("embedded")
def test_a_string_that_may_name_an_object_is_part_of_the_plan(database):
    admin, reader = connect(database), database.session()
    for sql in SETUP.split(";"):
        succeed(admin, sql)
    reader.execute("SET ROLE reader")
    sql = "SELECT concat('{}', count(*)) FROM t WHERE tenant = {} AND note <> '{}'"
    for tenant in (11, 12, 13):
        reader.execute(sql.format("a", tenant, "x")).fetchall()
    assert reader._lifecycle.plans.find(reader.prepare(sql.format("a", 0, "y")), None) is not None
    assert reader._lifecycle.plans.find(reader.prepare(sql.format("b", 0, "x")), None) is None


def test_a_key_with_a_leading_dot_is_not_taken_for_another_literal():
    with Database.open(shards=4) as database, database.session() as session:
        session.execute("CREATE TABLE d (k DECIMAL(6, 2) PRIMARY KEY, v INT) SHARD BY HASH (k)")
        session.execute("INSERT INTO d SELECT range / 10, 1 FROM range(10)")
        for bound in ("0.5", "0.6", "0.7", "0.8"):
            assert session.execute(f"SELECT count(*) FROM d WHERE k = .5 AND v > {bound}").fetchall() == [
                (1,)
            ]
