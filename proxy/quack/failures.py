"""duckraft errors are converted to Quack error responses.

Quack has no fields for an SQLSTATE, detail or hint, so they go into the message. The exception types `FATAL` and
`INTERNAL` are never used, because they make a client invalidate its attachment or database.
"""

from __future__ import annotations

import logging

from duckraft.engine.errors import Error, ProgrammingError, QueryCanceledError, as_error

from .wire import ErrorResponse

log = logging.getLogger("duckraft.quack")

_KINDS = {
    **dict.fromkeys(("42P01", "42P06", "42P07", "42704", "42710", "42723", "42883", "3D", "3F"), "Catalog"),
    **dict.fromkeys(("22P02", "22007", "22008"), "Conversion"),
    **dict.fromkeys(("25", "40", "55P03"), "TransactionContext"),
    **dict.fromkeys(("28", "42501"), "Permission"),
    **dict.fromkeys(("08", "53", "57", "58"), "IO"),
    "0A": "Not implemented",
    "22003": "Out of Range",
    "2200H": "Sequence",
    "22012": "Divide by Zero",
    "23": "Constraint",
    "2B": "Dependency",
    "42": "Binder",
    "42601": "Parser",
    "53200": "Out of Memory",
    "57014": "INTERRUPT",
}
"""This maps an SQLSTATE, or else its class, to DuckDB's exception type."""
_OTHER_KIND = "Invalid Input"


def error_response(error: Exception) -> ErrorResponse:
    """Convert an exception to a Quack ErrorResponse with DuckDB's exception type and the SQLSTATE.

    An exception that is not a duckraft error is a bug, and is logged.
    """
    if not isinstance(error, (Error, RecursionError)):
        log.error("unexpected error while handling a request", exc_info=error)
    error = as_error(error)
    state = error.sqlstate
    lines = [error.message]
    lines += [f"DETAIL: {error.detail}"] if error.detail else []
    lines += [f"HINT: {error.hint}"] if error.hint else []
    lines.append(f"SQLSTATE: {state}{_retry_note(error)}")
    kind = _KINDS.get(state) or _KINDS.get(state[:2], _OTHER_KIND)
    return ErrorResponse("\n".join(lines), kind, (("sqlstate", state),))


def _retry_note(error: Error) -> str:
    """Return a suffix saying that a statement may have taken effect or can be retried, or else ""."""
    if not error.outcome_known:
        return " (it may have taken effect)"
    return " (it may succeed if retried)" if error.retryable else ""


def interrupted() -> QueryCanceledError:
    """Return the error for a canceled statement, in the wording that clients recognize."""
    return QueryCanceledError("Interrupted: query was cancelled")


def result_closed() -> ProgrammingError:
    """Return the error for fetching from a closed result, in the wording that clients recognize."""
    return ProgrammingError(
        "Result has been closed",
        sqlstate="24000",
        hint="A later statement on this attachment replaced it. Use a separate ATTACH for each thread.",
    )
