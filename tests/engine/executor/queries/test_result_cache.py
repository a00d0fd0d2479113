"""A cached result differs from a computed one only in latency."""

from __future__ import annotations

import math
import random
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, date, datetime, timedelta, timezone
from decimal import Decimal
from pathlib import Path
from typing import Any

import duckdb
import pandas as pd
import psycopg
import pytest

import duckraft
from duckraft.engine.adapter.returning import texts
from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.executor.queries import result_cache
from duckraft.engine.gateway.connections import SessionConnections
from duckraft.engine.gateway.results.lossless import lossless
from duckraft.engine.gateway.results.query_start import always, exact_arrow
from duckraft.engine.gateway.services.sessions import Client
from duckraft.engine.session import Session
from duckraft.proxy.postgres.connection import PostgresConnection
from tests.engine.cluster.distributed.in_process import InProcess
from tests.engine.cluster.replication.in_process import Members
from tests.proxy.server_thread import serving

pytestmark = pytest.mark.slow

ON = "SET GLOBAL result_cache_size = '8MB'"
TOTAL = "SELECT sum(v) FROM t"
TABLE = "CREATE TABLE t (id BIGINT PRIMARY KEY, v INTEGER)"
FILL = "INSERT INTO t SELECT i, 1 FROM range(30) r(i)"


def run(session: Session, *statements: str) -> list[Any]:
    """Run the statements, and return the rows of the last one."""
    return [session.execute(sql).fetchall() for sql in statements][-1]


def hits(database: Database) -> int:
    assert database.gateway.result_cache is not None
    return database.gateway.result_cache.outcomes["hit"]


def asked(session: Session, sql: str, parameters: Any = None) -> tuple[list[Any], bool]:
    """Return the rows, and whether they came from the cache."""
    before = hits(session.database)
    return session.execute(sql, parameters).fetchall(), hits(session.database) > before


@pytest.fixture
def filled(session: Session) -> Session:
    """Enable the cache, and warm it with the total."""
    run(session, f"{TABLE} SHARD BY RANGE (id) (VALUES LESS THAN (10), VALUES LESS THAN (20), MAXVALUE)")
    run(session, FILL, ON, TOTAL)
    return session


@pytest.mark.not_slow
def test_the_cache_is_off_until_sized_and_a_session_can_opt_out(session: Session) -> None:
    run(session, TABLE, FILL, TOTAL, TOTAL)
    assert session.database.gateway.result_cache is None
    run(session, ON)
    other = session.database.session()
    assert [asked(session, TOTAL), asked(other, f"{TOTAL};")] == [([(30,)], False), ([(30,)], True)]
    run(other, "SET result_cache = off")
    assert [asked(other, TOTAL)[1], asked(session, TOTAL)[1]] == [False, True]
    run(session, "RESET result_cache_size")
    assert not asked(session, TOTAL)[1]
    assert session.database.gateway.result_cache.used_bytes == 0


@pytest.mark.not_slow
@pytest.mark.parametrize("value", ["'10'", "'1.5GB'", "'-1MB'", "'much'", "''"])
def test_an_invalid_size_is_rejected(session: Session, value: str) -> None:
    with pytest.raises(Error, match="result_cache_size") as raised:
        session.execute(f"SET result_cache_size = {value}")
    assert raised.value.sqlstate == "22023"


@pytest.mark.parametrize("condition", ["id = 3", "id < 4 AND id > 2", "id IN (3, 11) AND abs(v * id) < 11"])
def test_a_cached_result_survives_writes_to_unrelated_shards(filled: Session, condition: str) -> None:
    sql = f"{TOTAL} WHERE {condition}"
    for value in (2, 3):  # The second time its shape is known.
        run(filled, sql, f"UPDATE t SET v = {value} WHERE id = 25")
        assert asked(filled, sql) == ([(value - 1,)], True)
        run(filled, f"UPDATE t SET v = {value} WHERE id = 3")
        assert asked(filled, sql) == ([(value,)], False)


@pytest.mark.not_slow
def test_an_answer_by_a_unique_key_depends_on_every_shard(filled: Session) -> None:
    run(filled, "CREATE TABLE u (id INTEGER PRIMARY KEY, mail VARCHAR UNIQUE)")
    for number in range(6):
        sql = f"SELECT id FROM u WHERE mail = 'm{number}'"
        assert run(filled, sql, sql) == []
        assert run(filled, f"INSERT INTO u VALUES ({number}, 'm{number}')", sql) == [(number,)]


