"""Errors are reported when rows are streamed from Python into a running statement."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from unittest.mock import Mock

import duckdb
import pyarrow as pa
import pytest

from duckraft.engine.adapter.input_stream import registered_stream
from duckraft.engine.database import Database
from duckraft.engine.errors import OperationalError
from duckraft.engine.session import Session
from duckraft.engine.transactions.writer import ShardWriter
from tests.engine.gateway.support import error_of, rows

FULL = OperationalError("the disk is full", sqlstate="53100")


def test_a_row_source_error_has_no_traceback_in_its_message(session: Session) -> None:
    schema = pa.schema({"a": pa.int64()})

    def batches() -> Iterator[pa.RecordBatch]:
        yield pa.record_batch({"a": [1]})
        raise FULL

    session.execute("CREATE TABLE t (a BIGINT)")
    with pytest.raises(OperationalError) as caught:
        session.execute(
            'INSERT INTO t FROM "rows handed in"', None, pa.RecordBatchReader.from_batches(schema, batches())
        )
    assert (caught.value.sqlstate, caught.value.message) == ("53100", "the disk is full")
    assert rows(session, "SELECT count(*) FROM t") == [(0,)]


@pytest.mark.slow
def test_copy_reports_a_failure_to_log_its_rows(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    def record(*_: object) -> None:
        raise FULL

    file = tmp_path / "t.parquet"
    with Database.open(tmp_path / "db", shards=2) as database, database.session() as session:
        session.execute("CREATE TABLE t (a BIGINT, b VARCHAR)")
        query = "SELECT range AS a, repeat('x', 500) || range AS b FROM range(100000)"
        session.execute(f"COPY ({query}) TO '{file}'")
        with monkeypatch.context() as patched:
            patched.setattr(ShardWriter, "record", record)
            error = error_of(session, f"COPY t FROM '{file}'")
        assert (error.sqlstate, error.message) == ("53100", "the disk is full")
        assert rows(session, "SELECT count(*) FROM t") == [(0,)]


def test_a_failure_to_unregister_the_rows_fails_the_load() -> None:
    """The failure aborts DuckDB's transaction, whose COMMIT would silently lose the rows."""
    connection = Mock(unregister=Mock(side_effect=duckdb.OutOfMemoryException("no room")))
    with pytest.raises(OperationalError) as caught, registered_stream(connection, "r", pa.schema({}), []):
        pass
    assert caught.value.sqlstate == "53200"
