"""These helpers run the same statements on distributed tables and on plain DuckDB."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import duckdb

from duckraft.engine.database import Database
from duckraft.engine.session import Session
from tests.engine.cluster.distributed.in_process import InProcess


class Both:
    """This class pairs a distributed database with a plain DuckDB, `plain`, for comparison.

    `session` is on the metadata group, and `groups` has the database of each replication group.
    """

    def __init__(self, home: Database, groups: dict[str, Database]) -> None:
        self.home = home
        self.groups = groups
        self.group_service = home.gateway.groups = InProcess(groups)
        self.session: Session = home.session()
        self.plain = duckdb.connect()

    def create(self, name: str, columns: str, clause: str) -> None:
        """Create a table in both databases. Only duckraft gets the sharding `clause`."""
        self.session.execute(f"CREATE TABLE {name} {columns} {clause}")
        self.plain.execute(f"CREATE TABLE {name} {columns}")

    def change(self, sql: str, parameters: Any = None) -> None:
        """Run a write on both databases, and assert that the row counts are equal."""
        count = self.session.execute(sql, parameters).rowcount
        assert [(count,)] == self.plain.execute(sql, parameters).fetchall()

    def check(self, sql: str, parameters: Any = None) -> None:
        """Assert that a query returns the same rows on both databases, in order if it has a top-level ORDER BY."""
        found = self.session.execute(sql, parameters).fetchall()
        expected = self.plain.execute(sql, parameters).fetchall()
        if "ORDER BY" not in _outermost(sql).upper():
            found, expected = sorted(found, key=repr), sorted(expected, key=repr)
        assert found == expected, sql

    def temporaries(self) -> list[Any]:
        """Return the temporary tables and views of the open sessions in the groups."""
        query = (
            "SELECT table_name FROM duckdb_tables() WHERE temporary"
            " UNION ALL SELECT view_name FROM duckdb_views() WHERE temporary AND NOT internal"
        )
        return [
            row
            for one in self.group_service.opened
            if not one.closed
            for row in one.execute(query).fetchall()
        ]


def _outermost(sql: str) -> str:
    """Return the SQL without its parenthesized parts."""
    shorter = re.sub(r"\([^()]*\)", "", sql)
    return sql if shorter == sql else _outermost(shorter)


@contextmanager
def opened(*names: str) -> Iterator[Both]:
    """Yield an empty distributed database with groups of these names, paired with an empty plain DuckDB."""
    groups = {name: Database.open(None, shards=2) for name in names}
    with Database.open(None, shards=2) as home:
        both = Both(home, groups)
        try:
            yield both
        finally:
            both.plain.close()
            for group in groups.values():
                group.close()
