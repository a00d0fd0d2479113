"""The `pg_catalog` tests share these imported database fixtures."""

from tests.engine.postgres.pg_catalog.support import ask as ask
from tests.engine.postgres.pg_catalog.support import empty as empty
from tests.engine.postgres.pg_catalog.support import shop as shop
