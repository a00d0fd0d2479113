"""Every error duckraft raises, and what may be done about each; and what a statement that succeeds has to tell.

Promises: each error carries an SQLSTATE, and where they help a hint, a position in the statement (counted in
characters from 1), and a detail; `retryable` says whether the same statement may succeed when it is sent again
unchanged; `outcome_known` is False only when a write may or may not have happened.
The classes follow DB-API 2.0 (PEP 249), so that Python programs can catch the standard names.
Leaves to others: turning DuckDB's exceptions into these (`storage/duck.py`), printing them (`shell`, `proxy`).
"""

from __future__ import annotations

import builtins
import os
import sys
from enum import StrEnum
from typing import Literal, Self, TypeGuard

from .lazy import dataclass


@dataclass(frozen=True, slots=True)
class Notice:
    """What the user of a statement should know, although it has done its work.

    The fields are those of an `Error`. severity: a WARNING is about something that is probably not as it was meant.
    """

    message: str
    sqlstate: str = "00000"
    detail: str | None = None
    hint: str | None = None
    severity: Literal["NOTICE", "WARNING"] = "NOTICE"

    def __str__(self) -> str:
        return self.message


class Warning(Exception):  # noqa: A001  (the name is fixed by DB-API 2.0)
    """DB-API 2.0: an important warning. In the `messages` of a cursor its one argument is the `Notice`."""


@dataclass(frozen=True, slots=True)
class Violated:
    """What a row would violate, as far as it is known.

    constraint: its name. column: only where no other could be at fault.
    """

    schema: str
    table: str
    constraint: str | None = None
    column: str | None = None


class Reason(StrEnum):
    """A reason tells another node which refusal an error is, where its SQLSTATE does not."""

    CATALOG_CHANGED = "catalog changed"
    CHECKPOINTING = "checkpointing"
    CONCURRENT_DDL = "concurrent DDL"
    NOW_DISTRIBUTED = "now distributed"
    OUTDATED_TASK = "outdated task"


class Error(Exception):
    """Base of every error that duckraft raises on purpose.

    message: one or more lines for a person, without trailing newline.
    sqlstate: five characters of the SQL standard or of PostgreSQL's appendix A.
    hint: what to do about it. detail: more about what happened. position: 1-based character offset
    into the statement that was given. retryable: sending the same statement again may succeed.
    outcome_known: False if the effect of the statement is unknown. violated: the constraint that would not hold.
    """

    sqlstate = "XX000"
    retryable = False
    reason_code: Reason | None = None
    catalog_version: int | None = None
    """With CATALOG_CHANGED, this is the version of the refusing node."""

    def __init__(
        self,
        message: str,
        *,
        sqlstate: str | None = None,
        hint: str | None = None,
        detail: str | None = None,
        position: int | None = None,
        retryable: bool | None = None,
        outcome_known: bool = True,
        violated: Violated | None = None,
    ) -> None:
        super().__init__(message)
        self.message = message
        if sqlstate is not None:
            self.sqlstate = sqlstate
        if retryable is not None:
            self.retryable = retryable
        self.hint = hint
        self.detail = detail
        self.position = position
        self.outcome_known = outcome_known
        self.violated = violated

    def __str__(self) -> str:
        return self.message

    def because(self, reason: Reason | None, catalog_version: int | None = None) -> Self:
        """Set the fields on which another node acts, and return the error."""
        self.reason_code, self.catalog_version = reason, catalog_version
        return self

    @property
    def is_undone(self) -> bool:
        """Whether it is certain that what was asked for has not happened, and never will."""
        return self.outcome_known


class InterfaceError(Error):
    """The caller used the Python interface wrongly, such as a cursor that is closed."""

    sqlstate = "08000"


class DatabaseError(Error):
    """Anything that went wrong in the database."""


class DataError(DatabaseError):
    """A value does not fit: out of range, not convertible, division by zero."""

    sqlstate = "22000"


class OperationalError(DatabaseError):
    """The environment failed: files, memory, a cancelled statement, a directory in use."""

    sqlstate = "58000"


class IntegrityError(DatabaseError):
    """A constraint of the schema would not hold."""

    sqlstate = "23000"


