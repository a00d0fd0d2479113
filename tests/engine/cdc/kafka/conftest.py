"""These fixtures give a test a topic, and the source `s` that loads it into the table `t`."""

import pytest

from .broker import Broker, wait_for
from .registry import Registry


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

    def wait_for(self, offset):
        """Wait until the offsets add up to this one."""
        wait_for(self.ask, "SELECT sum(next_offset) FROM pg_ingest.offsets", [(offset,)])

    def rows_at(self, offset):
        """Wait for an offset, and return the table's rows."""
        self.wait_for(offset)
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
def registry():
    with Registry() as running:
        yield running
        running.shutdown()


@pytest.fixture
def feed(session, broker):
    yield (made := Feed(session, broker))
    made.ask("DROP SOURCE IF EXISTS s")
