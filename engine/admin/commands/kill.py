"""These commands stop another session's statement or transaction, or the session itself."""

from __future__ import annotations

from ...access.privileges import Privilege
from ...gateway.results.result import Result
from ..activity import Activity
from ..command import Call, Command

_GROUP = "Cancellation"
_UNKNOWN = "42704"


def _kill_query(call: Call) -> Result:
    """Run KILL QUERY, which cancels the running statement of another session or transaction."""
    Activity(call.gateway).cancel(call.arguments.strings["id"], by=call.session)
    return Result((), "KILL")


def _kill_transaction(call: Call) -> Result:
    """Run KILL TRANSACTION, which aborts another session's transaction."""
    Activity(call.gateway).kill(call.arguments.strings["id"], by=call.session)
    return Result((), "KILL")


def _cancel_session(call: Call) -> Result:
    """Run CANCEL SESSION, which cancels another session's statement and leaves it connected."""
    Activity(call.gateway).cancel(call.arguments.strings["session"], by=call.session)
    return Result((), "CANCEL")


def _end_session(call: Call) -> Result:
    """Run KILL SESSION or TERMINATE SESSION, which rolls back and disconnects another session."""
    Activity(call.gateway).terminate(call.arguments.strings["session"], by=call.session)
    return Result((), call.arguments.words[0])


COMMANDS = (
    Command(
        "KILL QUERY 'id'",
        "Cancel and roll back the running statement of a transaction or session.",
        "KILL QUERY 's7'",
        _GROUP,
        Privilege.OPERATE,
        _kill_query,
        refused=_UNKNOWN,
    ),
    Command(
        "KILL TRANSACTION 'id'",
        "Roll back a transaction, by transaction or session ID. Its session gets an error.",
        "KILL TRANSACTION 's7'",
        _GROUP,
        Privilege.OPERATE,
        _kill_transaction,
        refused=_UNKNOWN,
    ),
    Command(
        "KILL SESSION 'session'",
        "Terminate a session: cancel its statement, roll back, release its locks and disconnect.",
        "KILL SESSION 's7'",
        _GROUP,
        Privilege.OPERATE,
        _end_session,
        refused=_UNKNOWN,
    ),
    Command(
        "TERMINATE SESSION 'session'",
        "Same as `KILL SESSION`.",
        "TERMINATE SESSION 's7'",
        _GROUP,
        Privilege.OPERATE,
        _end_session,
        refused=_UNKNOWN,
    ),
    Command(
        "CANCEL SESSION 'session'",
        "Cancel a session's statement. The session and transaction continue as after any error.",
        "CANCEL SESSION 's7'",
        _GROUP,
        Privilege.OPERATE,
        _cancel_session,
        refused=_UNKNOWN,
    ),
)
