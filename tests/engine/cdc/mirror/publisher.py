"""A database in a real PostgreSQL that publishes, and a comparison of its tables with their mirrors."""

from __future__ import annotations

from collections import Counter

import psycopg
import pytest

from duckraft.engine.admin.subscriptions import Subscriptions
from duckraft.engine.retry import until
from duckraft.engine.types import quote_string

SETTINGS = ("wal_level=logical", "max_replication_slots=20", "autovacuum=off")
PATIENCE_S = 120
BOTH_VERSIONS = pytest.mark.parametrize("postgresql", [False, True], ids=["installed", "18"], indirect=True)


class Publisher:
    """address: as libpq takes it."""

    def __init__(self, address):
        self.address = address

    def connect(self):
        return psycopg.connect(self.address, autocommit=True)

    def run(self, sql):
        """Several statements are one transaction; the rows of the first."""
        with self.connect() as connection:
            cursor = connection.execute(sql)
            return cursor.fetchall() if cursor.description else []

    def slots(self):
        return [
            name
            for (name,) in self.run(
                "SELECT slot_name FROM pg_replication_slots WHERE database = current_database()"
            )
        ]


class Mirror:
    """Subscription `s` of a database, to publication `p`."""

    def __init__(self, publisher, database):
        self.publisher, self.database, self.session = publisher, database, database.session()
        self.subscriptions = Subscriptions(database.session)

    def rows(self, sql):
        return self.session.execute(sql).fetchall()

    def subscribe(self, setup="", published="ALL TABLES", options=""):
        """setup: what the publisher runs first."""
        self.publisher.run(f"{setup}; CREATE PUBLICATION p FOR {published}")
        self.rows(
            f"CREATE SUBSCRIPTION s CONNECTION {quote_string(self.publisher.address)} PUBLICATION p {options}"
        )

    def wait(self):
        return self.subscriptions.wait("s", PATIENCE_S)

    def status(self):
        return self.subscriptions.status("s")

    def stopped(self):
        """Its status, once an error has stopped it."""
        assert until(lambda: self.status().state == "stopped", PATIENCE_S, 0.05), self.status()
        return self.status()

    def failing(self):
        """Returns its status, once a table cannot be copied."""
        assert until(lambda: self.status().error and self.status().state == "streaming", PATIENCE_S, 0.05), (
            self.status()
        )
        return self.status()

    def check(self, *queries):
        """Once it has caught up, these tables or queries have the same rows on both sides."""
        self.wait()
        for query in queries:
            sql = query if " " in query else f"SELECT * FROM {query}"
            assert Counter(map(repr, self.rows(sql))) == Counter(map(repr, self.publisher.run(sql)))
