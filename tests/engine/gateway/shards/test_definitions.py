"""Table definitions are read from DuckDB on the shards."""

import pytest

from duckraft.engine.session import Session


@pytest.mark.slow
def test_a_schema_has_its_keys_however_its_name_is_written(session: Session) -> None:
    session.execute("CREATE SCHEMA depot")
    session.execute("CREATE TABLE DEPOT.first (id INTEGER PRIMARY KEY) SHARD BY HASH (id) SHARDS 2")
    session.execute(
        "CREATE TABLE depot.other (id INTEGER PRIMARY KEY, n INTEGER) SHARD BY HASH (id) SHARDS 2"
    )
    session.execute("INSERT INTO depot.other VALUES (1, 1)")
    session.execute("INSERT INTO depot.other VALUES (1, 2), (2, 2) ON CONFLICT DO UPDATE SET n = excluded.n")
    assert session.execute("FROM depot.other ORDER BY id").fetchall() == [(1, 2), (2, 2)]
