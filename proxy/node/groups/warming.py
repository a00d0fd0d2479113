"""Has the process of a group do once what it will have to do as a primary, before anybody waits for it.

Its first client may come in a failover, and would wait for all this longer than for the election. Nothing that the
group keeps is touched.
"""

from __future__ import annotations

from duckraft.engine.access.native import native_names
from duckraft.engine.database import Database
from duckraft.engine.storage import duck

_REHEARSAL = (
    ("CREATE TABLE t (id BIGINT PRIMARY KEY, v VARCHAR) SHARD BY HASH (id)", None),
    ("INSERT INTO t VALUES (?, ?)", [1, "a"]),
    ("INSERT INTO t VALUES (?, ?)", [2, "b"]),
    ("SELECT v, count(*) FROM t GROUP BY v", None),
)


def warm_up(database: Database, *, allows_files: bool) -> None:
    """database: the group's. allows_files: whether its server will let SQL use files. Raises errors.Error."""
    if not allows_files:
        database.gateway.access.keep_files_out()
    native_names()
    with database.gateway.asking(about_rows=False) as connection:
        # Binds DuckDB's own views.
        duck.rows(connection, "SELECT count(*) FROM system.main.duckdb_columns()")
    with Database.open(None, shards=2, threads=1) as scratch, scratch.session() as session:
        session.is_counted = False
        for sql, parameters in _REHEARSAL:
            session.execute(sql, parameters).close()
