"""The exception classes match those of DuckDB's client, so that existing `except` clauses work.

An error that leaves a connection, embedded or remote, has the class that DuckDB would have raised, as far as its
SQLSTATE and message show. It also keeps its class from `errors.py`. Errors that an Arrow reader raises after it has
been returned are not translated.
"""

# ruff: noqa: N818  (the names are DuckDB's)

from __future__ import annotations

import re
from functools import cache
from typing import Any

from .. import errors
from ..errors import DatabaseError, DataError, Error, OperationalError, ProgrammingError

ConstraintException = errors.IntegrityError
InterruptException = errors.QueryCanceledError
NotImplementedException = errors.NotSupportedError
InternalException = FatalException = errors.InternalError


class ParserException(ProgrammingError):
    """The text is not valid SQL."""

    sqlstate = "42601"


class CatalogException(ProgrammingError):
    """A table, function, type or similar object does not exist, or already exists."""


class BinderException(ProgrammingError):
    """A column does not exist, types do not match, or the statement is otherwise invalid."""


class InvalidInputException(ProgrammingError):
    """An argument, a parameter or a file's content is invalid."""

    sqlstate = "22023"


class ConversionException(DataError):
    """A value cannot be cast."""


class OutOfRangeException(DataError):
    """A computed value does not fit its type."""


class TypeMismatchException(DataError):
    """A value has the wrong type."""


class IOException(OperationalError):
    """A file cannot be read or written."""


class OutOfMemoryException(OperationalError):
    """The statement exceeds the memory limit."""


class TransactionException(DatabaseError):
    """Transactions conflict, or the statement is invalid in the current transaction state."""


class DependencyException(DatabaseError):
    """Another object depends on the one being dropped or altered."""


class PermissionException(DatabaseError):
    """The operation is not permitted."""


class SequenceException(DatabaseError):
    """A sequence has no more values."""


class ConnectionException(Error):
    """The connection is closed or lost, or cannot be opened as requested."""


SyntaxException = ParserException
InvalidTypeException = BinderException
HTTPException = SerializationException = ResourceInUseException = IOException

_CLASS_RULES: tuple[tuple[type, str, str], ...] = (
    (BinderException, "42P01|42601", r'Referenced table "|table .* has \d+ columns but'),
    (ParserException, "42601", ""),
    (CatalogException, "42883", ".* does not exist"),
    (CatalogException, "42P01|42P0[467]|42704|42710|42723|42701|42809|3[DF]000", ""),
    (PermissionException, "42501", ""),
    (TypeMismatchException, "42804", ""),
    (BinderException, "42", ""),
    (SequenceException, "2200H", ""),
    (
        OutOfRangeException,
        "22003",
        "(?!Could not (?:convert|cast)|Type .* can't be cast|Casting value|Failed to cast)",
    ),
    (ConversionException, "22", ""),
    (InvalidInputException, "22|08P01|24000", ""),
    (TransactionException, "25|40", ""),
    (DependencyException, "2BP01", ""),
    (OutOfMemoryException, "53200", ""),
    (IOException, "58|53100|55006|XX001", ""),
    (ConnectionException, "08", ""),
)
"""The first class applies whose base the error has, and whose patterns match the start of SQLSTATE and message."""
_DUCKDB_CLASSES = tuple({kind for kind, _, _ in _CLASS_RULES})


def with_duckdb_class(error: Error) -> Error:
    """Make an error also an instance of DuckDB's corresponding class, in place, and return it."""
    if isinstance(error, _DUCKDB_CLASSES):
        return error
    for kind, sqlstate, message in _CLASS_RULES:
        fits = isinstance(error, kind.__bases__) and re.match(sqlstate, error.sqlstate)
        if fits and re.match(message, error.message):
            own: type = type(error)
            error.__class__ = _combined_class(kind, own)
            break
    return error


@cache
def _combined_class(duckdb_class: type, own: type) -> Any:
    """Return an exception class that inherits from both DuckDB's and duckraft's. A new one has the latter's name."""
    if issubclass(duckdb_class, own):
        return duckdb_class

    def reduce(error: Error) -> tuple[Any, ...]:
        return _unpickled, (duckdb_class, own, error.args), vars(error)

    return type(own.__name__, (own, duckdb_class), {"__module__": own.__module__, "__reduce__": reduce})


def _unpickled(duckdb_class: type, own: type, args: tuple[Any, ...]) -> Error:
    """Rebuild a pickled error whose class combines DuckDB's exception class with duckraft's."""
    error: Error = _combined_class(duckdb_class, own)(*args)
    return error
