"""A job is a cancelable statement request of the line protocol, from which the work to run is derived."""

from __future__ import annotations

from duckraft.engine.api import AlwaysArrow, WantsArrow, always, exact_arrow, lossless
from duckraft.engine.data_api import texts
from duckraft.engine.errors import ProgrammingError, QueryCanceledError
from duckraft.engine.lazy import dataclass
from duckraft.engine.parser.api import StatementText, split_script

from . import requests


@dataclass(slots=True, eq=False)
class Job:
    """A `Job` is a queued or running request. Once `is_cancelled` is set, it must not start or continue."""

    request: requests.Statements
    is_cancelled: bool = False
    is_over: bool = False


def check_cancelled(job: Job) -> None:
    """Raise QueryCanceledError if the job has been canceled."""
    if job.is_cancelled:
        raise QueryCanceledError("canceling statement due to user request")


def statements_of(request: requests.Statements) -> tuple[StatementText, ...]:
    """Split a request into statements. Raises ProgrammingError if it has several and also parameters."""
    if request.batch or (";" not in request.sql and request.sql.strip()):
        return (StatementText(request.sql, 0, 1),)
    found = split_script(request.sql).all_statements()
    if request.parameters is not None and len(found) > 1:
        raise ProgrammingError(
            "cannot use parameters with multiple statements",
            sqlstate="42601",
            hint="Send each statement in a separate request.",
        )
    return found


def result_format_of(request: requests.Statements) -> WantsArrow | None:
    """Return a request's `arrow` option for `Session.execute`: a kind of Arrow, exact text, or None."""
    if request.casts:
        return lossless
    if request.types:
        return AlwaysArrow(request.types, is_exact=request.arrow == requests.LOSSLESS)
    if request.arrow:
        return exact_arrow if request.arrow == requests.LOSSLESS else always
    return texts if request.exact else None
