"""drizzle-kit creates tables and then detects no schema changes, and drizzle-orm uses the tables."""

from __future__ import annotations

import json

from tests.clients.javascript import run_javascript
from tests.clients.programs import Server


def test_tables_are_created_introspected_and_used(server: Server) -> None:
    found = json.loads(run_javascript("drizzle.js", server))
    assert "No changes detected" in found["again"]
    for column in (
        "id: serial().primaryKey().notNull()",
        "name: varchar({ length: 50 }).notNull()",
        "balance: numeric({ precision: 10, scale:  2 }).default('0')",
        "tags: text().array()",
        "mood: mood().default('happy')",
        "made: timestamp({ withTimezone: true, mode: 'string' }).defaultNow().notNull()",
        'index("author_name").using("btree", table.name',
    ):
        assert column in found["pulled"]
    assert found["made"] == [
        {"id": 1, "settings": {"a": 1}, "tags": ["x", "y"], "mood": "happy"},
        {"id": 2, "settings": None, "tags": None, "mood": "happy"},
    ]
    assert found["nested"] == [
        {"name": "Ada", "books": [{"title": "two", "pages": 0}, {"title": "one", "pages": 5}]},
        {"name": "Bo", "books": []},
    ]
    assert (found["changed"], found["left"]) == ([{"name": "Ada L.", "balance": "1.50"}], 1)
