"""These helpers drive a publishing database in a real PostgreSQL, and compare its tables with their mirrors."""

from __future__ import annotations

from collections import Counter

import psycopg
import pytest

from duckraft.engine.admin.subscriptions import Subscriptions
from duckraft.engine.retry import until
from duckraft.engine.types import quote_string

SETTINGS = ("wal_level=logical", "max_replication_slots=20", "autovacuum=off")
TIMEOUT_S = 120
BOTH_VERSIONS = pytest.mark.parametrize("postgresql", [False, True], ids=["installed", "18"], indirect=True)


class Publisher:
    """A `Publisher` runs SQL in a PostgreSQL database. `address` is its libpq connection string."""

    def __init__(self, address):
        self.address = address

    def connect(self):
        return psycopg.connect(self.address, autocommit=True)

    def run(self, sql):
        """Run one or more statements as one transaction, and return the rows of the first."""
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
    """A `Mirror` manages a database's subscription `s` to the publication `p`."""

    def __init__(self, publisher, database):
        self.publisher, self.database, self.session = publisher, database, database.session()
        self.subscriptions = Subscriptions(database.session)

    def rows(self, sql):
        return self.session.execute(sql).fetchall()

    def subscribe(self, setup="", published="ALL TABLES", options=""):
        """Run the SQL `setup` on the publisher, and then create the publication and the subscription."""
        self.publisher.run(f"{setup}; CREATE PUBLICATION p FOR {published}")
        self.rows(
            f"CREATE SUBSCRIPTION s CONNECTION {quote_string(self.publisher.address)} PUBLICATION p {options}"
        )

    def wait(self):
        return self.subscriptions.wait("s", TIMEOUT_S)

    def status(self):
        return self.subscriptions.status("s")

    def stopped(self):
        """Wait until an error has stopped the subscription, and return its status."""
        assert until(lambda: self.status().state == "stopped", TIMEOUT_S, 0.05), self.status()
        return self.status()

    def failing(self):
        """Wait until the subscription streams but reports a failed table copy, and return its status."""
        assert until(lambda: self.status().error and self.status().state == "streaming", TIMEOUT_S, 0.05), (
            self.status()
        )
        return self.status()

    def check(self, *queries):
        """Wait for the mirror to catch up, and assert that these tables or queries have the same rows on both sides."""
        self.wait()
        for query in queries:
            sql = query if " " in query else f"SELECT * FROM {query}"
            assert Counter(map(repr, self.rows(sql))) == Counter(map(repr, self.publisher.run(sql)))
