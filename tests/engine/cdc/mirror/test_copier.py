"""A large copy holds up no other table, and resumes after a fault."""

from __future__ import annotations

import pytest

from duckraft.engine.cdc.mirror import copier, source, worker
from duckraft.engine.cdc.mirror.connection import SourceError
from duckraft.engine.retry import until

from .publisher import BOTH_VERSIONS, TIMEOUT_S

pytestmark = [pytest.mark.slow, pytest.mark.timed, pytest.mark.sql("embedded", "distributed"), BOTH_VERSIONS]

CHANGES = """
    UPDATE t SET n = n + 1 WHERE id % 7 = {0}; DELETE FROM t WHERE id % 11 = {0};
    UPDATE t SET id = -id WHERE id % 13 = {0};
    INSERT INTO t VALUES (5000 + {0}, 0); DELETE FROM t WHERE id = 4998 + {0}; INSERT INTO u VALUES ({0})
"""


@pytest.mark.parametrize("key", ["PRIMARY KEY", ""])
def test_a_staged_copy_under_writes_and_a_fault(mirror, monkeypatch, key):
    mirror.subscribe("CREATE TABLE u (n int)")
    mirror.wait()
    copy_rows, starts, seen = source.copy_rows, [], []

    def disturbed(connection, table, blocks):
        starts.append(blocks.start)
        mirror.publisher.run(CHANGES.format(len(starts)))
        with mirror.database.session() as reader:
            sql = "SELECT (SELECT count(*) FROM u), (SELECT count(*) FROM t)"
            seen.append(until(lambda: reader.execute(sql).fetchall() == [(len(starts), 0)], TIMEOUT_S, 0.05))
        if len(starts) == 3:
            raise SourceError("lost", sqlstate="08006")
        return copy_rows(connection, table, blocks)

    monkeypatch.setattr(copier, "STEP_BLOCKS", 4)
    monkeypatch.setattr(worker, "_RETRY_MAX_S", 0.1)
    monkeypatch.setattr(source, "copy_rows", disturbed)
    mirror.publisher.run(
        f"CREATE TABLE t (id int {key}, n int); ALTER TABLE t REPLICA IDENTITY FULL;"
        "INSERT INTO t SELECT g, 0 FROM generate_series(1, 2500) g"
    )
    mirror.wait()
    mirror.check("t", "u")
    assert (starts[:4], all(seen)) == ([0, 4, 8, 8 if key else 0], True)
    assert until(lambda: len([*mirror.database.catalog.listed_tables()]) == 3, TIMEOUT_S, 0.05)
