"""The first superuser comes from an option or the environment, and clients are told while there is none."""

import pg8000.native
import pytest

from duckraft.engine.errors import ProgrammingError
from duckraft.proxy.client import connect_remote
from duckraft.proxy.first_user import LOGINS_OFF, PASSWORD_VARIABLE, create_first_user
from duckraft.proxy.lines.connection import LinesConnection
from duckraft.proxy.postgres.connection import PostgresConnection

from .server_thread import serving


def test_only_a_database_without_users_gets_the_superuser(database, tmp_path, monkeypatch):
    create_first_user(database, None, None)
    with pytest.raises(ProgrammingError, match="needs a password"):
        create_first_user(database, "ada", None)
    (file := tmp_path / "password").write_bytes(b"it's long\r\n")
    create_first_user(database, "ada", file)
    monkeypatch.setenv(PASSWORD_VARIABLE, "another")
    create_first_user(database, None, None)
    (role,) = (role for role in database.catalog.access.roles.values() if role.login)
    assert (role.name, role.superuser, role.verifier.accepts("it's long")) == ("ada", True, True)


def test_a_client_that_names_a_user_is_told_that_logins_are_off(database, caplog):
    with (
        serving(database, PostgresConnection) as server,
        pg8000.native.Connection("ada", host="127.0.0.1", port=server.port) as connection,
    ):
        assert [notice[b"M"].decode() for notice in connection.notices] == [LOGINS_OFF.message]
    with serving(database, LinesConnection) as server:
        for user in ("", "first_user@"):
            connect_remote(f"duckraft://{user}{server.address}").close()
            assert ("logins are off" in caplog.text) == bool(user)