class InternalError(DatabaseError):
    """Something that must hold in duckraft does not: a bug, never the user's fault."""

    sqlstate = "XX000"


class ProgrammingError(DatabaseError):
    """The statement is wrong: syntax, an unknown name, wrong types."""

    sqlstate = "42000"


class NotSupportedError(DatabaseError):
    """duckraft does not do this, and says what to do in its place."""

    sqlstate = "0A000"


class NoShardError(IntegrityError):
    """A row has no shard: its key is outside every range, or in no directory entry, and there is no default."""

    sqlstate = "23514"


class CatalogFileError(OperationalError):
    """The catalog file is damaged, newer than this program, or at odds with the files beside it."""

    sqlstate = "XX001"


class DirectoryInUseError(OperationalError):
    """Another process holds the data directory."""

    sqlstate = "55006"
    retryable = True


class MissingShardFileError(OperationalError):
    """The catalog names a shard file that is not there."""

    sqlstate = "58P01"


class LogDamagedError(OperationalError):
    """A shard's log is damaged, incomplete, newer than this program, or another shard's."""

    sqlstate = "XX001"


class LogFailedError(OperationalError):
    """A shard's log could not be made durable, and takes nothing more until the database is opened again."""

    sqlstate = "58030"


class NotShownError(OperationalError):
    """The change is committed, but not visible yet. Only nodes of earlier versions raise this; later ones replay it."""

    sqlstate = "58030"

    @property
    def is_undone(self) -> bool:
        """It has happened."""
        return False


class QueryCanceledError(OperationalError):
    """The statement was cancelled by its user or by a timeout."""

    sqlstate = "57014"


class LockTimeoutError(OperationalError):
    """A lock was not to be had: in the time of `lock_timeout`, or at once for NOWAIT."""

    sqlstate = "55P03"
    retryable = True


class SerializationError(OperationalError):
    """The transaction cannot go on as if it ran alone; the whole of it may succeed when it is sent again."""

    sqlstate = "40001"
    retryable = True


class DeadlockError(OperationalError):
    """Transactions waited for each other, and this one was chosen to give way. It may be sent again."""

    sqlstate = "40P01"
    retryable = True


class StoreUnavailableError(OperationalError):
    """The coordination store cannot be reached, or most of its members cannot.

    With `outcome_known=False` a change was sent and no answer came: it may have been made, or may yet be.
    """

    sqlstate = "57P03"
    retryable = True


class CompactedError(OperationalError):
    """Changes of the coordination store were asked for that are so long ago that it has forgotten them."""

    sqlstate = "55000"


class LeaseExpiredError(OperationalError):
    """A lease in the coordination store is over, and with it all that was held by it."""

    sqlstate = "55000"


def as_error(error: Exception) -> Error:
    """What a user is told about any exception. Of one that nobody foresaw, DUCKRAFT_DEBUG=1 adds the traceback."""
    if isinstance(error, Error):
        return error
    if isinstance(error, RecursionError):
        return ProgrammingError("statement is too deeply nested", sqlstate="54001")
    detail = None
    if os.environ.get("DUCKRAFT_DEBUG"):
        import traceback

        detail = "".join(traceback.format_exception(error))
    return InternalError(
        f"{type(error).__name__}: {error}",
        detail=detail,
        hint="This is a bug in duckraft. Please report it with the output of DUCKRAFT_DEBUG=1.",
    )


def is_bug(error: BaseException) -> TypeGuard[Exception]:
    """Whether an exception that leaves the engine is a defect of it.

    What the system, a warning filter or a class of the program itself raises, as from a signal handler, is none.
    """
    if not isinstance(error, Exception) or isinstance(
        error, (OSError, MemoryError, ImportError, builtins.Warning)
    ):
        return False
    package = type(error).__module__.partition(".")[0]
    return package in sys.stdlib_module_names or package in ("_duckdb", "numpy", "pyarrow", "sqlglot")


def invariant(condition: object, message: str) -> None:
    """Raise InternalError unless `condition` is true. Unlike `assert`, `python -O` does not strip it."""
    if not condition:
        raise InternalError(
            f"invariant broken: {message}", hint="This is a bug in duckraft. Please report it."
        )
