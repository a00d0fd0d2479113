"""An earlier version's archives can be restored, both to a point in time and in full. See `archives.py`."""

from __future__ import annotations

import json
import tarfile
from decimal import Decimal
from pathlib import Path

import pytest

from duckraft.engine.database import Database
from duckraft.engine.restore import restore
from tests.engine.gateway.support import rows


@pytest.mark.parametrize("kind", ["embedded", "cluster"])
def test_an_archive_of_format_1_restores(tmp_path: Path, kind: str) -> None:
    with tarfile.open(Path(__file__).with_name("archives-1.tar.xz")) as packed:
        packed.extractall(tmp_path)
    key, moment = tmp_path / "key" if kind == "cluster" else None, (tmp_path / f"{kind}.moment").read_text()

    restore(tmp_path / kind, tmp_path / "then", to=moment, key_file=key)
    with Database.open(tmp_path / "then") as database, database.session() as session:
        assert rows(session, "SELECT count(*), sum(paid), min(since) FROM person") == [
            (21, Decimal("58.50"), 2026)
        ]
        assert rows(session, "SELECT id, name, mood FROM person WHERE name <> 'p' || id ORDER BY id") == [
            (3, "changed", "sad"),
            (100, "new", None),
        ]
        assert rows(session, "SELECT count(*), min(id), count(DISTINCT day), min(tags) FROM event") == [
            (4000, 10, 2, ["a", None])
        ]
        assert rows(session, "SELECT code, twice(n) FROM place ORDER BY code") == [("at", 2), ("de", 4)]
        assert rows(session, "SELECT nextval('numbers') > 2, count(*) FROM glad") == [(True, 19)]
        assert rows(session, "SELECT index_name FROM duckdb_indexes()") == [("by_day",)]
        assert rows(session, "SELECT count(*) FROM duckraft.alerts WHERE name = 'debts'") == [(1,)]

    restore(tmp_path / kind, tmp_path / "last", key_file=key)
    with Database.open(tmp_path / "last") as database, database.session() as session:
        assert rows(session, "SELECT table_name FROM duckdb_tables() ORDER BY 1") == [("person",), ("place",)]
        assert rows(session, "SELECT count(*) FROM person") == [(5,)]
        assert rows(session, "SELECT member_of FROM duckraft.users WHERE user_name = 'ada'") == [
            (["readers"],)
        ]
        assert rows(session, "SELECT granted FROM duckraft.grants WHERE grantee = 'readers'") == [("SELECT",)]
    if kind == "cluster":
        assert json.loads((tmp_path / "last" / "cluster.json").read_text())["settings"] == {
            "failure_timeout": "7s"
        }
