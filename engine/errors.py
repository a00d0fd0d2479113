"""duckraft reports failures as errors, while statements that succeed may send notices.

Each error carries an SQLSTATE, and optionally a hint, a detail and a position in the statement. The classes follow
DB-API 2.0 (PEP 249), so that Python programs can catch the standard names.

`adapter/duck.py` translates DuckDB's exceptions into these classes, and `shell` and `proxy` display them.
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
    """A `Notice` is a message to the user from a statement that has succeeded.

    The fields are those of an `Error`. A `severity` of WARNING flags something that was probably unintended.
    """

    message: str
    sqlstate: str = "00000"
    detail: str | None = None
    hint: str | None = None
    severity: Literal["NOTICE", "WARNING"] = "NOTICE"

    def __str__(self) -> str:
        return self.message


class Warning(Exception):  # noqa: A001  (the name is fixed by DB-API 2.0)
    """This is the warning class of DB-API 2.0. In a cursor's `messages`, its only argument is the `Notice`."""


@dataclass(frozen=True, slots=True)
class Violated:
    """This identifies the constraint that a row would violate, as far as it is known.

    `constraint` is the constraint's name. `column` is set only if no other column could be at fault.
    """

    schema: str
    table: str
    constraint: str | None = None
    column: str | None = None


class Reason(StrEnum):
    """A `Reason` lets another node distinguish rejections that share an SQLSTATE."""

    CATALOG_CHANGED = "catalog changed"
    CHECKPOINTING = "checkpointing"
    CONCURRENT_DDL = "concurrent DDL"
    NOW_DISTRIBUTED = "now distributed"
    OUTDATED_TASK = "outdated task"


class Error(Exception):
    """This is the base class of every error that duckraft raises on purpose.

    - `message` is human-readable text without a trailing newline.
    - `sqlstate` is a five-character code from the SQL standard or PostgreSQL's appendix A.
    - `hint` suggests a remedy, and `detail` says more about what happened.
    - `position` is a 1-based character offset into the submitted statement.
    - `retryable` means that the unchanged statement may succeed if it is retried.
    - `outcome_known` is False only if a write may or may not have taken effect.
    - `violated` identifies the violated constraint.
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
        """Attach a reason code and catalog version, on which another node acts, and return this error."""
        self.reason_code, self.catalog_version = reason, catalog_version
        return self

    @property
    def is_undone(self) -> bool:
        """Return whether the request has certainly not taken effect, and never will."""
        return self.outcome_known


class InterfaceError(Error):
    """The caller misused the Python interface, for example by using a closed cursor."""

    sqlstate = "08000"


class DatabaseError(Error):
    """This is the base class of errors that occur in the database."""


class DataError(DatabaseError):
    """A value is out of range, cannot be converted, or is otherwise invalid, as in a division by zero."""

    sqlstate = "22000"


class OperationalError(DatabaseError):
    """The environment failed: files, memory, a cancelled statement, a directory in use."""

    sqlstate = "58000"


class IntegrityError(DatabaseError):
    """A constraint would be violated."""

    sqlstate = "23000"


class InternalError(DatabaseError):
    """An invariant of duckraft is broken. This is always a bug, never the user's fault."""

    sqlstate = "XX000"


class ProgrammingError(DatabaseError):
    """The statement is wrong: syntax, an unknown name, wrong types."""

    sqlstate = "42000"


class NotSupportedError(DatabaseError):
    """duckraft does not support the feature. The error suggests an alternative."""

    sqlstate = "0A000"


class NoShardError(IntegrityError):
    """A row has no shard: its key is outside every range, or in no directory entry, and there is no default."""

    sqlstate = "23514"


class CatalogFileError(OperationalError):
    """The catalog file is damaged, newer than this program, or inconsistent with the other files in its directory."""

    sqlstate = "XX001"


class DirectoryInUseError(OperationalError):
    """Another process holds the data directory."""

    sqlstate = "55006"
    retryable = True


class MissingShardFileError(OperationalError):
    """The catalog names a shard file that is not there."""

    sqlstate = "58P01"


class LogDamagedError(OperationalError):
    """The WAL is damaged or incomplete, is newer than this program, or belongs to another shard."""

    sqlstate = "XX001"


class LogFailedError(OperationalError):
    """The WAL could not be made durable, and accepts no more records until the database is reopened."""

    sqlstate = "58030"


class NotShownError(OperationalError):
    """The write is committed but not yet visible. Only nodes of earlier versions raise this; later ones replay it."""

    sqlstate = "58030"

    @property
    def is_undone(self) -> bool:
        """Return False, because the write is committed."""
        return False


class QueryCanceledError(OperationalError):
    """The statement was cancelled by its user or by a timeout."""

    sqlstate = "57014"


class LockTimeoutError(OperationalError):
    """A lock could not be acquired within `lock_timeout`, or immediately with NOWAIT."""

    sqlstate = "55P03"
    retryable = True


class SerializationError(OperationalError):
    """The transaction conflicts with a concurrent one. Retrying the whole transaction may succeed."""

    sqlstate = "40001"
    retryable = True


class DeadlockError(OperationalError):
    """The transaction was chosen as the victim of a deadlock. It may be retried."""

    sqlstate = "40P01"
    retryable = True


class StoreUnavailableError(OperationalError):
    """The coordination store, or a majority of its members, is unreachable.

    With `outcome_known=False`, a write was sent but not answered: it may have been applied, or may still be.
    """

    sqlstate = "57P03"
    retryable = True


class CompactedError(OperationalError):
    """The requested history of the coordination store has been compacted away."""

    sqlstate = "55000"


class LeaseExpiredError(OperationalError):
    """A lease in the coordination store has expired, which releases everything that it held."""

    sqlstate = "55000"


def as_error(error: Exception) -> Error:
    """Convert any exception to an `Error` for the user. DUCKRAFT_DEBUG=1 adds the traceback of an unexpected one."""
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
    """Return whether an exception that escapes the engine indicates a bug in the engine.

    System errors, warnings raised by a filter, and the host program's own exceptions (from a signal handler, for
    example) do not count.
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
