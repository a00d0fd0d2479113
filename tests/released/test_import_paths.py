"""Programs written against a release find the arguments of its classes where they were."""

from duckraft.engine.database import Database
from duckraft.engine.gateway.sessions import Client


def test_a_session_is_opened_for_a_client_of_the_released_path():
    with Database.open() as database, database.session(Client(application="report")) as session:
        assert session.execute("SELECT application FROM duckraft.sessions").fetchall() == [("report",)]
