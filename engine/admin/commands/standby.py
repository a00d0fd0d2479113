"""PROMOTE makes a standby take over from its source.

It calls `gateway/services/standby.py`, and `cluster/forwarding` routes it to the primary.
"""

from __future__ import annotations

from ...catalog.standby import not_standby_error
from ...errors import ProgrammingError
from ...gateway.results.result import Result
from ...types import Column
from ..command import Call, Command, rows_result
from ..system_tables.standby import as_of

_COLUMNS = (Column("position", "BIGINT"), Column("as_of", "TIMESTAMP WITH TIME ZONE"))


def _promote(call: Call) -> Result:
    """Run PROMOTE: make this standby writable, and return the log position and time that it reached."""
    if call.in_transaction:
        raise ProgrammingError(
            "PROMOTE cannot run inside a transaction block",
            sqlstate="25001",
            hint="COMMIT or ROLLBACK first.",
        )
    if call.gateway.standby is None:
        raise not_standby_error()
    status = call.gateway.standby.promote(waits="NOWAIT" not in call.arguments.words)
    return rows_result(_COLUMNS, [(status.position, as_of(status))], "PROMOTE")


COMMANDS = (
    Command(
        "PROMOTE [NOWAIT]",
        "Make a [standby](backups.md) writable, after applying the rest of the archive unless `NOWAIT` is "
        "given. For superusers.",
        "PROMOTE",
        "Backups",
        run=_promote,
        refused="55000",
        columns=_COLUMNS,
        is_for_superusers=True,
    ),
)
