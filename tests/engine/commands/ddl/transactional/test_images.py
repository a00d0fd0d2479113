"""Rows are copied only of tables that are about to lose some, and tables are made again only if they have changed."""

from __future__ import annotations

import pytest

from duckraft.engine.database import Database
from duckraft.engine.session import Session
from tests.engine.commands.ddl.transactional.migration import run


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
def test_what_is_copied(
    database: Database, session: Session, statements: list[str], copied: set[str]
) -> None:
    run(session, "BEGIN", *statements)
    assert {image.name for image in database.catalog.uncommitted.all_images() if image.copy} == copied
