"""Prisma Client with adapter-pg, on tables that the SQL of two Prisma migrations has created and changed."""

from __future__ import annotations

from tests.clients.javascript import run_javascript
from tests.clients.programs import Server


def test_migrations_and_client(server: Server) -> None:
    """The program asserts the results itself, because JSON cannot carry them, and prints each check that passes."""
    assert run_javascript("prisma.js", server).split() == [
        *("migrated", "create", "relations", "filters", "update", "upsert"),
        *("aggregates", "errors", "transactions"),
    ]
