"""SHOW COMMITS lists operations and tables, but no values."""

from __future__ import annotations

from pathlib import Path

from tests.engine.backup.command_support import archived_in, now


def test_commits_are_listed_by_operation_and_table(tmp_path: Path) -> None:
    with archived_in(tmp_path) as db:
        db.run(
            "CREATE SCHEMA s",
            "CREATE TABLE s.t (k INTEGER PRIMARY KEY, v VARCHAR)",
            "CREATE TABLE u (k INTEGER)",
        )
        db.run("INSERT INTO s.t VALUES (1, 'secret')", "INSERT INTO s.t SELECT range, 'x' FROM range(2, 99)")
        moment = now()
        db.run("BEGIN", "UPDATE s.t SET v = 'secret' WHERE k = 2", "INSERT INTO u VALUES (1)", "COMMIT")
        db.run("WITH w AS (SELECT 3) DELETE FROM s.t WHERE k IN (FROM w)", "TRUNCATE u")
        db.run("ALTER TABLE s.t DROP COLUMN v", "CREATE OR REPLACE TABLE u (n INTEGER)", "DROP TABLE s.t")

        def did(clauses: str) -> list[str]:
            return [", ".join(sorted(row[3].split(", "))) for row in db.run(f"SHOW COMMITS {clauses}")]

        assert did(f"UNTIL {moment}") == ["CREATE TABLE s.t", "CREATE TABLE u", "INSERT s.t", "INSERT s.t"]
        assert did(f"OF S.T SINCE {moment}") == [
            "INSERT u, UPDATE s.t",
            "DELETE s.t",
            "ALTER s.t",
            "DROP TABLE s.t",
        ]
        assert did("OF u LIMIT 1") == ["REPLACE TABLE u"]
        truncate = db.database.backups.commits("u")[2]
        assert db.database.backups.restore_table("u", truncate, name="v").rows == 1
        db.run("CREATE SCHEMA duckraftish", "CREATE TABLE duckraftish.w AS SELECT 1 AS k")
        db.run(f"/* {'long ' * 300} */ UPDATE duckraftish.w SET k = 2")
        assert did("LIMIT 1") == ["UPDATE duckraftish.w"]
