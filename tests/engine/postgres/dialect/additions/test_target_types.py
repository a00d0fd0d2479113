"""In PostgreSQL's dialect, a text is read as PostgreSQL reads it, wherever it stands."""

from __future__ import annotations

from datetime import datetime
from pathlib import Path

import pytest

from duckraft.engine.dbapi.executemany import run_many
from duckraft.engine.postgres.dialect.additions import translated
from duckraft.engine.session import Session
from tests.engine.gateway.support import error_of, rows

pytestmark = pytest.mark.sql

TEXT, TIME = "2026-01-01 11:00:00 PM", datetime(2026, 1, 1, 23)


@pytest.fixture
def logs(session: Session) -> Session:
    session.execute("SET dialect = 'postgresql'")
    session.execute("CREATE TABLE logs (id int PRIMARY KEY, at timestamp, note text)")
    session.execute(f"INSERT INTO logs VALUES (1, NULL, '{TEXT}')")
    return session


@pytest.mark.slow_except(4)
@pytest.mark.parametrize(
    "script",
    [
        "WITH w AS (UPDATE logs SET at = @, note = @ RETURNING id) SELECT * FROM w",
        "MERGE INTO logs USING (SELECT 2 AS n) s ON id = n WHEN NOT MATCHED THEN INSERT VALUES (n, @, @)",
        "MERGE INTO logs USING (VALUES (1, @)) s (n, t) ON id = n WHEN MATCHED THEN UPDATE SET at = t",
        "INSERT INTO logs VALUES (2, @, @)",
        "INSERT INTO logs WITH c AS (SELECT 2 AS n) SELECT n, @, @ FROM c",
        "INSERT INTO logs VALUES (1) ON CONFLICT (id) DO UPDATE SET at = @",
        "INSERT INTO logs SELECT 2, note, note FROM logs",
        "INSERT INTO logs SELECT 1, @, @ ON CONFLICT (id) DO UPDATE SET at = excluded.at::timestamp",
        "INSERT INTO logs SELECT 1, @, @ ON CONFLICT (id) DO UPDATE SET at = excluded.at",
        "UPDATE logs SET at = note::timestamp",
        "UPDATE logs SET at = (ARRAY[@]::timestamp[])[1]",
        "ALTER TABLE logs ALTER at SET DEFAULT @; INSERT INTO logs (id, note) VALUES (2, @)",
        "ALTER TABLE logs ADD CHECK (at <= @); UPDATE logs SET at = '2026-01-01 23:00'",
        "PREPARE p AS UPDATE logs SET at = $1, note = $2; EXECUTE p(@, @)",
        "CREATE TABLE t (n int); CREATE TRIGGER g AFTER INSERT ON t FOR EACH ROW"
        " INSERT INTO logs VALUES (NEW.n, @, @); INSERT INTO t VALUES (2)",
    ],
)
def test_a_write_keeps_pm_and_leaves_text_alone(logs: Session, script: str) -> None:
    for sql in script.replace("@", f"'{TEXT}'").split(";"):
        logs.execute(sql).close()
    assert rows(logs, "SELECT at, note FROM logs WHERE at IS NOT NULL") == [(TIME, TEXT)]


@pytest.mark.slow
def test_conditions_and_casts_keep_pm(logs: Session) -> None:
    logs.execute("UPDATE logs SET at = ?, note = ?", [TEXT, TEXT])
    for condition in (
        f"at = '{TEXT}' AND note = '{TEXT}'",
        f"(id, at) IN ((0, NULL), (1, '{TEXT}'))",
        f"at = ANY('{{{TEXT}}}')",
        f"at = (SELECT min(t) FROM generate_series('{TEXT}', timestamp '2026-01-02', 'PT1H') g (t))",
        " AND ".join(["at = note::timestamp"] * 7),
        "extract(hour FROM at) = 23 AND at AT TIME ZONE 'BST' = timezone('UTC', at - interval '1 hour')",
    ):
        assert rows(logs, f"SELECT note::timestamp FROM logs WHERE {condition}") == [(TIME,)], condition
    for sql, sqlstate in (("UPDATE logs SET id = '1.5'", "22P02"), ("SELECT 1e400", "22003")):
        assert error_of(logs, sql).sqlstate == sqlstate


def test_string_parameters_keep_pm(logs: Session) -> None:
    for sql in (
        "INSERT INTO logs SELECT 2, $1::text ON CONFLICT DO NOTHING RETURNING at",
        f"UPDATE logs SET at = '{TEXT}' WHERE id = 2 AND ? IS NOT NULL RETURNING at",
        "SELECT at FROM logs WHERE $1 IS NULL OR at = $1",
        "SELECT min(t) FROM generate_series($1, timestamp '2026-01-02', '1 hour') g (t)",
    ):
        assert logs.execute(sql, [TEXT]).fetchall() == [(TIME,)], sql


@pytest.mark.slow
def test_bulk_inserts_views_and_changed_types_keep_pm(logs: Session) -> None:
    run_many(logs, "INSERT INTO logs VALUES (?, ?, ?)", [(key, TEXT, TEXT) for key in range(2, 102)])
    logs.execute(f"CREATE MATERIALIZED VIEW late AS SELECT count(*) FROM logs WHERE at = '{TEXT}'")
    assert rows(logs, "FROM late") == rows(logs, f"SELECT count(*) FROM logs WHERE at = '{TIME}'") == [(100,)]
    logs.execute("DROP MATERIALIZED VIEW late")
    logs.execute("ALTER TABLE logs ALTER note TYPE timestamp")
    assert rows(logs, "SELECT DISTINCT note FROM logs") == [(TIME,)]


def test_a_query_whose_plan_cannot_be_exported_keeps_pm(logs: Session, tmp_path: Path) -> None:
    (tmp_path / "t.csv").write_text(f"t\n{TIME}\n")
    assert rows(logs, f"SELECT t FROM read_csv('{tmp_path}/t.csv') WHERE t = '{TEXT}'") == [(TIME,)]


@pytest.mark.internals
def test_iso_writes_are_not_rewritten(logs: Session) -> None:
    for sql in (
        f"INSERT INTO logs VALUES ('2', '{TIME}', '{TEXT}')",
        f"INSERT INTO logs SELECT 2, '{TIME}', note FROM logs",
        f"UPDATE logs SET at = coalesce(at, '{TIME}'::timestamp) WHERE id = 1",
    ):
        assert translated(logs.context, sql) == sql


def test_duckdbs_dialect_keeps_duckdbs_casts(session: Session) -> None:
    assert rows(session, f"SELECT hour('{TEXT}'::timestamp)") == [(11,)]
