"""DuckDB's exceptions are translated into errors with an SQLSTATE, DuckDB's message and the position.

Every translated error is reported to `error_monitor.py`.
"""

from __future__ import annotations

import json
import re

import _duckdb

from .. import errors, interruption
from ..lazy import regex
from .error_monitor import OUT_OF_MEMORY, error_monitor
from .join_barriers import BARRIER, original_offset, with_barriers

_BY_CLASS: tuple[tuple[type[_duckdb.Error], type[errors.Error], str], ...] = (
    (_duckdb.ParserException, errors.ProgrammingError, "42601"),
    (_duckdb.SyntaxException, errors.ProgrammingError, "42601"),
    (_duckdb.CatalogException, errors.ProgrammingError, "42704"),
    (_duckdb.BinderException, errors.ProgrammingError, "42000"),
    (_duckdb.ConversionException, errors.DataError, "22P02"),
    (_duckdb.OutOfRangeException, errors.DataError, "22003"),
    (_duckdb.TypeMismatchException, errors.DataError, "42804"),
    (_duckdb.ConstraintException, errors.IntegrityError, "23000"),
    (_duckdb.InterruptException, errors.QueryCanceledError, "57014"),
    (_duckdb.TransactionException, errors.OperationalError, "40001"),
    (_duckdb.OutOfMemoryException, errors.OperationalError, "53200"),
    (_duckdb.PermissionException, errors.OperationalError, "42501"),
    (_duckdb.IOException, errors.OperationalError, "58030"),
    (_duckdb.DependencyException, errors.ProgrammingError, "2BP01"),
    (_duckdb.NotImplementedException, errors.NotSupportedError, "0A000"),
    (_duckdb.InvalidInputException, errors.ProgrammingError, "22023"),
    (_duckdb.InvalidTypeException, errors.ProgrammingError, "42804"),
    (_duckdb.SequenceException, errors.DataError, "2200H"),
    (_duckdb.FatalException, errors.InternalError, "XX000"),
    (_duckdb.InternalException, errors.InternalError, "XX000"),
)

_OWN_NAME_SUGGESTED = regex(r'\nDid you mean "duckraft_[^\n]*')
_INVALIDATED = "has been invalidated"
_ALREADY_INVALIDATED = f"{_INVALIDATED} because"
_FAILED_COMMIT = "Failed to commit"
_LACKS_MEMORY = regex(r"(?:failed to|could not) (?:pin|allocate) (?:block|data) of size|Out of Memory Error")
_HINTS = {
    "53100": "Free some space on this disk and try again.",
    OUT_OF_MEMORY: "Run fewer large queries at the same time, or increase memory_limit.",
}

_BY_MESSAGE: tuple[tuple[str, str], ...] = (
    ("53100", r"^failed to offload data block|No space left on device|Disk quota exceeded"),
    ("58030", _INVALIDATED),
    ("42P01", r'^(?:Table|View) with name .* does not exist|^Referenced table "|^Catalog "'),
    (
        "42P07",
        r"^(?:Table|View|Index|Sequence) with name .* already exists|^Could not rename .* already exists",
    ),
    ("42723", r"^(?:Macro|Scalar|Table|Aggregate).* Function with name .* already exists"),
    ("42P06", r"^Schema with name .* already exists"),
    ("42701", r"^Column with name .* already exists"),
    ("42710", r"^.* with name .* already exists"),
    ("3F000", r"^Schema with name .* does not exist|schema .* does not exist"),
    (
        "42883",
        r"Function with name .* does not exist|^No function matches|^Could not choose a best candidate",
    ),
    ("42702", r'^Ambiguous reference to column name|^column reference ".*" is ambiguous'),
    ("42703", r'^Referenced (?:update )?column "?|does not have a column (?:named|with name)'),
    ("42703", r'^Column ".*" (?:does not exist|referenced)'),
    ("42601", r"^table .* has \d+ columns but"),
    ("42P10", r"^The specified columns as conflict target"),
    ("42803", r"must appear in the GROUP BY clause|^aggregate function"),
    ("42803", r"^(?:WHERE|GROUP BY) clause cannot contain"),
    ("42P20", r"window functions? (?:are not allowed|calls cannot)"),
    ("22008", r"^(?:date|timestamp|time) field value out of range"),
    ("22003", r"out of range|bignum too large|^Could not cast value .* to DECIMAL"),
    ("22003", r"""^Could not convert string ['"] *[+-]?\d+\.?\d* *['"] to (?:U?INT\d+|DECIMAL)"""),
    ("42704", r'^unrecognized configuration parameter "'),
    ("21000", r"^More than one row returned by a subquery|cannot affect the same target row more than once"),
    ("22012", r"division by zero"),
    ("22007", r"^(?:date|timestamp|time) field value|invalid (?:date|timestamp) field"),
    ("23502", r"^NOT NULL constraint failed"),
    ("23505", r"duplicate key|^Data contains duplicates on indexed column|^PRIMARY KEY or UNIQUE constraint"),
    ("23505", r"violates (?:primary key|unique) constraint"),
    ("23514", r"^CHECK constraint failed"),
    ("23503", r"foreign key constraint"),
    ("25P02", r"transaction is aborted"),
    ("25001", r"cannot start a transaction within a transaction"),
    ("25P01", r"no transaction is active"),
)
_SQLSTATES = tuple((state, regex(pattern, re.IGNORECASE)) for state, pattern in _BY_MESSAGE)