@pytest.mark.parametrize(
    "change",
    [
        [
            "BEGIN",
            "UPDATE t SET v = 2 WHERE id IN (1, 25)",
            "PREPARE TRANSACTION 'p'",
            TOTAL,
            "COMMIT PREPARED 'p'",
        ],
        ["ALTER TABLE t SHARD BY HASH (id) SHARDS 2", TOTAL, "UPDATE t SET v = 3 WHERE id = 25"],
        ["CREATE OR REPLACE TABLE t AS SELECT 32 AS v"],
        ["TRUNCATE t", TOTAL, "INSERT INTO t VALUES (1, 32)"],
        [
            "BEGIN",
            "ALTER TABLE t DROP v",
            "ALTER TABLE t ADD v INTEGER DEFAULT 9",
            TOTAL,
            "ROLLBACK",
            TOTAL,
            "UPDATE t SET v = 3 WHERE id = 0",
        ],
        [
            "CREATE TABLE u (id INTEGER) REFERENCE",
            "CREATE TRIGGER more AFTER INSERT ON u FOR EACH STATEMENT UPDATE t SET v = 3 WHERE id = 25",
            TOTAL,
            "INSERT INTO u VALUES (1)",
        ],
        ["CREATE MACRO sum(x) AS count(x) + 2"],
        ["CREATE TEMP TABLE t AS SELECT 32 AS v"],
        ["CREATE TEMP MACRO sum(x) AS count(x) + 2"],
        ["CREATE SCHEMA s", "CREATE TABLE s.t AS SELECT 32 AS v", TOTAL, "SET search_path = 's'"],
    ],
)
def test_every_change_that_affects_a_result_invalidates_it(filled: Session, change: list[str]) -> None:
    assert run(filled, *change, TOTAL) == run(filled, TOTAL) == [(32,)]


@pytest.mark.not_slow
def test_session_state_does_not_leak_to_other_sessions(filled: Session) -> None:
    other = filled.database.session()
    run(other, "CREATE TEMP TABLE t AS SELECT 32 AS v")
    assert [run(one, TOTAL) for one in (filled, other, filled, other)] == [[(30,)], [(32,)]] * 2


def test_a_transaction_uses_it_until_it_has_written(filled: Session) -> None:
    run(filled, "BEGIN")
    assert asked(filled, TOTAL) == ([(30,)], True)
    run(filled, "INSERT INTO t VALUES (100, 5)")
    assert [asked(filled, TOTAL) for _ in range(2)] == [([(35,)], False)] * 2
    assert run(filled.database.session(), TOTAL) == [(30,)]
    with pytest.raises(Error):
        run(filled, "SELECT error('no')")
    with pytest.raises(Error) as raised:
        run(filled, TOTAL)
    assert raised.value.sqlstate == "25P02"
    assert run(filled, "ROLLBACK", TOTAL) == [(30,)]


@pytest.mark.not_slow
def test_repeatable_read_keeps_its_snapshot_and_does_not_share_it(filled: Session) -> None:
    other = filled.database.session()
    run(other, "BEGIN ISOLATION LEVEL REPEATABLE READ", TOTAL)
    run(filled, "DELETE FROM t WHERE id = 1")
    assert [run(one, TOTAL) for one in (other, filled, other, filled)] == [[(30,)], [(29,)]] * 2


def test_serializable_locks_what_it_reads(filled: Session) -> None:
    run(filled.database.session(), "BEGIN ISOLATION LEVEL SERIALIZABLE", TOTAL)
    with pytest.raises(Error) as raised:
        run(filled, "SET lock_timeout = '20ms'", "DELETE FROM t")
    assert raised.value.sqlstate == "55P03"


def test_privileges_are_checked_first(filled: Session) -> None:
    run(filled, "CREATE USER ann", "GRANT SELECT ON t TO ann")
    ann = filled.database.session(client=Client(protocol="lines", user="ann"))
    run(filled, TOTAL)
    assert asked(ann, TOTAL) == ([(30,)], True)
    run(filled, "REVOKE SELECT ON t FROM ann", TOTAL)
    for sql in (TOTAL, "SET result_cache_size = '1GB'"):
        with pytest.raises(Error) as raised:
            run(ann, sql)
        assert raised.value.sqlstate == "42501"


