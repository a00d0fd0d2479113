"""The protocol is translated for nodes of release 4ef8a8df and earlier, during a rolling upgrade.

These legacy nodes send one SQL statement at a time, with hints as comments, and their errors can be distinguished only
by their text. Hints that they do not know are omitted. For `DataVersion` and `LastScans` they run the SQL text, which
returns no information.
"""

from __future__ import annotations

import json
from dataclasses import replace

from duckraft.engine.errors import Error, ProgrammingError, Reason
from duckraft.engine.node_requests import Call, Execute, Handover, HasWaiters, Hint, Request
from duckraft.engine.parser.api import leading
from duckraft.engine.types import Parameters

from ..lines import requests

WITH_FRAMES, WITH_ROWS, WITHOUT_ROWS = SERVICES = "session-with-frames", "session-with-rows", "session"
"""These are the service names of legacy sessions, newest first."""

_AFTER_VERB = {
    Hint.ROWS_LOCKED: " /* rows locked */",
    Hint.MOVED_ROWS: " /* moved rows */",
    Hint.PLANNED: " /* planned */",
    Hint.BOUND: " /* bound */",
    Hint.PLAIN_TYPES: " /* plain types */",
}
_BROADCAST = " /* broadcast */"
_REASONS = {
    "definitions have changed": Reason.CATALOG_CHANGED,
    "cannot take a snapshot until a checkpoint has ended": Reason.CHECKPOINTING,
    "a table of the statement is over groups by now": Reason.NOW_DISTRIBUTED,
    "the plan of the task is out of date": Reason.OUTDATED_TASK,
}
"""The messages of these errors must not change, since those nodes compare them too."""


def statement_of(request: Request) -> tuple[str, Parameters]:
    """Convert a request to SQL for a legacy node. Raises ProgrammingError if client SQL would pass as internal."""
    if isinstance(request, Call | Handover):
        return request.sql, [request.data]
    sql = request.sql
    if sql in (Call.sql, Handover.sql):
        raise ProgrammingError("only nodes can call this function", sqlstate="42501")
    if sql.startswith(tuple(_AFTER_VERB.values()), sql.find(" ")):
        sql = sql.replace(" /* ", " /*-", 1)
    if request.hints:
        verb = leading(sql, 1)[0]
        comments = "".join(text for hint, text in _AFTER_VERB.items() if hint in request.hints)
        sql = f"{verb.text}{comments}{sql[verb.end :]}{_BROADCAST * (Hint.BROADCAST in request.hints)}"
    return sql, request.parameters


def request_of(sql: str, parameters: Parameters, *, is_from_coordinator: bool) -> Request:
    """Convert a legacy node's statement to a request. Hint comments count only if they come from a coordinator."""
    match sql, parameters:
        case Call.sql, [bytes() as data] if is_from_coordinator:
            return Call(data)
        case Handover.sql, [bytes() as data]:
            return Handover(data)
        case HasWaiters.sql, _:
            return HasWaiters()
    hints, at = Hint.NONE, sql.find(" ")
    for hint, text in _AFTER_VERB.items():
        if is_from_coordinator and sql.startswith(text, at):
            hints, sql = hints | hint, sql.replace(text, "", 1)
    if Hint.MOVED_ROWS in hints and sql.endswith(_BROADCAST):
        hints, sql = hints | Hint.BROADCAST, sql.removesuffix(_BROADCAST)
    return Execute(sql, parameters, hints)


def read_line(line: bytes) -> requests.Request | None:
    """Parse a line into a request, including the `exchange` or `casts` field of an earlier release's node."""
    request = requests.read_line(line)
    if not isinstance(request, requests.Statements):
        return request
    if line.startswith(b'{"exchange": '):
        return replace(request, exchange=json.loads(line)["exchange"])
    return replace(request, casts=True) if line.startswith(b'{"casts": true, ') else request


def add_reason(error: Error) -> None:
    """Set the reason code and catalog version on an error from an earlier release's node, from its text."""
    error.reason_code = next(
        (reason for text, reason in _REASONS.items() if error.message.startswith(text)), None
    )
    if error.reason_code is Reason.CATALOG_CHANGED and error.detail:
        error.catalog_version = int(error.detail.rpartition(" ")[2])
