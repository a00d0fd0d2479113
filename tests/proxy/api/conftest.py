"""The API serves the test's database, and limits bodies to a megabyte."""

from contextlib import closing

import pytest

from duckraft.proxy.api.connection import ApiConnection
from duckraft.proxy.limits import Limits
from tests.proxy.server_thread import serving

from .client import Api


@pytest.fixture
def api(database):
    with (
        serving(database, ApiConnection, limits=Limits(message_bytes=1 << 20)) as server,
        closing(Api("127.0.0.1", server.port, timeout=120)) as client,
    ):
        yield client
