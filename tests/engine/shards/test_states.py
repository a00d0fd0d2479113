"""Tables with states of aggregates."""

from __future__ import annotations

import shutil
from pathlib import Path

from duckraft.engine.database import Database
from tests.engine.gateway.support import error_of, rows


def test_the_log_makes_them_again_and_an_export_says_why_it_cannot(tmp_path: Path) -> None:
    with Database.open(tmp_path / "db", shards=2, threads=1) as database, database.session() as session:
        session.execute(
            "CREATE TABLE t AS SELECT range % 2 AS g, avg(range) EXPORT_STATE AS s FROM range(6) GROUP BY g"
        )
        shutil.copytree(tmp_path / "db", tmp_path / "killed")
    with Database.open(tmp_path / "killed", threads=1) as database, database.session() as session:
        assert rows(session, "SELECT finalize(s) FROM t ORDER BY g") == [(2.0,), (3.0,)]
        assert error_of(session, f"EXPORT DATABASE '{tmp_path}/out'").sqlstate == "0A000"