@pytest.mark.not_slow
def test_parameters_are_distinguished_by_type_and_value(filled: Session) -> None:
    sql = "SELECT DISTINCT typeof($1), CAST($1 AS VARCHAR) FROM t"
    noon = datetime(2026, 1, 1, 12)
    values = [
        *(
            1,
            True,
            1.0,
            Decimal(1),
            Decimal("1.0"),
            "1",
            b"1",
            0.0,
            -0.0,
            None,
            [1],
            [True],
            {"a": 1},
            {"b": 1},
        ),
        *(
            noon,
            noon.replace(tzinfo=UTC),
            noon.replace(tzinfo=timezone(timedelta(hours=1))),
            date(2026, 1, 1),
        ),
        *(duckdb.Value(1, duckdb.sqltype(kind)) for kind in ("TINYINT", "BIGINT")),
    ]
    values += [math.nan, -math.nan]
    first = [asked(filled, sql, [value]) for value in values]
    assert not any(is_hit for _, is_hit in first)
    assert [asked(filled, sql, [value]) for value in values] == [(rows, True) for rows, _ in first]
    assert [asked(filled, sql, [bytearray(b"1")])[1] for _ in range(2)] == [False, False]


@pytest.mark.not_slow
def test_a_parameter_bound_to_a_variable_is_not_cached(filled: Session) -> None:
    sql = "SELECT count(*) FROM t WHERE id < $High"
    for value in (3, 5):
        run(filled, f"SET VARIABLE high = {value}")
        assert asked(filled, sql) == ([(value,)], False)
    assert [asked(filled, sql, {"High": 7}) for _ in range(2)] == [([(7,)], False), ([(7,)], True)]


def test_another_sessions_settings_invalidate_nothing(filled: Session) -> None:
    run(filled.database.session(), "SET TimeZone = 'Asia/Tokyo'")
    assert asked(filled, TOTAL)[1]


def test_every_type_is_the_same_cached_and_uncached(filled: Session) -> None:
    run(filled, "SET TimeZone = 'Asia/Tokyo'")
    for name, kind, *_ in run(filled, "DESCRIBE FROM test_all_types()"):
        sql = f'SELECT "{name}" FROM test_all_types(), t WHERE id = 1'

        def answer(wants: Any, sql: str = sql) -> Any:
            try:
                result = filled.execute(sql, arrow=wants)
                if not result.comes_as_arrow:
                    return result.columns, result.rowcount, repr(result.fetchall())
                table = result.fetch_arrow_table()
            except Error as error:
                return error.sqlstate
            return result.columns, table.schema, table.to_string(preview_cols=1)

        for wants in (None, always, exact_arrow, lossless, texts):
            assert answer(wants) == answer(wants), kind
    assert hits(filled.database) > 150


@pytest.fixture
def program() -> Iterator[duckraft.Connection]:
    with duckraft.connect(shards=2) as connection:
        connection.execute(TABLE).execute(FILL).execute(ON).commit()
        yield connection


def outcomes(connection: duckraft.Connection) -> dict[str, int]:
    sql = "SELECT labels['outcome'], value FROM duckraft.metrics WHERE name = 'duckraft_result_cache_queries_total'"
    return dict(connection.execute(sql).fetchall())


@pytest.mark.not_slow
@pytest.mark.parametrize("last", ["DATE '2026-01-01'", "TIMESTAMP 'infinity'", "[id]"])
def test_a_program_gets_the_same_frames_and_tables(program: duckraft.Connection, last: str) -> None:
    sql = f"SELECT id, nullif(v, id), id / 4, id::DECIMAL(9, 2), 'x' || id, sum(v) OVER (), {last} FROM t ORDER BY 1"
    program.execute("SET result_cache = off")
    frame, table, rows = (
        program.execute(sql).df(),
        program.execute(sql).fetch_arrow_table(),
        program.execute(sql).fetchall(),
    )
    program.execute("SET result_cache = on")
    for _ in range(3):
        pd.testing.assert_frame_equal(program.execute(sql).df(), frame)
    assert program.execute(sql).fetch_arrow_table() == table
    program.execute(sql).fetchall().clear()
    assert program.execute(sql).fetchall() == rows
    assert outcomes(program).get("hit", 0) == (4 if "2026" in last else 0)


def test_one_row_is_cached_but_python_frames_and_functions_are_not(
    program: duckraft.Connection,
) -> None:
    assert [program.execute(TOTAL).fetchone() for _ in range(2)] == [(30,)] * 2
    for number in range(2):
        frame = pd.DataFrame({"n": [number]})  # noqa: F841  (the query reads it)
        assert program.execute("SELECT max(n) FROM frame, t").fetchall() == [(number,)]
    numbers = iter(range(100))
    program.create_function("abs", lambda _: next(numbers), ["INTEGER"], "INTEGER")
    assert len({program.execute("SELECT abs(v) FROM t WHERE id = 1").fetchone() for _ in range(2)}) == 2
    assert outcomes(program)["hit"] == 1


