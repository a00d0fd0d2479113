"""The single-row writes that ORMs and sinks generate take the fast path, and give the client what DuckDB would."""

from contextlib import ExitStack
from unittest.mock import patch

import psycopg
import pytest

from duckraft.engine.database import Database
from duckraft.engine.dml.point import execution
from duckraft.proxy.postgres.connection import PostgresConnection
from tests.proxy.server_thread import serving
from tests.support.configurations.groups import linked_groups

pytestmark = pytest.mark.slow_except(1)

_TABLE = (
    "CREATE TABLE t (tenant int, id int, at_ timestamptz, plain timestamp, day date, details jsonb, n int,"
    " PRIMARY KEY (tenant, id)) SHARD BY HASH (tenant)"
)
_INSERT = "INSERT INTO t VALUES (1, %(id)s, %(at)s, %(plain)s, %(day)s, '{\"a\": 1}', 1)"
_TIMES = ["2026-04-01 10:00:00.25", "1969-12-31 23:59:59", "2400-02-29 00:00:00", "infinity"]
_FORMS = {
    "plain": "ON CONFLICT (tenant, id) DO UPDATE SET n = t.n + 1",
    "all columns": "ON CONFLICT (tenant, id) DO UPDATE SET tenant = excluded.tenant, id = excluded.id, n = t.n + 1",
    "constraint": "ON CONFLICT ON CONSTRAINT t_pkey DO UPDATE SET at_ = excluded.at_, n = t.n + 1",
}


@pytest.fixture(params=["server", "groups"])
def connection(request):
    with ExitStack() as stack:
        database, groups = stack.enter_context(Database.open(shards=2)), ""
        if request.param == "groups":
            databases = {name: stack.enter_context(Database.open(shards=1)) for name in ("east", "west")}
            stack.enter_context(linked_groups(database, databases))
            groups = " ON GROUPS (east, west)"
        server = stack.enter_context(serving(database, PostgresConnection))
        with psycopg.connect(
            host="127.0.0.1", port=server.port, user="duckraft", autocommit=True
        ) as connected:
            connected.execute("SET dialect = 'postgresql'")
            connected.execute(_TABLE + groups)
            yield connected


def replies(connection, tail, *, is_binary=False):
    """Upsert each time twice into an empty table, and return the tags and the bytes of the returned values."""
    connection.execute("DELETE FROM t")
    found = []
    for number, text in [*enumerate(_TIMES)] * 2:
        values = {"id": number, "at": text, "plain": text, "day": text[:10]}
        result = connection.execute(f"{_INSERT} {tail}", values, binary=is_binary).pgresult
        found.append((result.command_status, [result.get_value(0, at) for at in range(result.nfields)]))
    return found


def point_writes():
    put = execution._Execution._put
    return patch.object(execution._Execution, "_put", side_effect=put, autospec=True)


@pytest.mark.parametrize("is_binary", [False, True])
@pytest.mark.parametrize(
    ("connection", "form"),
    [*(("server", form) for form in _FORMS), ("groups", "plain")],
    indirect=["connection"],
)
def test_an_upsert_that_returns_times_is_a_point_write(connection, form, is_binary):
    tail = f"{_FORMS[form]} RETURNING *"
    replies(connection, tail, is_binary=is_binary)
    with point_writes() as written:
        found = replies(connection, tail, is_binary=is_binary)
    connection.execute("SET fast_path = off")
    assert found == replies(connection, tail, is_binary=is_binary)
    assert written.call_count == 6  # Python has no infinite time.


@pytest.mark.parametrize("assigned", ["id = excluded.id", "id = excluded.n + 10 * (t.id + 1), n = 2"])
def test_an_upsert_that_assigns_only_its_key_or_changes_it_is_left_to_duckdb(connection, assigned):
    tail = f"ON CONFLICT (tenant, id) DO UPDATE SET {assigned} RETURNING id, n"
    found = replies(connection, tail)
    connection.execute("SET fast_path = off")
    assert found == replies(connection, tail)


@pytest.mark.parametrize("is_binary", [False, True])
@pytest.mark.parametrize(("zone", "count"), [("UTC", 3), ("Asia/Kolkata", 1)])
def test_returned_times_are_in_the_zone_of_the_session(connection, zone, count, is_binary):
    connection.execute(f"SET TimeZone = '{zone}'")
    update = "UPDATE t SET n = 2 WHERE tenant = 1 AND id = %s RETURNING *"

    def updated():
        results = (connection.execute(update, [at], binary=is_binary).pgresult for at in range(len(_TIMES)))
        return [[result.get_value(0, at) for at in range(result.nfields)] for result in results]

    replies(connection, "ON CONFLICT DO NOTHING")
    updated()
    with point_writes() as written:
        found = updated()
    connection.execute("SET fast_path = off")
    assert found == updated()
    assert written.call_count == count  # Python knows the offsets of some years only.


def test_rows_of_several_groups_are_returned_together(connection):
    insert = "INSERT INTO t (tenant, id, at_) VALUES " + ", ".join(
        f"({at}, %(id)s, %(at)s)" for at in range(8)
    )
    for number, time in enumerate(_TIMES * 2):
        result = connection.execute(f"{insert} RETURNING at_", {"id": number, "at": time}).pgresult
        assert [result.get_value(at, 0)[:8] for at in range(result.ntuples)] == [time[:8].encode()] * 8
