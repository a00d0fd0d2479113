"""Row groups are found where DuckDB has them, and no checkpoint moves a live row."""

from __future__ import annotations

from contextlib import closing

import pytest

from duckraft.engine.adapter import duck
from duckraft.engine.storage import shard
from duckraft.engine.storage.compaction.row_groups import locate_row_groups, row_groups, tables_on


@pytest.mark.parametrize("place", ["memory", "file", "file of DuckDB 1.0"])
@pytest.mark.parametrize("key", ["", "PRIMARY KEY"])
def test_rowids_stay_and_row_groups_are_located_between_gaps(tmp_path, monkeypatch, place, key):
    path = None if place == "memory" else tmp_path / "shard.duckdb"
    with closing(duck.open_instance()) as connection:
        with monkeypatch.context() as patched:
            if "1.0" in place:
                patched.setattr(duck, "STORAGE_VERSION", "v1.0.0")
            shard.create(connection, 0, path, "id")
        if path is not None:
            connection.execute("DETACH duckraft_s0")
            shard.attach(connection, 0, path, "id")
        connection.execute(f"USE duckraft_s0; CREATE TABLE t (list INT[], id INT {key})")
        for start in range(0, 70, 10):
            connection.execute(
                f"INSERT INTO t SELECT [1, 2], range FROM range({start}, {start + 10}); CHECKPOINT"
            )
        connection.execute("DELETE FROM t WHERE id < 13 OR id BETWEEN 28 AND 41; CHECKPOINT")
        connection.execute("DELETE FROM t WHERE id BETWEEN 50 AND 60")
        assert duck.rows(connection, "FROM t WHERE rowid <> id") == []
        (table,) = (one for one in tables_on(connection, 0) if one.key == ("main", "t"))
        found = [
            (one.start, one.live)
            for one in locate_row_groups(connection, table, row_groups(connection, table.name))
        ]
        assert found == [(10, 7), (20, 8), (40, 8), (50, 0), (60, 9)]
