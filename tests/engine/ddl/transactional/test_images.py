"""Rows are saved only for tables that are about to lose some, and only changed tables are recreated."""

from __future__ import annotations

import pytest

from duckraft.engine.database import Database
from duckraft.engine.session import Session
from tests.engine.ddl.transactional.migration import orphaned_objects, run
from tests.engine.gateway.support import error_of, rows


@pytest.mark.slow
@pytest.mark.parametrize(
    ("statements", "copied"),
    [
        (
            ["CREATE INDEX i ON shop.items (price)", "DROP INDEX shop.i", "COMMENT ON TABLE notes IS 'x'"],
            set(),
        ),
        (
            [
                "ALTER TABLE notes ADD x INTEGER",
                "ALTER TABLE notes ALTER COLUMN n SET NOT NULL",
                "DELETE FROM notes",
            ],
            set(),
        ),
        (
            ["CREATE TABLE t AS FROM notes", "DELETE FROM t", "ALTER TABLE t DROP parts", "DROP TABLE t"],
            set(),
        ),
        (["SELECT * FROM kinds FOR UPDATE", "CREATE VIEW v AS FROM notes"], set()),
        (["ALTER TABLE notes DROP parts", "DROP TABLE things"], {"notes", "things"}),
        (["DELETE FROM shop.items WHERE id = 1", "CREATE VIEW v AS FROM notes"], {"items"}),
    ],
)
def test_rows_are_copied_only_when_needed(
    database: Database, session: Session, statements: list[str], copied: set[str]
) -> None:
    run(session, "BEGIN", *statements)
    assert {image.name for image in database.catalog.uncommitted.all_images() if image.copy} == copied


# No ROLLBACK is stopped by a CHECK that rows have passed once.

LOCAL_TABLES = pytest.mark.sql("embedded", "server")  # Distributed tables roll DDL back in another way.
AT_NINE = ("CREATE TABLE t (a TIMESTAMPTZ CHECK (hour(a) = 9))", "INSERT INTO t VALUES ('2020-01-01 09:00')")


@pytest.mark.parametrize(
    "statements",
    [
        ("SET GLOBAL TimeZone = 'UTC'", "SET TimeZone = 'Asia/Tokyo'", *AT_NINE),
        (
            *(
                "CREATE MACRO ok(x) AS x > 0",
                "CREATE TABLE t (a INTEGER CHECK (ok(a)))",
                "INSERT INTO t VALUES (1)",
            ),
            "CREATE OR REPLACE MACRO ok(x) AS x > 5",
        ),
        (
            "CREATE TABLE t (a TEXT, g INTEGER AS (a::INTEGER))",
            "INSERT INTO t VALUES ('1')",
            "UPDATE t SET a = 'x'",
        ),
    ],
)
@LOCAL_TABLES
def test_a_table_that_could_not_be_restored_is_not_changed(
    database: Database, statements: tuple[str]
) -> None:
    session = database.session()
    run(
        session,
        "CREATE TABLE fine (a INTEGER CHECK (a > 0), b AS (nullif(a, 1)))",
        "INSERT INTO fine VALUES (1)",
    )
    run(session, *statements, "BEGIN", "DROP TABLE fine")
    error = error_of(session, "DROP TABLE t")
    assert (error.sqlstate, "not be reinserted" in error.detail) == ("25001", True)
    run(session, "ROLLBACK", "DROP TABLE t")


@LOCAL_TABLES
def test_rollback_restores_rows_even_if_a_check_now_rejects_them(
    database: Database, caplog: pytest.LogCaptureFixture
) -> None:
    session = database.session()
    run(session, "SET GLOBAL TimeZone = 'UTC'", *AT_NINE, "BEGIN", "DROP TABLE t")
    run(database.session(), "SET GLOBAL TimeZone = 'Asia/Tokyo'")
    run(session, "ROLLBACK")
    assert (rows(session, "SELECT count(*) FROM t"), orphaned_objects(database)) == ([(1,)], [])
    assert 'restored table "t" without CHECK' in caplog.text
