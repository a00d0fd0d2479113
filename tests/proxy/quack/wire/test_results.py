"""Engine results of every kind are encoded as chunks, and chunks are inserted as rows."""

from __future__ import annotations

from collections.abc import Iterator

import pyarrow as pa
import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import NotSupportedError
from duckraft.engine.session import Session
from duckraft.engine.wal.rows import INPUT_ROWS
from duckraft.proxy.quack import wire
from tests.engine.cluster.distributed.both import opened
from tests.proxy.quack.wire.round_trip import ODD_VALUES, all_chunks, arrived, expected, query_chunks, read

ODD = ", ".join(f"{value} AS odd{at}" for at, value in enumerate(ODD_VALUES))
EVERYTHING = f"SELECT row_number() OVER () AS k, *, {ODD} FROM test_all_types()"


@pytest.fixture
def session() -> Iterator[Session]:
    with Database.open(":memory:") as database:
        yield database.session()


def answer(session: Session, sql: str) -> list[tuple]:
    return arrived([chunk.data for chunk in all_chunks(session.execute(sql, arrow=wire.wants_arrow), 3)])


def make_table(session: Session, query: str) -> wire.ReadChunk:
    """Create an empty table `t` for a query's rows, and return them as a client sends them."""
    (chunk,) = map(read, query_chunks(query, 3))
    columns = ", ".join(f"v{at} {kind.sql}" for at, kind in enumerate(chunk.types))
    session.execute(f"CREATE TABLE t ({columns}) SHARD BY HASH (v0) SHARDS 2")
    return chunk


@pytest.mark.slow
def test_rows_of_every_type_round_trip_through_shards(session: Session) -> None:
    chunk = make_table(session, EVERYTHING)
    values = wire.select_list(chunk.types, chunk.batch.schema.names)
    rows = pa.RecordBatchReader.from_batches(wire.arrow_schema(chunk.types), [chunk.batch])
    assert session.execute(f'INSERT INTO t SELECT {values} FROM "{INPUT_ROWS}"', rows=rows).rowcount == 3
    assert answer(session, "FROM t ORDER BY v0") == expected(EVERYTHING)
    for _ in range(3):  # From the second time on, its shape is known.
        assert answer(session, "FROM t WHERE v0 = 2") == expected(EVERYTHING)[1:2]


@pytest.mark.slow
def test_locked_values_are_exact(session: Session) -> None:
    make_table(session, EVERYTHING)
    session.execute(f"INSERT INTO t {EVERYTHING}")
    for sql in ("SELECT * FROM t WHERE v0 = 1", "SELECT v0::VARIANT FROM t WHERE v0 = 1"):
        assert answer(session, f"{sql} FOR UPDATE") == answer(session, sql) != []


@pytest.mark.slow
def test_returning_values_are_exact(session: Session) -> None:
    make_table(session, EVERYTHING)
    assert answer(session, f"INSERT INTO t {EVERYTHING} RETURNING *") == expected(EVERYTHING)
    assert answer(session, "DELETE FROM t WHERE v0 = 1 RETURNING *") == expected(EVERYTHING)[:1]


@pytest.mark.slow
def test_results_from_distributed_tables_are_exact() -> None:
    span, tagged = "INTERVAL '1 month'", "union_value(b := NULL::DATE)::UNION(a INTEGER, b DATE)"
    rows = f"SELECT range AS k, {span} AS span, {tagged} AS u FROM range(6)"
    with opened("east", "west") as both:
        session = both.session
        session.execute(
            "CREATE TABLE t (k BIGINT, span INTERVAL, u UNION(a INTEGER, b DATE))"
            " SHARD BY HASH (k) ON GROUPS (east, west)"
        )
        assert sorted(answer(session, f"INSERT INTO t {rows} RETURNING *")) == expected(rows)
        assert sorted(answer(session, "FROM t")) == expected(rows)
        for sql in ("FROM t WHERE k = 0", "FROM t WHERE k = 0", "DELETE FROM t WHERE k < 1 RETURNING *"):
            assert answer(session, sql) == expected(rows)[:1]


def test_rows_that_are_values_already_are_sent_too(session: Session) -> None:
    lacking = '"union", timestamp_ns, timestamp_tz_ns, time_ns, interval, date_array'
    lacking += ", timestamp_array, timestamptz_array"
    query = f"""
        SELECT * EXCLUDE ({lacking}) REPLACE (
            DATE '2026-01-02' AS date, TIME '01:02:03' AS time, '01:02:03-04:05'::TIMETZ AS time_tz,
            '2026-01-02 03:04:05'::TIMESTAMP AS timestamp, '2026-01-02'::TIMESTAMP_S AS timestamp_s,
            '2026-01-02'::TIMESTAMP_MS AS timestamp_ms, '2026-01-02 03:04:05+06'::TIMESTAMPTZ AS timestamp_tz
        ), INTERVAL '-1 day', MAP {{[1]: 'a'}}, MAP {{{{'key': 1}}: 2}}, NULL::UNION(a INTEGER)
        FROM test_all_types()
    """
    result = session.execute(query)
    assert not result.comes_as_arrow
    assert arrived([chunk.data for chunk in all_chunks(result, 3)]) == expected(query)


def test_the_answer_of_a_command_is_sent(session: Session) -> None:
    session.execute("CREATE TABLE t (k INTEGER) SHARD BY HASH (k) SHARDS 3")
    for sql in ("SHOW SHARDS", "DESCRIBE t", "EXPLAIN FROM t", "SHOW TABLES", "HELP"):
        (chunk,) = all_chunks(session.execute(sql, arrow=wire.wants_arrow), 1)
        rows = [tuple(row.values()) for row in read(chunk.data).batch.to_pylist()]
        assert rows == session.execute(sql).fetchall(), sql


def test_a_union_is_not_guessed_from_its_value(session: Session) -> None:
    with pytest.raises(NotSupportedError, match="type UNION"):
        all_chunks(session.execute("SELECT union_value(a := 1)"), 3)


def test_a_result_without_rows_has_types_and_no_chunk(session: Session) -> None:
    rows = wire.ResultChunks(session.execute("SELECT (1, 'a') AS pair LIMIT 0", arrow=wire.wants_arrow), 1)
    assert (rows.names, [kind.names for kind in rows.types], rows.read(10)) == (("pair",), [("", "")], [])
