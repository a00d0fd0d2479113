"""The virtual database `admin` accepts only admin statements."""

from __future__ import annotations

import pytest

from duckraft.engine.admin.console import translated
from duckraft.engine.errors import ProgrammingError
from duckraft.engine.session import Session


@pytest.mark.shared_database
@pytest.mark.parametrize(
    "statement",
    [
        "SHOW HELP",
        "HELP KILL",
        "SHOW STATS",
        "SHOW CLIENTS WHERE state = 'idle' ORDER BY session LIMIT 3;",
        "SHOW SERVERS",
        "SHOW POOLS",
        "SHOW CONFIG WHERE value IS DISTINCT FROM 'x'",
        "SHOW STATE",
        "SHOW VERSION;",
        "SHOW LISTS WHERE list IN ('tables', 'nodes')",
        "SHOW LOCKS WHERE extract(hour FROM since) >= 0",
        "SHOW statement_timeout",
        "SET lock_timeout = '1s'",
        "RESET lock_timeout",
        "BEGIN",
        "",
    ],
)
def test_admin_statements_run_as_they_are_written(session: Session, statement: str) -> None:
    assert translated(statement) == statement
    session.execute(statement).fetchall()


@pytest.mark.parametrize("statement", ["SHOW DATABASES", "show databases where name = 'duckraft';"])
def test_the_console_lists_duckrafts_databases(session: Session, statement: str) -> None:
    rows = session.execute(translated(statement)).fetchall()
    assert [row[0] for row in rows] == ["duckraft"]
    assert len(rows[0]) == 7


@pytest.mark.parametrize(
    "statement",
    [
        "SELECT 1",
        "INSERT INTO t VALUES (1)",
        "CREATE TABLE t (a INTEGER)",
        "SHOW t",
        "SHOW TABLES FROM main",
        "SHOW TABLES, t",
        "SHOW TABLES JOIN t ON true",
        "SHOW TABLES SELECT 1",
        "SHOW TABLES WHERE (SELECT count(*) FROM t) > 0",
        "SHOW TABLES WHERE table_name IN (FROM t)",
        "SHOW TABLES WHERE true UNION ALL FROM t",
        "SHOW TABLES ORDER BY 1 EXCEPT FROM t",
        "SHOW DATABASES WHERE EXISTS (VALUES (1))",
        "SHOW SHARD OF t FOR VALUES ((SELECT a FROM t))",
        "CHECK TABLE t",
        "LOCK TABLE t",
        "PREPARE q AS SELECT 1",
        "EXPLAIN SELECT 1",
        "COPY t TO 'x'",
        "nonsense",
        "SHOW",
    ],
)
def test_other_statements_are_rejected(statement: str) -> None:
    with pytest.raises(ProgrammingError) as caught:
        translated(statement)
    assert caught.value.sqlstate == "42601"
    assert "HELP" in (caught.value.hint or "")


def test_errors_suggest_the_intended_command() -> None:
    with pytest.raises(ProgrammingError) as caught:
        translated("SHOW CLEINTS")
    assert caught.value.hint == "Did you mean SHOW CLIENTS? HELP lists all commands."
