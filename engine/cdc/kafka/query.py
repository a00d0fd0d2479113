"""A `SourceQuery` runs the query of a source for each message alone, and knows which fields that only passes on.

The query has a superuser's privileges, but lends them to no other role's view or macro, which that role could replace.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from decimal import Decimal

import msgspec
import pyarrow as pa

from ...access.native import native_names
from ...access.principal import AnonymousPrincipal
from ...access.privileges import Privilege
from ...errors import DataError, NotSupportedError
from ...executor.privileges.object_checks import ObjectChecker
from ...executor.privileges.uses import uses_of_query
from ...gateway.gateway import Gateway
from ...gateway.results.query_start import always
from ...parser.mentions import identifiers
from ...parser.reader import Reader
from ...types import fold, quote_identifier
from ...wal.rows import INPUT_ROWS
from ..ingest.formats import Fields, Record, distinct_names
from ..sessions import LocalSession
from .topic import Message

_MESSAGE = pa.schema(
    {
        "number": pa.int64(),
        "value": pa.string(),
        "key": pa.string(),
        "partition": pa.int32(),
        "offset": pa.int64(),
        "timestamp": pa.timestamp("us", "UTC"),
        "deleted": pa.bool_(),
    }
)
_MANY_DIGITS = re.compile(rb"[\d.]{17}")
_STRING_OR_NUMBER = re.compile(rb'"[^"\\]*(?:\\.[^"\\]*)*"|-?\d+(\.\d+)?(?:[eE][-+]?\d+)?')
_EACH = '"each message"'
_MAX_TIME_MS = 1 << 52
_PASSED = re.compile(
    r"""\(?value\s*(?:\.\s*"?(\w+)"?|->>?\s*'(?:\$\.)?(\w+)')\)?(?:\s*::\s*\w+)?(?:\s+AS\s+"?(\w+)"?)?""",
    re.IGNORECASE,
)
"""This matches a column that is one field of the message, such as `value.id` or `value->>'url' AS page`."""
_ALL_FIELDS = re.compile(
    r"""\bvalue\b"?(?!"?\s*(?:\.\s*["\w]|->>?\s*'(?:\$\.)?\w))|(?:select|,)\s*\*|\.\*|^from"""
)
_AFTER_WHERE = ("GROUP", "HAVING", "WINDOW", "QUALIFY", "ORDER", "LIMIT", "UNION", "EXCEPT", "INTERSECT")

Input = tuple[Message, Record, str | None]
"""This is a message with its decoded value and key."""


class SourceQuery:
    """One thread uses a `SourceQuery`. `passed` has the field of each column that is nothing else, by folded names."""

    def __init__(self, text: str) -> None:
        self._text = text
        self._checked_version: int | None = None
        self.passed, self._rest = _passed_fields(text)

    @property
    def takes_wrapper(self) -> bool:
        """Return whether the query names the payload of Kafka Connect's wrapper, or uses the value as a whole."""
        return "payload" in self.passed.values() or self.computes_with("payload")

    def computes_with(self, field: str) -> bool:
        """Return whether the result may depend on a field in another way than by the columns that pass it on."""
        names = (field, *(column for column, passed in self.passed.items() if passed == field))
        return _ALL_FIELDS.search(self._rest) is not None or any(
            re.search(rf"(?<!\w){re.escape(name)}(?!\w)", self._rest) for name in names
        )

    def rows(self, session: LocalSession, inputs: Mapping[int, Input], deleted: Collection[int]) -> Fields:
        """Return the rows of some numbered messages. Raises errors.Error."""
        return self._run(session, self._text, inputs, deleted)

    def old_keys(self, session: LocalSession, inputs: Mapping[int, Input], columns: Sequence[str]) -> Fields:
        """Return some columns of the rows that the earlier values of messages have had. Raises errors.Error."""
        return self._run(session, _projected(self._text, columns), inputs, ())

    def excluded_keys(
        self, session: LocalSession, inputs: Mapping[int, Input], columns: Sequence[str]
    ) -> Fields:
        """Return some columns of the rows that messages would name as deletions. Raises errors.Error.

        A filter that does not mention `deleted` would exclude these too, and is left out.
        """
        text = self._text if "deleted" in identifiers(self._text) else _without_filter(self._text)
        return self._run(session, _projected(text, columns), inputs, inputs.keys())

    def _run(
        self, session: LocalSession, text: str, inputs: Mapping[int, Input], deleted: Collection[int]
    ) -> Fields:
        """Run a form of the query as one lateral join, with the definitions whose privileges were checked."""
        gateway, batch = session.context.gateway, _batch(inputs, deleted)
        listed = ", ".join(f'{_EACH}."{name}"' for name in _MESSAGE.names[2:])
        sql = (
            f'SELECT {_EACH}.number AS "message number", reshaped.* FROM {quote_identifier(INPUT_ROWS)} AS {_EACH},'
            f" LATERAL (WITH messages AS NOT MATERIALIZED (SELECT CAST({_EACH}.value AS JSON) AS value, {listed})"
            f" FROM ({text}\n)) AS reshaped ORDER BY 1 ASC"
        )
        while True:
            if (version := _settled_version(gateway)) != self._checked_version:
                _check_privileges(gateway, sql)
                self._checked_version = version
            try:
                result = session.execute(sql, rows=batch, arrow=always)
                table = result.fetch_arrow_table()
            except NotSupportedError as error:
                if not inputs:
                    raise
                self._run(session, text, {}, ())
                # DuckDB reports some bad values so, such as an unknown time zone.
                raise DataError(error.message, sqlstate="22023") from None
            if _settled_version(gateway) == version:
                break
        names = distinct_names(column.name for column in result.columns[1:])
        numbers, *columns = (column.combine_chunks() for column in table.columns)
        json = {fold(column.name) for column in result.columns if column.type == "JSON"}
        named = {
            name: column.fill_null("") if name in json else column
            for name, column in zip(names, columns, strict=True)
        }
        return Fields(numbers.to_pylist(), named, json)


def _settled_version(gateway: Gateway) -> int:
    """Return the version of the catalog, after any DDL that DuckDB may already show."""
    with gateway.write_lock:
        return gateway.catalog.version


def _check_privileges(gateway: Gateway, sql: str) -> None:
    """Raise errors.Error unless the owners of the views and macros in a query may read all that these read."""
    if not gateway.access.has_users:
        return
    with gateway.internal_connection() as connection:
        checker = ObjectChecker(
            gateway, connection, native_names(), AnonymousPrincipal(), lambda _: Privilege.MONITOR
        )
        checker.check_as("", uses_of_query(connection, sql))
    access = gateway.catalog.access
    for role, table, _ in checker.trace.relations:
        if role and (access.policies_apply(role, table) or access.is_barrier_for(role, table)):
            raise NotSupportedError(
                f'a source cannot read "{table[2]}" through a view or macro of "{role}", who may see only some rows',
                hint="Let a superuser own that view or macro.",
            )


def _passed_fields(text: str) -> tuple[dict[str, str], str]:
    """Return the fields that the select list passes on by their columns, and the rest of the query, all folded."""
    reader, passed, rest = Reader(text), dict[str, str](), list[str]()
    if reader.word(0) != "SELECT" or (end := reader.find(0, "FROM")) is None:
        return {}, fold(text).strip()
    for start, stop in [*reader.listed(1, end), (end, reader.end)]:
        item = fold(piece.text) if (piece := reader.piece(start, stop)) else ""
        if (found := _PASSED.fullmatch(item)) and (column := found[3] or found[1]):
            passed[column] = found[1] or found[2]
        else:
            rest.append(item)
    return passed, f"select {', '.join(rest)}"


def _without_filter(text: str) -> str:
    """Return a query without its outermost WHERE clause."""
    reader = Reader(text)
    if (where := reader.find(0, "WHERE")) is None:
        return text
    end = reader.find(where, *_AFTER_WHERE)
    return text[: reader.lexemes[where].start] + ("" if end is None else text[reader.lexemes[end].start :])


def _projected(text: str, columns: Sequence[str]) -> str:
    """Return a query of only some columns of another, so that the others are not computed, and cannot fail."""
    return f"SELECT {', '.join(map(quote_identifier, columns))} FROM ({text}\n)"


def _batch(inputs: Mapping[int, Input], deleted: Collection[int]) -> pa.RecordBatch:
    """Return the rows of the relation `messages`."""
    rows = []
    for at, (message, record, key) in inputs.items():
        value = msgspec.json.encode({name: msgspec.Raw(text) for name, text in record.items()})
        time_us = 1000 * time_ms if 0 <= (time_ms := message.timestamp()[1]) < _MAX_TIME_MS else None
        rows.append(
            (
                at,
                _with_exact_numbers(value),
                key,
                message.partition(),
                message.offset(),
                time_us,
                at in deleted,
            )
        )
    return pa.RecordBatch.from_struct_array(pa.array(rows, pa.struct(_MESSAGE)))


def _with_exact_numbers(json: bytes) -> bytes:
    """Quote the fractions that DuckDB's JSON functions would change, since they read them as DOUBLE."""

    def exact(token: re.Match[bytes]) -> bytes:
        with suppress(ArithmeticError):
            if token[1] is not None and Decimal(token[0].decode()) != Decimal(repr(float(token[0]))):
                return b'"%b"' % token[0]
        return token[0]

    return _STRING_OR_NUMBER.sub(exact, json) if _MANY_DIGITS.search(json) else json
