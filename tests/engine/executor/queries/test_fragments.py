"""A replication group runs fragments, and stores the rows that are shuffled to it."""

from __future__ import annotations

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from unittest.mock import patch

import pyarrow as pa
import pytest

from duckraft.engine.adapter import row_buffer
from duckraft.engine.database import Database
from duckraft.engine.errors import Error, QueryCanceledError
from duckraft.engine.executor.privileges import permission
from duckraft.engine.executor.queries.fragments import over_shards
from duckraft.engine.gateway.services.sessions import Client
from duckraft.engine.node_requests import Execute, Hint
from duckraft.engine.session import Session
from duckraft.engine.tasks import complete
from duckraft.engine.wal.rows import INPUT_ROWS
from tests.support.waiting import until

COORDINATOR = Client("", "lines", identity="", node="n1")
TOTAL = Execute('SELECT sum(k) FROM (SELECT "k" FROM "main"."T ""1")', hints=Hint.PLANNED | Hint.BOUND)


@pytest.fixture
def database() -> Iterator[Database]:
    with Database.open(None, shards=2) as database:
        session = database.session()
        session.execute('CREATE TABLE "T ""1" (k INTEGER, "a, b" VARCHAR, c DATE) SHARD BY HASH (k)')
        session.execute('INSERT INTO "T ""1" SELECT range, range, NULL FROM range(10)')
        yield database


def test_a_projection_of_a_table_reads_its_shards(database: Database) -> None:
    sql = 'SELECT sum(t.k), max(t."a, b") FROM (SELECT "k", "a, b" FROM "main"."T ""1") AS t'
    text = over_shards(sql, database.gateway.catalog)
    assert text.count('SELECT "k", "a, b" FROM') == 2
    database.gateway.transactions.flush_memtables()
    assert database.gateway.instance.cursor().execute(text).fetchall() == [(45, "9")]


def test_a_scan_that_needs_no_column_reads_none(database):
    text = over_shards('SELECT count(*) FROM (SELECT true FROM "main"."T ""1")', database.gateway.catalog)
    assert text.count("SELECT true FROM") == 2
    database.gateway.transactions.flush_memtables()
    assert database.gateway.instance.cursor().execute(text).fetchall() == [(10,)]


@pytest.mark.parametrize(
    "sql",
    [
        """SELECT '(SELECT "k" FROM "main"."T ""1")'""",
        'FROM (SELECT "k" FROM "main"."T ""1" LIMIT 1)',
        'FROM (SELECT DISTINCT "c" FROM "main"."T ""1")',
        'FROM (SELECT max("k") FROM "main"."T ""1")',
        """SELECT 'it''s', '(SELECT "k" FROM "main"."T ""1")'""",
        """SELECT 1 AS "it's", '(SELECT "k" FROM "main"."T ""1")'""",
        'FROM (SELECT "k" FROM "temp"."T ""1")',
    ],
)
def test_anything_else_stays_as_it_is(database: Database, sql: str) -> None:
    assert over_shards(sql, database.gateway.catalog) == sql


def on_snapshot(database: Database, client: Client = COORDINATOR) -> Session:
    session = database.session(client)
    session.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
    return session


def test_a_fragment_reads_the_snapshot_without_being_checked_again(database: Database) -> None:
    session, other = on_snapshot(database), database.session()
    assert complete(session.submit([TOTAL])).fetchall() == [(45,)]
    other.execute('DELETE FROM "T ""1"')
    with patch.object(permission, "authorize", side_effect=AssertionError):
        assert complete(session.submit([TOTAL])).fetchall() == [(45,)]


def test_ddl_yields_to_fragments_that_lock_its_tables_in_another_order(database: Database) -> None:
    database.session().execute("CREATE TABLE a (k INTEGER)")
    reader = on_snapshot(database)
    complete(reader.submit([TOTAL])).close()
    lock = Execute('LOCK TABLE a, "T ""1" IN ACCESS SHARE MODE', hints=Hint.FOR_DDL)
    with ThreadPoolExecutor() as pool, reader:
        ddl = pool.submit(complete, database.session(COORDINATOR).submit([lock]))
        until(lambda: database.gateway.transactions.locks.has_waiters)
        assert reader.execute("FROM a").fetchall() == []
    assert ddl.result().tag == "LOCK"


def test_a_fragment_sees_the_writes_of_its_transaction(database: Database) -> None:
    session = on_snapshot(database)
    session.execute('INSERT INTO "T ""1" (k) VALUES (100)')
    assert complete(session.submit([TOTAL])).fetchall() == [(145,)]


def test_markers_give_a_forwarded_user_no_privilege(database: Database) -> None:
    database.session().execute("CREATE USER ann PASSWORD 'a long password'")
    session = on_snapshot(
        database, Client("ann", "lines", identity=database.gateway.access.identity_of("ann"), node="n2")
    )
    with pytest.raises(Error) as raised:
        session.execute(TOTAL.sql.replace(" ", " /* planned */ /* bound */ ", 1))
    assert raised.value.sqlstate == "42501"


@pytest.mark.parametrize(("room_bytes", "kind"), [(1 << 20, "VIEW"), (100, "LOCAL TEMPORARY")])
@pytest.mark.parametrize("hint", [Hint.NONE, Hint.BROADCAST])
def test_shuffled_rows_need_a_table_only_if_many_and_end_with_the_snapshot(
    database: Database, room_bytes: int, kind: str, hint: Hint
) -> None:
    session, rows = on_snapshot(database), pa.table({"n": range(100)}).to_reader(10)
    sql = f'CREATE OR REPLACE TEMP TABLE temp."move_1" AS SELECT * FROM "{INPUT_ROWS}"'
    with patch.object(row_buffer, "_MAX_BYTES", room_bytes):
        assert (
            complete(session.submit([Execute(sql, None, Hint.MOVED_ROWS | hint)], None, rows)).rowcount == 100
        )
    fragment = Execute('SELECT sum(n) FROM temp."move_1"', hints=Hint.PLANNED | Hint.BOUND)
    assert complete(session.submit([fragment])).fetchall() == [(4950,)]
    listed = "SELECT table_type FROM information_schema.tables WHERE table_name = 'move_1'"
    connection = session.context.connections.gateway
    assert connection.execute(listed).fetchall() == [(kind,)]
    session.execute("ROLLBACK")
    assert connection.execute(listed).fetchall() == []


def test_a_cancel_stops_incoming_shuffled_rows(database: Database) -> None:
    session, batch = on_snapshot(database), pa.record_batch({"n": [1]})

    def batches() -> Iterator[pa.RecordBatch]:
        yield batch
        session.cancel()
        yield batch
        raise AssertionError("read after the cancel")

    sql = f'CREATE OR REPLACE TEMP TABLE temp."move_1" AS SELECT * FROM "{INPUT_ROWS}"'
    with pytest.raises(QueryCanceledError):
        complete(
            session.submit(
                [Execute(sql, None, Hint.MOVED_ROWS)],
                None,
                pa.RecordBatchReader.from_batches(batch.schema, batches()),
            )
        )
