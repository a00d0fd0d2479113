"""Caches successful privilege checks until a GRANT, a REVOKE or DDL changes the catalog."""

from __future__ import annotations

from ...cache import BoundedCache
from ...gateway.catalog_cache import per_catalog_version
from ...gateway.gateway import Gateway

_CAPACITY = 10_000
_MAX_SQL_CHARS = 20_000


class PassedChecks(BoundedCache[tuple[str, str], None]):
    """This has the user's identity and the statement of each check. It must be obtained before that check."""

    def add(self, user: str, sql: str) -> None:
        """Record that a user may run a statement."""
        if len(sql) <= _MAX_SQL_CHARS:
            self[user, sql] = None


@per_catalog_version
def passed_checks(_gateway: Gateway) -> PassedChecks:
    """Return the checks that have passed for the current catalog, which all sessions share."""
    return PassedChecks(_CAPACITY)
