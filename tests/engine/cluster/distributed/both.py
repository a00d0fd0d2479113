"""The same statements on tables over groups and on one plain DuckDB."""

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
    """session: on the home database of the groups, whose databases are `groups`. plain: knows no groups."""

    def __init__(self, home: Database, groups: dict[str, Database]) -> None:
        self.home = home
        self.groups = groups
        self.doors = home.gateway.groups = InProcess(groups)
        self.session: Session = home.session()
        self.plain = duckdb.connect()

    def create(self, name: str, columns: str, clause: str) -> None:
        """Make a table on both; clause: how it is sharded."""
        self.session.execute(f"CREATE TABLE {name} {columns} {clause}")
        self.plain.execute(f"CREATE TABLE {name} {columns}")

    def change(self, sql: str, parameters: Any = None) -> None:
        """Change both by as many rows."""
        count = self.session.execute(sql, parameters).rowcount
        assert [(count,)] == self.plain.execute(sql, parameters).fetchall()

    def check(self, sql: str, parameters: Any = None) -> None:
        """Both answer a query with the same rows, in any order unless it ends with ORDER BY."""
        found = self.session.execute(sql, parameters).fetchall()
        expected = self.plain.execute(sql, parameters).fetchall()
        if "ORDER BY" not in _outermost(sql).upper():
            found, expected = sorted(found, key=repr), sorted(expected, key=repr)
        assert found == expected, sql

    def temporaries(self) -> list[Any]:
        """The temporary tables and views that sessions in groups have."""
        query = (
            "SELECT table_name FROM duckdb_tables() WHERE temporary"
            " UNION ALL SELECT view_name FROM duckdb_views() WHERE temporary AND NOT internal"
        )
        return [row for one in self.doors.opened if not one.closed for row in one.execute(query).fetchall()]


def _outermost(sql: str) -> str:
    """The text without what is in parentheses."""
    shorter = re.sub(r"\([^()]*\)", "", sql)
    return sql if shorter == sql else _outermost(shorter)


@contextmanager
def opened(*names: str) -> Iterator[Both]:
    """Empty ones, with groups of these names."""
    groups = {name: Database.open(None, shards=2) for name in names}
    with Database.open(None, shards=2) as home:
        both = Both(home, groups)
        try:
            yield both
        finally:
            both.plain.close()
            for group in groups.values():
                group.close()
