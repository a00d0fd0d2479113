"""Profiles describe the user's statements."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from duckraft.engine.session import Session
from tests.engine.gateway.support import rows


@pytest.fixture(autouse=True)
def profiled(session: Session) -> None:
    session.execute("CREATE TABLE t SHARD BY HASH (k) AS SELECT range AS k FROM range(30000)")
    session.execute("SET enable_profiling = 'json'")


@pytest.mark.slow
@pytest.mark.parametrize("sql", ["SELECT sum(k) FROM t", "FROM t WHERE k = 7", "FROM t"])
def test_a_query_gives_one_profile_with_its_scans(
    session: Session, sql: str, capfd: pytest.CaptureFixture[str]
) -> None:
    rows(session, sql)
    (notice,) = session.take_notices()
    assert json.loads(notice.message)["query"]["sql"] == sql
    assert "TABLE_SCAN" in notice.message
    assert capfd.readouterr() == ("", "")


def test_a_write_is_profiled_only_with_coverage_all(session: Session) -> None:
    session.execute("DELETE FROM t WHERE k < 5")
    assert session.take_notices() == []
    session.execute("SET profiling_coverage = 'all'")
    session.execute("DELETE FROM t WHERE k < 9")
    assert [json.loads(one.message)["query"]["sql"] for one in session.take_notices()] == [
        "DELETE FROM t WHERE k < 9"
    ]


def test_a_file_that_cannot_be_written_fails_no_query(session: Session, tmp_path: Path) -> None:
    session.execute(f"SET profiling_output = '{tmp_path}/p.json'")
    session.execute("SET enable_external_access = false")
    assert rows(session, "SELECT count(*) FROM t") == [(30000,)]
    assert [one.severity for one in session.take_notices()] == ["WARNING"]
    assert not (tmp_path / "p.json").exists()
