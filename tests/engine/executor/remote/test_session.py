"""A remote session gets the settings that it lacks in one round trip."""

import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.executor.remote.session import RemoteSession


class Connection:
    """This stands for the connection to a session on another node, and records the texts of each round trip."""

    def __init__(self, session):
        self.session, self.round_trips = session, []

    def submit(self, batch):
        self.round_trips.append([request.sql for request in batch])
        return self.session.submit(batch)


@pytest.fixture
def remote():
    with Database.open(shards=1, threads=1) as database, database.session() as session:
        yield RemoteSession(Connection(session))


def configure(remote, **values):
    wanted = {name: (f"SET {name} = '{value}'", None) for name, value in values.items()}
    remote.configure(wanted, lambda _, setting: setting[0])


def test_only_changed_settings_are_sent_and_all_at_once(remote):
    configure(remote, lock_timeout="1s", TimeZone="UTC")
    configure(remote, lock_timeout="1s", TimeZone="UTC")
    configure(remote, lock_timeout="1s", TimeZone="Asia/Tokyo")
    assert remote.connection.round_trips == [
        ["SET lock_timeout = '1s'", "SET TimeZone = 'UTC'"],
        ["SET TimeZone = 'Asia/Tokyo'"],
    ]


def test_a_setting_that_took_effect_before_an_error_can_be_set_back(remote):
    configure(remote, TimeZone="UTC")
    with pytest.raises(Error, match="lock_timeout"):
        configure(remote, TimeZone="Asia/Tokyo", lock_timeout="soon")
    configure(remote, TimeZone="UTC")
    assert remote.connection.session.execute("SELECT current_setting('TimeZone')").fetchall() == [("UTC",)]
