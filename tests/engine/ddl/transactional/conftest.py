"""This fixture provides a database with many kinds of schema object, for tests of transactional DDL."""

from __future__ import annotations

import pytest

from duckraft.engine.database import Database
from duckraft.engine.session import Session
from tests.engine.ddl.transactional.migration import SETUP, run


@pytest.fixture
def session(database: Database) -> Session:
    """Create the sample schema and its rows, and return the session that created them."""
    session = database.session()
    run(session, *SETUP)
    return session
