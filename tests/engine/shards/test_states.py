"""Tables with states of aggregates."""

from __future__ import annotations

import shutil
from pathlib import Path

from duckraft.engine.database import Database
from tests.engine.gateway.support import error_of, rows
from tests.engine.running.distributed.both import opened


def test_the_log_makes_them_again_and_an_export_says_why_it_cannot(tmp_path: Path) -> None:
    with Database.open(tmp_path / "db", shards=2, threads=1) as database, database.session() as session:
        session.execute(
            "CREATE TABLE t AS SELECT range % 2 AS g, avg(range) EXPORT_STATE AS s FROM range(6) GROUP BY g"
        )
        shutil.copytree(tmp_path / "db", tmp_path / "killed")
    with Database.open(tmp_path / "killed", threads=1) as database, database.session() as session:
        assert rows(session, "SELECT finalize(s) FROM t ORDER BY g") == [(2.0,), (3.0,)]
        assert error_of(session, f"EXPORT DATABASE '{tmp_path}/out'").sqlstate == "0A000"


def test_states_are_refused_where_groups_would_lose_their_type() -> None:
    groups, query = "SHARD BY HASH (k) ON GROUPS (east, west)", "SELECT 1 k, sum(k) EXPORT_STATE s FROM"
    with opened("east", "west") as both:
        session = both.session
        session.execute(f"CREATE TABLE d {groups} AS FROM range(9) r(k)")
        for clause, source in ((groups, "range(9) r(k)"), (groups, "d"), ("", "d")):
            assert error_of(session, f"CREATE TABLE t {clause} AS {query} {source}").sqlstate == "0A000"
        session.execute(f"CREATE TABLE t AS {query} d WITH NO DATA")
        session.execute(f"INSERT INTO t {query} d")
        assert rows(session, "SELECT finalize(s) FROM t") == [(36,)]