_RAISED = regex(r"""^Could not convert string ['"]ERROR (22\w{3}|0A000): (.*?)['"] to BOOL""")
_LEADING_KIND = regex(r"^([A-Z][A-Za-z ]+) Error: ")


def raised(sqlstate: str, message: str) -> str:
    """Return a text whose failed cast to BOOLEAN is reported as this error. Its class must be 22 or 0A."""
    return f"ERROR {sqlstate}: {message}"


def translate(error: _duckdb.Error, sql: str = "") -> errors.Error:
    """Translate a DuckDB exception, adding its SQLSTATE, its position in `sql` and whether it is retryable."""
    return translated(type(error), str(error), sql)


def translated(duck_class: type[_duckdb.Error], text: str, sql: str) -> errors.Error:
    """Return the errors.Error for a DuckDB exception's class and text, and report it to the error monitor."""
    error = _classified(duck_class, text, sql)
    # A commit that cannot be reverted invalidates the instance, but reports only its own error.
    may_be_fatal = (
        error.sqlstate == "XX000" or _INVALIDATED in error.message or _FAILED_COMMIT in error.message
    )
    error_monitor.note(error, may_be_fatal=may_be_fatal)
    return error


def _classified(duck_class: type[_duckdb.Error], text: str, sql: str) -> errors.Error:
    """Build the error for a DuckDB exception, deriving its SQLSTATE, hint and position from its class and text."""
    if (
        issubclass(duck_class, _duckdb.InterruptException)
        and (why := interruption.acknowledge_cancel()) is not None
    ):
        return why
    message, byte_offset = _message_and_offset(text)
    message = _OWN_NAME_SUGGESTED.sub("", message).replace(BARRIER, "")
    position = _position(duck_class, sql, byte_offset) if byte_offset is not None and sql else None
    if own := _RAISED.match(message):
        return (errors.NotSupportedError if own[1] == "0A000" else errors.DataError)(own[2], sqlstate=own[1])
    kind: type[errors.Error] = errors.DatabaseError
    sqlstate = "XX000"
    for known_class, our_class, state in _BY_CLASS:
        if issubclass(duck_class, known_class):
            kind, sqlstate = our_class, state
            break
    if kind is not errors.InternalError and sqlstate != "42601":
        for state, pattern in _SQLSTATES:
            if pattern.search(message):
                sqlstate = state
                break
    if message.startswith((_FAILED_COMMIT, "Checkpoint failed")) and _LACKS_MEMORY.search(message):
        sqlstate = OUT_OF_MEMORY
    if sqlstate == OUT_OF_MEMORY:
        message = message.partition("\n\nPossible solutions:")[0]  # They name settings that do not help here.
    if sqlstate == "XX000" and (
        _ALREADY_INVALIDATED in message or issubclass(duck_class, _duckdb.ConnectionException)
    ):
        kind, sqlstate = (
            errors.OperationalError,
            "58030",
        )  # This call is not at fault, and a restart fixes it.
    hint = _HINTS.get(sqlstate)
    return kind(message, sqlstate=sqlstate, hint=hint, position=position, retryable=sqlstate == "40001")


def _position(duck_class: type[_duckdb.Error], sql: str, byte_offset: int) -> int:
    """Return the 1-based character position in `sql` for an offset in the text that `duck.py` has sent."""
    sent = sql if issubclass(duck_class, _duckdb.ParserException) else with_barriers(sql)
    offset = len(sent.encode()[:byte_offset].decode(errors="ignore"))
    return (offset if sent is sql else original_offset(sql, offset)) + 1


def is_invalidated(exception: _duckdb.Error) -> bool:
    """Return whether an exception says that DuckDB has invalidated a database or its instance."""
    return _INVALIDATED in str(exception)


def is_secondary_error(error: errors.Error) -> bool:
    """Return whether an error only reports that an earlier one invalidated a database or its instance."""
    return _ALREADY_INVALIDATED in error.message


def mentions_memory(error: errors.Error) -> bool:
    """Return whether an error is, or was caused by, an out-of-memory error."""
    return error.sqlstate == OUT_OF_MEMORY or _LACKS_MEMORY.search(error.message) is not None


def class_named_in(text: str) -> type[_duckdb.Error]:
    """Return the exception class that a message such as `Out of Range Error: …` names."""
    name = text.partition(" Error: ")[0].replace(" ", "").lower() + "exception"
    return next((known for known, _, _ in _BY_CLASS if known.__name__.lower() == name), _duckdb.Error)


def _message_and_offset(text: str) -> tuple[str, int | None]:
    """Extract the message and the UTF-8 byte offset from DuckDB's error text (see `errors_as_json`)."""
    text = _LEADING_KIND.sub("", text, count=1)
    if not text.startswith("{"):
        return text.strip(), None
    try:
        fields = json.loads(text)
    except ValueError:
        return text, None
    position = fields.get("position")
    return str(fields.get("exception_message", text)).strip(), int(position) if position is not None else None