@pytest.mark.not_slow
@pytest.mark.parametrize("wants", [None, always])
def test_a_large_result_streams_and_is_not_cached(filled: Session, wants: Any) -> None:
    for _ in range(2):
        result = filled.execute("SELECT id * 10000 + i FROM t, range(10000) r(i)", arrow=wants)
        assert result.streaming
        values = result.fetch_arrow_table()[0].to_pylist() if wants else [value for (value,) in result]
        assert sorted(values) == list(range(300_000))
    assert hits(filled.database) == 0


def test_an_abandoned_or_failed_result_is_not_cached(filled: Session) -> None:
    sql = "SELECT id FROM t, range(200)"
    filled.execute(sql).fetchmany(10)
    assert len(run(filled, sql)) == 6000
    for _ in range(2):
        with pytest.raises(Error, match="onver"):
            run(filled, "SELECT CAST(if(id = 29 AND i = 199, 'x', '1') AS INTEGER) FROM t, range(200) r(i)")


def test_rows_fetched_after_a_commit_are_not_cached_as_current(filled: Session) -> None:
    sql = f"{TOTAL} WHERE v > 0"
    result = filled.execute(sql)
    run(filled.database.session(), "DELETE FROM t WHERE id = 1")
    assert result.fetchall() == [(30,)]
    assert run(filled, sql) == [(29,)]


@pytest.mark.not_slow
def test_explain_and_statistics_report_cache_use(filled: Session) -> None:
    def told(sql: str) -> str:
        return run(filled, f"EXPLAIN ANALYZE {sql}")[2][0].removeprefix("  result cache: ")

    assert told(TOTAL) == "hit"
    run(filled, TOTAL, "DELETE FROM t WHERE id = 1")
    assert told(TOTAL) == "miss (a shard has changed)"
    assert told("SELECT now() FROM t") == "bypass (it calls now)"
    assert run(filled, f"SELECT calls, rows FROM duckraft.statements WHERE statement = '{TOTAL}'") == [(2, 2)]


@pytest.mark.parametrize("binary", [False, True])
def test_a_postgresql_client_gets_the_same_results(filled: Session, binary: bool) -> None:
    columns = "id / 7, DATE '2026-01-01' + v, TIMESTAMPTZ '2026-01-01 12:00+00', INTERVAL 1 MONTH, [id]"
    with (
        serving(filled.database, PostgresConnection) as server,
        psycopg.connect(host="127.0.0.1", port=server.port, user="duckraft", dbname="duckraft") as client,
    ):
        for sql in (
            f"SELECT {columns} FROM t WHERE id > %s ORDER BY id",
            "SELECT DATE '2026-01-01' + v FROM t WHERE id = %s",
        ):
            before = hits(filled.database)
            answers = [client.execute(sql, [3], binary=binary).fetchall() for _ in range(8)]
            assert answers == answers[:1] * 8
            assert hits(filled.database) - before >= 5


def test_replay_invalidates_a_followers_cache(tmp_path: Path) -> None:
    with Members(tmp_path, count=2) as members:
        primary = members.primary()
        (follower,) = (one for one in members.running.values() if one is not primary)
        follower.run(ON)
        for sql, total in [
            ("CREATE TABLE t AS SELECT 1 AS v", 1),
            ("INSERT INTO t VALUES (2)", 3),
            ("ALTER TABLE t ALTER v TYPE BIGINT USING v * 2", 6),
        ]:
            primary.run(sql)
            follower.caught_up()
            assert follower.run(TOTAL) == follower.run(TOTAL) == [(total,)]
        assert hits(follower.database) > 0


def test_distributed_results_are_cached_until_the_tables_change(database: Database) -> None:
    with Database.open(shards=1) as group:
        database.gateway.groups = InProcess({"east": group})
        with database.session() as session:
            run(session, f"{TABLE} SHARD BY HASH (id) ON GROUPS (east)", FILL, ON)
            assert run(session, TOTAL, TOTAL, "DELETE FROM t WHERE id = 1", TOTAL) == [(29,)]
        assert hits(database) == 1


_TABLES = {
    "CREATE TABLE t (id BIGINT PRIMARY KEY, who INTEGER, v INTEGER)": " SHARD BY HASH (id)",
    "CREATE TABLE r (who INTEGER PRIMARY KEY, factor INTEGER)": " REFERENCE",
    "INSERT INTO t SELECT i, i % 2, i FROM range(12) r(i)": "",
    "INSERT INTO r VALUES (0, 1), (1, 1)": "",
    "CREATE MACRO more(x) AS x + (SELECT factor FROM r WHERE who = 0)": "",
    "CREATE VIEW w AS SELECT who, v FROM t": "",
}
_BY_WRITER = [
    "SELECT who, count(*), sum(v) FROM t GROUP BY who",
    "SELECT who, sum(v * factor) FROM t JOIN r USING (who) GROUP BY who",
    "SELECT who, v * factor FROM t JOIN r USING (who) WHERE id = 2",
    "SELECT who, count(*) FROM t WHERE v > 900 GROUP BY who",
    "SELECT who, max(v) FROM w GROUP BY who",
]
"""Each row depends on what one writer has done."""
_QUERIES = [*_BY_WRITER, "SELECT more(v), v / 2 FROM t WHERE id = 3", "SELECT hour(to_timestamp(v)) FROM w"]


