"""These fixtures give a test a topic, and the source `s` that loads it into the table `t`."""

import pytest

from .broker import Broker, wait_for


class Feed:
    """A `Feed` connects a new topic to a session's database."""

    def __init__(self, session, broker):
        self.session, self.topic = session, broker.topic(2)

    def ask(self, *statements):
        return [self.session.execute(sql).fetchall() for sql in statements][-1]

    def create(self, columns, rest="FORMAT JSON", options=""):
        self.ask(
            f"CREATE TABLE IF NOT EXISTS t ({columns}) SHARD BY HASH (id)",
            f"CREATE SOURCE s INTO t FROM KAFKA ({self.topic.options}{options}) {rest}",
        )

    def rows_at(self, offset):
        """Wait until the offsets add up to this one, and return the table's rows."""
        wait_for(self.ask, "SELECT sum(next_offset) FROM pg_ingest.offsets", [(offset,)])
        return self.ask("FROM t ORDER BY ALL")

    def wait_for_status(self, **columns):
        wait_for(self.ask, f"SELECT {', '.join(columns)} FROM duckraft.sources", [(*columns.values(),)])

    def rejects(self):
        return dict(self.ask('SELECT "offset", sqlstate FROM pg_ingest.rejects'))


@pytest.fixture(scope="module")
def broker():
    with Broker() as running:
        yield running


@pytest.fixture
def feed(session, broker):
    yield (made := Feed(session, broker))
    made.ask("DROP SOURCE IF EXISTS s")
