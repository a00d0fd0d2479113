"""A source and an idempotency key that commit 49722d13 stored go on where they were.

In sources.tar.xz, the source `s` has read the first three messages below, and the row of the second was deleted since.
The key `k` was given a date at which it has not expired.
"""

from contextlib import closing

import pytest

from duckraft.engine.catalog.store import FORMAT_WITH_SOURCE_OPTIONS, FORMAT_WITH_SOURCES
from duckraft.engine.cdc.kafka import options, topic
from duckraft.engine.database import Database
from duckraft.proxy.api.connection import ApiConnection
from tests.engine.cdc.kafka.broker import Broker
from tests.engine.cdc.kafka.conftest import Feed
from tests.proxy.api.client import Api
from tests.proxy.server_thread import serving

from .test_released import format_of, unpack

pytestmark = pytest.mark.slow


@pytest.fixture
def broker(monkeypatch):
    """Run a broker in the place of the one that the source names."""
    with Broker() as running:
        for module in (options, topic):
            monkeypatch.setattr(
                module, "connection_properties", lambda _: {"bootstrap.servers": running.address}
            )
        yield running


def test_a_source_goes_on_and_removes_filtered_rows_only_once_it_is_altered(tmp_path, broker):
    unpack("sources", tmp_path)
    feed = Feed(None, broker)
    feed.topic.send('{"id": 1, "state": "open"}', '{"id": 2, "state": "open"}', "{")
    feed.topic.send('{"id": 3, "state": "open"}', '{"id": 1, "state": "done"}')
    with Database.open(tmp_path / "sources") as database, database.session() as feed.session:
        assert feed.rows_at(5) == [(1, "open"), (3, "open")]
        assert feed.rejects() == {2: "22P02"}
        feed.ask("ALTER SOURCE s PAUSE", "ALTER SOURCE s RESUME")
        assert format_of(tmp_path / "sources") == FORMAT_WITH_SOURCES
        feed.ask("ALTER SOURCE s SET (max_rejects = 10)")
        feed.topic.send('{"id": 3, "state": "done"}')
        assert feed.rows_at(6) == [(1, "open")]
        assert format_of(tmp_path / "sources") == FORMAT_WITH_SOURCE_OPTIONS


@pytest.mark.usefixtures("broker")
def test_a_request_with_a_stored_key_is_not_repeated(tmp_path):
    unpack("sources", tmp_path)
    with (
        Database.open(tmp_path / "sources") as database,
        serving(database, ApiConnection) as server,
        closing(Api("127.0.0.1", server.port)) as api,
    ):
        answer = api.post("tables/loaded?on_conflict=error", '{"n": 1}', idempotency_key="k")
        assert (answer.body, answer.headers["Idempotent-Replayed"]) == ({"count": 1}, "true")
        assert api.post("tables/loaded", '{"n": 2}', idempotency_key="k").error == (409, "23505")
        assert api.rows("FROM loaded") == [[1]]
