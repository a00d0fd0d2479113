"""CREATE EXTENSION takes those that are built in, and refuses others by name."""

from __future__ import annotations

import pytest

from tests.proxy.postgres.statements.client import Client


@pytest.mark.slow
def test_a_built_in_extension_is_accepted(client: Client) -> None:
    assert client.tag('CREATE EXTENSION IF NOT EXISTS "uuid-ossp" WITH SCHEMA public') == "CREATE EXTENSION"
    client.run("CREATE TABLE a (id UUID PRIMARY KEY DEFAULT uuid_generate_v4())")
    assert client.value("INSERT INTO a DEFAULT VALUES RETURNING id").version == 4
    assert client.value("SELECT count(*) FROM pg_extension WHERE extname = 'uuid-ossp'") == 1


def test_another_extension_is_rejected(client: Client) -> None:
    error = client.error("CREATE EXTENSION IF NOT EXISTS postgis")
    assert (error.sqlstate, error.message) == ("0A000", 'extension "postgis" is not available')
    assert client.tag("DROP EXTENSION IF EXISTS postgis CASCADE") == "DROP EXTENSION"
    assert client.error("DROP EXTENSION postgis").sqlstate == "42704"
