"""Refuses the statements of a session that relies on definitions which have changed (`SET duckraft_catalog_version`).

Promises: what is refused has done nothing, and an open transaction goes on. Definitions, settings and the ends of
transactions are never refused.
Leaves to others: who relies on it, and why (`remote/stale_plans.py`).
"""

from __future__ import annotations

from ..errors import Reason, SerializationError
from ..parser.statement import Statement
from .context import Context
from .layout_changes import ABOUT_ROWS

SETTING = "duckraft_catalog_version"
SWITCHES = "duckraft_switches"
"""What replicas get in its place, which may be behind in all but where the rows are."""


def check(context: Context, statement: Statement) -> None:
    """Raise SerializationError if a statement is about rows, or begins what will be, and the catalog is another."""
    catalog = context.gateway.catalog
    version, switches = catalog.version, context.switches
    if switches is not None and catalog.resharding.switch not in switches and statement.kind in ABOUT_ROWS:
        raise SerializationError(
            "this replica and the requesting node have different table layouts",
            hint="Retry the statement.",
        )
    if context.catalog_version in (None, version):
        return
    begins = context.connections.transactions.explicit is None and statement.text.startswith(
        ("BEGIN", "HOLD")
    )
    if begins or statement.kind in ABOUT_ROWS:
        raise SerializationError(
            "definitions have changed",
            detail=f"The version of the catalog is {version}",
            hint="Retry the statement.",
        ).because(Reason.CATALOG_CHANGED, version)
