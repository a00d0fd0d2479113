"""An admin command resets the statement statistics."""

from __future__ import annotations

from ...access.privileges import Privilege
from ...gateway.results.result import Result
from ..command import Call, Command


def _reset_statements(call: Call) -> Result:
    """Run RESET STATEMENTS, which clears this node's statement statistics."""
    call.gateway.monitor.reset_statements()
    return Result((), "RESET")


COMMANDS = (
    Command(
        "RESET STATEMENTS",
        "Clear `SHOW STATEMENTS` on this node. Prometheus metrics are not reset.",
        "RESET STATEMENTS",
        "Inspection",
        Privilege.OPERATE,
        _reset_statements,
    ),
)
