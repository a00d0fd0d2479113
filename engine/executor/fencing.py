"""Fencing rejects the statements of a session that relies on a stale catalog (`SET duckraft_catalog_version`).

A rejected statement has no effect, and an open transaction continues. DDL, settings, COMMIT and ROLLBACK are never
rejected. `remote/stale_plans.py` explains which sessions rely on this.
"""

from __future__ import annotations

from ..errors import Reason, SerializationError
from ..parser.classify import ROW_WRITES, StatementKind
from ..parser.statement import Statement
from .session_state import SessionState

ROW_STATEMENTS = ROW_WRITES | {
    StatementKind.QUERY,
    StatementKind.ROW_LOCKS,
    StatementKind.LOCK,
    StatementKind.TRUNCATE,
}
SETTING = "duckraft_catalog_version"
SWITCHES = "duckraft_switches"
"""Replicas get this setting instead of the catalog version, since they may lag in everything but the layout."""


def check(state: SessionState, statement: Statement) -> None:
    """Raise SerializationError if the requesting node expects another catalog version or shard layout.

    Only statements that access rows or begin a transaction are checked.
    """
    catalog = state.gateway.catalog
    version, switches = catalog.version, state.settings.switches
    if (
        switches is not None
        and catalog.resharding.switch not in switches
        and statement.kind in ROW_STATEMENTS
    ):
        raise SerializationError(
            "this replica and the requesting node have different table layouts",
            hint="Retry the statement.",
        )
    if state.settings.catalog_version in (None, version):
        return
    begins = state.connections.transactions.explicit is None and statement.text.startswith(("BEGIN", "HOLD"))
    if begins or statement.kind in ROW_STATEMENTS:
        raise SerializationError(
            "definitions have changed",
            detail=f"The version of the catalog is {version}",
            hint="Retry the statement.",
        ).because(Reason.CATALOG_CHANGED, version)
