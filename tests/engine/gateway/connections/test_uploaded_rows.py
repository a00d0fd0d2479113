"""Rows that come with a statement are registered with DuckDB only if it has to read them."""

from __future__ import annotations

from unittest.mock import patch

import numpy as np
import pyarrow as pa
import pytest

from duckraft.engine.adapter import duck
from duckraft.engine.database import Database
from duckraft.engine.errors import IntegrityError, NotSupportedError, ProgrammingError
from duckraft.engine.wal.rows import INPUT_ROWS


@pytest.fixture
def session():
    with Database.open(shards=1) as database, database.session() as session:
        session.execute("CREATE TABLE t (k BIGINT PRIMARY KEY) SHARD BY HASH (k)")
        insert(session, [1])
        yield session


def insert(session, keys):
    session.execute(
        f'INSERT INTO t (k) SELECT "k" FROM "{INPUT_ROWS}"', rows=pa.table({"k": keys}).to_reader()
    )


def keys_of(session):
    return [key for (key,) in session.execute("SELECT k FROM t ORDER BY k").fetchall()]


@pytest.mark.parametrize("keys", [[2, 3], ["2", "3"]])
def test_rows_that_a_change_batch_has_read_are_still_there_for_duckdb(session, keys):
    insert(session, keys)
    with pytest.raises(IntegrityError):
        insert(session, keys)
    assert keys_of(session) == [1, 2, 3]
    assert not session.execute("FROM duckdb_views() WHERE temporary AND NOT internal").fetchall()


def test_a_failed_registration_is_the_error_of_the_statement(session):
    with (
        patch.object(duck, "register", side_effect=NotSupportedError("no such Arrow type")),
        pytest.raises(NotSupportedError, match="no such Arrow type"),
    ):
        insert(session, ["2"])
    assert keys_of(session) == [1]


def test_the_caller_may_reuse_its_buffer_before_the_flush(session):
    keys = np.array([2, 3])
    insert(session, keys)
    keys[:] = 1
    assert keys_of(session) == [1, 2, 3]


@pytest.mark.parametrize("prefix", ["", "INSERT INTO t"])
def test_a_table_that_has_taken_the_name_is_not_read_instead(session, prefix):
    session.execute(f'CREATE TEMP TABLE "{INPUT_ROWS}" AS SELECT 7 AS k')
    with pytest.raises(ProgrammingError, match=INPUT_ROWS):
        session.execute(f'{prefix} SELECT max(k) FROM "{INPUT_ROWS}"', rows=pa.table({"k": [2]}).to_reader())
    assert keys_of(session) == [1]
