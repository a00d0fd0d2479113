"""This module passes a long VALUES list with casts or parameters, as pandas sends it, to the engine as Arrow.

DuckDB would take ten times as long to parse it, and would do so for each check of privileges, types and shards. The
inserted rows are the same. The engine reads lists of plain literals itself (`duckraft.engine.parser.value_rows`).
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Any

from ..errors import Error
from ..gateway.connections.locked_rows import MAX_KEYS
from ..gateway.results.result import Result
from ..parser.classify import StatementKind
from ..parser.value_rows import Rows, parse_value_rows
from ..types import Parameters
from .client import PostgresClient
from .insert_types import AcceptedValues, Destination, destination_of
from .pg_catalog.types import duckdb_type, pg_type
from .statement import Statement
from .value_checks import value_checks_for


class LongInsert(Statement):
    """A `LongInsert` passes a long VALUES list to the engine as Arrow rows, which avoids parsing it as SQL.

    `types` are its parameter OIDs, and `in_duckdb` translates a client's statement into DuckDB's SQL.
    """

    kind = StatementKind.INSERT

    def __init__(
        self,
        state: PostgresClient,
        sql: str,
        rows: Rows,
        types: tuple[int, ...],
        in_duckdb: Callable[[str], str],
    ) -> None:
        self.types = types
        self._state = state
        self._sql = sql
        self._rows = rows
        self._in_duckdb = in_duckdb

    def run(self, parameters: Parameters = None) -> Result:
        """Insert the values as Arrow rows, or run the original SQL if a column might convert them differently."""
        given = () if parameters is None or isinstance(parameters, Mapping) else parameters
        into = destination_of(self._state.session, self._rows, self._in_duckdb)
        if into is None:
            return self._run_as_sql(given)
        values = [[_value(text, given) for text in column] for column in self._rows.values]
        if not into.fits(values) or not all(map(_can_pass_as_text, into.takes, self._rows.values, values)):
            return self._run_as_sql(given)
        rows = into.text_rows([[[None if one is None else str(one) for one in column] for column in values]])
        write = into.from_texts("now()" if at in self._rows.clocks else f"c{at}" for at in range(len(values)))
        return write.run(self._state.session.execute, rows, self._sql)

    def _run_as_sql(self, values: Sequence[Any]) -> Result:
        """Run the INSERT as ordinary SQL instead of Arrow rows, checking its values against the column limits."""
        state = self._state
        check = partial(value_checks_for, state.session, self._sql, self.kind, rounds=state.rounds_numeric)
        if (found := check()) is not None and not found.fits(values):
            found = check(guards_all=True)
        try:
            return state.run(self._sql if found is None else found.text, values or None)
        except Error as error:
            raise (error if found is None else found.client_error(error)) from None


def find_long_insert(
    state: PostgresClient, sql: str, declared: Sequence[int], in_duckdb: Callable[[str], str]
) -> LongInsert | None:
    """Return a statement that loads a long INSERT … VALUES as Arrow rows, or None if it must run as ordinary SQL.

    `declared` holds the parameter OIDs that the client gave. Raises errors.Error.
    """
    rows = parse_value_rows(sql)
    if (
        rows is None or len(rows.values[0]) <= MAX_KEYS
    ):  # A short list is locked by key, which rows from a query are not.
        return None
    into = destination_of(state.session, rows, in_duckdb)
    types = None if into is None else _parameter_oids(rows, into, declared)
    if into is None or types is None:
        return None
    for accepted, column in zip(into.takes, rows.values, strict=True):
        literals = [text for text in column if text[0] != "$"]
        if not _can_pass_as_text(accepted, literals, [_value(text, ()) for text in literals]):
            return None
    return LongInsert(state, sql, rows, types, in_duckdb)


def _parameter_oids(rows: Rows, into: Destination, declared: Sequence[int]) -> tuple[int, ...] | None:
    """Return each parameter's declared OID, or else its column's. Return None unless each occurs exactly once."""
    placed = sorted(
        (int(text[1:]), oid)
        for oid, texts in zip([pg_type(column.type).oid for column in into.columns], rows.values, strict=True)
        for text in texts
        if text[0] == "$"
    )
    if [number for number, _ in placed] != list(range(1, max(len(placed), len(declared)) + 1)):
        return None
    given = (*declared, *[0] * (len(placed) - len(declared)))
    return tuple(one if duckdb_type(one) else oid for one, (_, oid) in zip(given, placed, strict=True))


def _value(text: str, parameters: Sequence[Any]) -> Any:
    """Return the value of a parameter, or the unquoted text of a literal."""
    if text[0] == "$":
        return parameters[int(text[1:]) - 1]
    if text[0] == "'":
        return text[1:-1].replace("''", "'")
    if text[-1] == "'":
        return text[2:-1].replace("''", "'").replace("\\\\", "\\")
    return None if text[0] in "nN" else text


def _can_pass_as_text(accepted: AcceptedValues, texts: Sequence[str], values: Sequence[Any]) -> bool:
    """Return whether all values for a column can be passed as strings without changing what is stored.

    `texts` holds the SQL of each value.
    """
    fits = re.compile(accepted.texts).fullmatch
    return all(
        (type(value) in accepted.kinds if text[0] == "$" else (text[-1] == "'") == accepted.is_quoted)
        and fits(str(value))
        for text, value in zip(texts, values, strict=True)
        if value is not None
    )
