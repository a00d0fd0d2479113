"""The names that DuckDB's Python client has for errors, so that `except duckdb.CatalogException` catches what it did.

Promises: an error that leaves a connection is of the class here that DuckDB would have raised, as far as its SQLSTATE
and message tell, and still of the class of `errors.py` that it had. Over a server it is the same one.
Leaves as they are: errors that a reader of Arrow raises after it was handed out.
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
    """The text is no SQL."""

    sqlstate = "42601"


class CatalogException(ProgrammingError):
    """A table, function, type or the like is not there, or is there already."""


class BinderException(ProgrammingError):
    """A column is not there, types do not fit, or the statement makes no sense otherwise."""


class InvalidInputException(ProgrammingError):
    """An argument, a parameter or what a file holds cannot be taken."""

    sqlstate = "22023"


class ConversionException(DataError):
    """A value cannot be cast."""


class OutOfRangeException(DataError):
    """What was computed does not fit its type."""


class TypeMismatchException(DataError):
    """A value is of another type than it must be."""


class IOException(OperationalError):
    """A file cannot be read or written."""


class OutOfMemoryException(OperationalError):
    """The statement needs more memory than it may have."""


class TransactionException(DatabaseError):
    """Transactions are in each other's way, or the statement does not fit the state of its own."""


class DependencyException(DatabaseError):
    """Something else needs what was to be dropped or changed."""


class PermissionException(DatabaseError):
    """It is not allowed."""


class SequenceException(DatabaseError):
    """A sequence has no more values."""


class ConnectionException(Error):
    """The connection is closed or lost, or cannot be made as was asked."""


SyntaxException = ParserException
InvalidTypeException = BinderException
HTTPException = SerializationException = ResourceInUseException = IOException

_NAMES: tuple[tuple[type, str, str], ...] = (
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
"""The first holds whose patterns match the beginnings of SQLSTATE and message, and whose base the error has."""
_NAMED = tuple({kind for kind, _, _ in _NAMES})


def named(error: Error) -> Error:
    """Make an error one of the class that DuckDB has for it, too. Returns it."""
    if isinstance(error, _NAMED):
        return error
    for kind, sqlstate, message in _NAMES:
        fits = isinstance(error, kind.__bases__) and re.match(sqlstate, error.sqlstate)
        if fits and re.match(message, error.message):
            own: type = type(error)
            error.__class__ = _both(kind, own)
            break
    return error


@cache
def _both(theirs: type, own: type) -> Any:
    """The class of what is of both; where neither is of the other, it keeps the name that the error had."""
    if issubclass(theirs, own):
        return theirs

    def reduce(error: Error) -> tuple[Any, ...]:
        return _unpickled, (theirs, own, error.args), vars(error)

    return type(own.__name__, (own, theirs), {"__module__": own.__module__, "__reduce__": reduce})


def _unpickled(theirs: type, own: type, args: tuple[Any, ...]) -> Error:
    error: Error = _both(theirs, own)(*args)
    return error
