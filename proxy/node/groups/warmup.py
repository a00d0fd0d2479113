"""A group's process warms up the code paths that it will need as a primary.

The first client may arrive during a failover, and would wait longer for this initialization than for the election. The
group's data is not touched.
"""

from __future__ import annotations

from functools import cache

from duckraft.engine.api import Database
from duckraft.engine.data_api import duck
from duckraft.engine.node_api import native_names

_WARMUP_STATEMENTS = (
    ("CREATE TABLE t (id BIGINT PRIMARY KEY, v VARCHAR) SHARD BY HASH (id)", None),
    ("INSERT INTO t VALUES (?, ?)", [1, "a"]),
    ("INSERT INTO t VALUES (?, ?)", [2, "b"]),
    ("SELECT v, count(*) FROM t GROUP BY v", None),
)


def warm_up(database: Database, *, allows_files: bool) -> None:
    """Warm up a group's database and its process, so that its first client need not wait.

    `database` is the group's. `allows_files` says whether its server will let SQL access files. Raises errors.Error.
    """
    if not allows_files:
        database.gateway.access.enable_file_restrictions()
    with database.gateway.internal_connection() as connection:
        # Binds DuckDB's own views.
        duck.rows(connection, "SELECT count(*) FROM system.main.duckdb_columns()")
    warm_up_process()


@cache
def warm_up_process() -> None:
    """Run sample statements on a scratch database, once, to fill the caches that all databases share."""
    native_names()
    with Database.open(None, shards=2, threads=1) as scratch, scratch.session() as session:
        session.is_counted = False
        for sql, parameters in _WARMUP_STATEMENTS:
            session.execute(sql, parameters).close()
