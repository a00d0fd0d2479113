"""This module imports the database fixtures for the dialect tests."""

from tests.engine.postgres.pg_catalog.support import ask as ask
from tests.engine.postgres.pg_catalog.support import empty as empty
from tests.engine.postgres.pg_catalog.support import shop as shop
