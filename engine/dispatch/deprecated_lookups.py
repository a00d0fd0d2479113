"""This module keeps the deprecated lookup methods of `Session`. `execute` has its own fast path instead."""

from __future__ import annotations

import time
import warnings
from typing import TYPE_CHECKING

from ..executor.context import Context
from ..executor.privileges import permission
from ..monitoring.execution import Execution
from ..parser.statement import Statement

if TYPE_CHECKING:
    from ..executor.dml.point.lookups import Lookup


class DeprecatedLookups:
    """This is a mixin of `Session`, which sets the attributes below."""

    context: Context
    name: str
    statement: str
    since: float
    _closed: bool

    def lookup(self, sql: str) -> Lookup | None:
        """Return a `Lookup` for SQL that selects one row by the key `$1`, or else None. Raises errors.Error.

        This method is deprecated.
        """
        from ..executor.dml.point.lookups import find_lookup  # Imported lazily: it needs sqlglot.

        _warn()
        permission.check(self.context, Statement(sql))
        return None if permission.may_have_policies(self.context) else find_lookup(self.context, sql)

    def begin_lookup(self, lookup: Lookup, sql: str) -> bool:
        """Return whether a direct key lookup may replace its query now, and if so start timing it (deprecated)."""
        _warn()
        context = self.context
        catalog, cluster = context.gateway.catalog, context.gateway.cluster
        if (
            self._closed
            or context.connections.transactions.explicit
            or context.statement_timeout_s is not None
        ):
            return False
        if (
            not context.plans_are_shared
            or context.has_own_state
            or context.temporaries
            or context.client.role
        ):
            return False
        if lookup.catalog_version != catalog.version or catalog.uncommitted is not None:
            return False
        if cluster is not None and not context.reads.is_met(cluster):
            return False
        self.statement, self.since = sql, time.time()
        return True

    def end_lookup(self, rows: int, key: object = None) -> None:
        """Record a finished key lookup's duration and row count in the statement statistics (deprecated)."""
        _warn()
        execution = Execution(
            self.statement, self.name, self.since, self.context.client.user, (key,), rows=rows
        )
        self.context.gateway.monitor.finish(execution, time.time() - self.since)


def _warn() -> None:
    """Emit the DeprecationWarning for the lookup methods, attributed to their caller."""
    message = "Session.lookup, begin_lookup and end_lookup are deprecated; run the query with execute()"
    warnings.warn(message, DeprecationWarning, stacklevel=3)
