"""A database with something of everything."""

from __future__ import annotations

import pytest

from duckraft.engine.database import Database
from duckraft.engine.session import Session
from tests.engine.commands.ddl.transactional.migration import SETUP, run


@pytest.fixture
def session(database: Database) -> Session:
    """A session on it."""
    session = database.session()
    run(session, *SETUP)
    return session