def _change(chance: random.Random, who: int, step: int) -> str:
    key = chance.randrange(6) * 2 + who
    return chance.choice(
        [
            f"INSERT INTO t VALUES ({100 + step * 2 + who}, {who}, {step})",
            f"UPDATE t SET v = {chance.choice([step, step, 1000])} WHERE id = {key}",
            f"UPDATE t SET v = v + 1 WHERE id IN ({key}, {key + 2}, {key + 4})",
            f"DELETE FROM t WHERE id = {100 + chance.randrange(step + 1) * 2 + who}",
            f"UPDATE r SET factor = {step} WHERE who = {who}",
        ]
    )


def _both(database: Database) -> duckdb.DuckDBPyConnection:
    plain = duckdb.connect()
    for sql, clause in _TABLES.items():
        run(database.session(), sql + clause)
        plain.execute(sql)
    run(database.session(), ON)
    return plain


def _differs(database: Database, seed: int) -> str | None:
    """Return the first query that differs from plain DuckDB, amid writes, DDL and settings from two sessions."""
    chance, plain = random.Random(seed), _both(database)
    pairs = [(database.session(), plain.cursor()) for _ in range(2)]
    for step in range(25):
        ours, theirs = chance.choice(pairs)
        others = [
            f"CREATE OR REPLACE VIEW w AS SELECT who, v + {step} AS v FROM t",
            f"CREATE OR REPLACE MACRO more(x) AS x * {step}",
            f"SET SESSION TimeZone = '{chance.choice(['Asia/Tokyo', 'America/Lima'])}'",
        ]
        sql = chance.choice(others) if chance.random() < 0.2 else _change(chance, chance.randrange(2), step)
        run(ours, sql)
        theirs.execute(sql).fetchall()
        for query in _QUERIES:
            for ours, theirs in pairs:
                if sorted(run(ours, query)) != sorted(theirs.execute(query).fetchall()):
                    return query
    return None


def test_results_match_duckdb(database: Database) -> None:
    seed = random.randrange(1 << 30)
    assert _differs(database, seed) is None, seed
    assert hits(database) > 50


def _only_read(context: Any, *_: object) -> set[int]:
    return set(context.execution.shards)


@pytest.mark.parametrize(
    ("owner", "name", "fault"),
    [(result_cache, "_needed", _only_read), (SessionConnections, "settings_digest", lambda *_: "")],
)
def test_a_planted_fault_is_found(
    database: Database, monkeypatch: pytest.MonkeyPatch, owner: object, name: str, fault: Callable[..., Any]
) -> None:
    monkeypatch.setattr(owner, name, fault)
    assert _differs(database, seed=1) is not None


def test_results_are_linearizable_under_concurrent_writes(database: Database) -> None:
    chance, plain, steps = random.Random(random.randrange(1 << 30)), _both(database), 30

    def of(who: int, rows: list[Any]) -> list[Any]:
        return sorted(row for row in rows if row[0] == who)

    scripts = [[_change(chance, who, step) for step in range(steps)] for who in range(2)]
    states: list[list[dict[str, Any]]] = [[], []]
    for who, script in enumerate(scripts):
        for sql in ["SELECT 1", *script]:
            plain.execute(sql).fetchall()
            states[who].append({query: of(who, plain.execute(query).fetchall()) for query in _BY_WRITER})
    done = [0, 0]

    def check(session: Session, query: str) -> None:
        first = list(done)
        rows = run(session, query)
        for who, last in enumerate(list(done)):
            assert of(who, rows) in [state[query] for state in states[who][first[who] : last + 2]], query

    def write(who: int) -> None:
        with database.session() as session:
            for sql in scripts[who]:
                run(session, sql)
                done[who] += 1
                for query in _BY_WRITER:
                    check(session, query)

    with ThreadPoolExecutor(2) as pool, database.session() as session:
        writers = [pool.submit(write, who) for who in range(2)]
        while not all(writer.done() for writer in writers):
            check(session, chance.choice(_BY_WRITER))
        for writer in writers:
            writer.result()
    assert hits(database) > 0
