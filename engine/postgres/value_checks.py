"""The values of an INSERT, UPDATE or MERGE are checked against column limits that DuckDB does not enforce.

A literal is checked when the statement is prepared, and a parameter when it is bound. A computed value is wrapped in a
guard that DuckDB evaluates. A literal such as 1E+20 for a decimal column is written out in full, because DuckDB would
read it as a floating-point number and store inexact digits.

A plain list of values that fit costs a few microseconds more if the table has such a column, and nothing otherwise.
`column_bounds.py` defines the limits, and `proxy/postgres/statements/copy_columns.py` handles COPY.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import field
from decimal import Decimal
from typing import Any

from ..adapter import duck
from ..cache import BoundedCache
from ..catalog.objects import Table
from ..commands.describe import parameter_count
from ..errors import Error
from ..lazy import dataclass
from ..parser.classify import StatementKind, classify
from ..parser.declared_types import DEFAULT_SCALE, MAX_PRECISION, NUMERIC, digits_of, numeric_for
from ..parser.dml import parse_dml
from ..parser.edits import Edit, edited
from ..parser.insert import InsertParts, parse_insert
from ..parser.lexer import Kind, Lexeme, significant
from ..parser.names import name_at
from ..parser.reader import Piece
from ..types import Column, fold, quote_identifier, quote_string
from .assigned_values import WRITES, assigned_values, nested_writes, query_start
from .client import ClientSession, PostgresClient
from .column_bounds import Bound, bound_of, translate_guard_error

_CACHE_SIZE, _LONG = 256, 16_384
_NAME = r'(?:"(?:[^"]|"")+"|\w+)'
_TARGET = re.compile(
    rf"\s*(?:insert\s+into|update|merge\s+into)\s+({_NAME}(?:\s*\.\s*{_NAME})*)", re.IGNORECASE
)
_VALUES = re.compile(r"\)\s*values\b|\bvalues\s*\(", re.IGNORECASE)
_UNCERTAIN = re.compile(r"[$*/|:]|[a-z_\"]\s*\(|\d{20}|[.]\d{11}|\d+e|'nan|'[+-]?inf", re.IGNORECASE)
"""This matches a VALUES list in which a value may have too many digits, or is not a plain literal."""
_DECIMAL = re.compile(r"DECIMAL\(\d+,(\d+)\)")
_CAST_PARAMETER = re.compile(rf"([$](\d+)(?:::| AS )){re.escape(NUMERIC)}")
_INTEGER_TYPES = frozenset(
    {"TINYINT", "SMALLINT", "INTEGER", "BIGINT", "UTINYINT", "USMALLINT", "UINTEGER", "UBIGINT"}
)
_HARMLESS = frozenset("+-()., ")
_EXPONENT = re.compile(r"[\d.]e[+-]?\d", re.IGNORECASE)
_WITH_EXPONENT = re.compile(r"[\d.]+e[+-]?\d+", re.IGNORECASE)
_ARRAY_TOKENS = frozenset({"ARRAY", "NULL", "[", "]", ",", "-", "+"})


@dataclass(slots=True)
class ValueChecks:
    """This holds a statement's `text` with its guards, and the checks for its parameters.

    `parameters` pairs each zero-based parameter number with its column's limit. `is_guarded` means that the text
    differs from the client's, so error positions are meaningless.
    """

    text: str
    is_guarded: bool
    parameters: list[tuple[int, Bound]] = field(default_factory=list)

    def fits(self, values: Sequence[Any]) -> bool:
        """Return whether all parameter values fit their columns' length and digit limits unchanged.

        If not, the statement must be prepared again with `guards_all`. Raises DataError for a value that would lose
        more than excess blanks.
        """
        for number, bound in self.parameters:
            if number < len(values) and values[number] is not None and not bound.fits(values[number]):
                return False
        return True

    def client_error(self, error: Error) -> Error:
        """Return an error for the client, rewording a failed length or scale check so that it names the column.

        The error's position is dropped if checks were inserted into the SQL.
        """
        if self.is_guarded:
            error.position = None
        return translate_guard_error(error)


class ValueCheckCache:
    """This class caches the value checks of one client, which prepares the same statements repeatedly."""

    def __init__(self) -> None:
        self._version: tuple[object, ...] = ()
        self._found: BoundedCache[str, ValueChecks] = BoundedCache(_CACHE_SIZE)

    def written(
        self, state: PostgresClient, sql: str, kind: StatementKind, *, guards_all: bool = False
    ) -> ValueChecks | None:
        """Return the checks of a write's values against VARCHAR and NUMERIC limits, or None if it needs none.

        The checks are cached until DDL or a change of `round_numeric`.
        """
        if kind not in WRITES and not nested_writes(sql, kind):
            return None
        session, rounds = state.session, state.rounds_numeric
        if guards_all:
            return value_checks_for(session, sql, kind, rounds=rounds, guards_all=True)
        context = session.context
        version = (context.gateway.catalog.version, rounds, context.temporaries.names and context.names_epoch)
        if self._version != version:
            self._version, self._found = version, BoundedCache(_CACHE_SIZE)
        if sql in self._found:
            return self._found[sql]
        found = value_checks_for(session, sql, kind, rounds=rounds)
        if found is not None and len(sql) < _LONG:
            self._found[sql] = found
        return found


def value_checks_for(
    session: ClientSession, sql: str, kind: StatementKind, *, rounds: bool = False, guards_all: bool = False
) -> ValueChecks | None:
    """Return the checks of a statement's values against VARCHAR and NUMERIC limits, or None if it needs none.

    `rounds` allows a NUMERIC to round. With `guards_all`, parameters get guards too, instead of being checked by
    `ValueChecks.fits`. Raises DataError for a literal that does not fit.
    """
    guards_all = guards_all or kind is StatementKind.PREPARED  # Its values come with EXECUTE.
    text, parameters = sql, []
    for start, end in reversed(nested_writes(sql, kind)):
        inner = sql[start:end]
        if found := value_checks_for(
            session, inner, classify(inner).kind, rounds=rounds, guards_all=guards_all
        ):
            text = text[:start] + found.text + text[end:]
            parameters += found.parameters
    if kind in WRITES and (
        found := _checks_for_write(session, text, kind, rounds=rounds, guards_all=guards_all)
    ):
        return ValueChecks(found.text, found.text != sql, parameters + found.parameters)
    return ValueChecks(text, text != sql, parameters) if parameters or text != sql else None


def _checks_for_write(
    session: ClientSession, sql: str, kind: StatementKind, *, rounds: bool, guards_all: bool
) -> ValueChecks | None:
    """Return the VARCHAR and NUMERIC limit checks of one INSERT, UPDATE or MERGE, or None if it needs none.

    Writes that are nested in it are ignored.
    """
    target = _target(session, sql)
    if target is None:
        return None
    bounds = {
        fold(column.name): bound
        for column in target.columns
        if column.declared and (bound := bound_of(column, rounds=rounds))
    }
    if bounds and kind is StatementKind.UPDATE:  # An UPDATE must name the columns that it changes.
        text = fold(sql)
        bounds = {name: bound for name, bound in bounds.items() if name in text or '"' in name}
    has_exponents = _EXPONENT.search(sql) is not None and any(
        _is_decimal(column) for column in target.columns
    )
    if not has_exponents and (not bounds or _is_plain(sql, bounds)):
        return None
    return _CheckBuilder(session, sql, target, bounds, guards_all=guards_all).result(kind)


@dataclass(frozen=True, slots=True)
class _Target:
    """This is the target of a write. `table` is its catalog entry, or None for a temporary table."""

    name: str
    columns: tuple[Column, ...]
    table: Table | None


def _target(session: ClientSession, sql: str) -> _Target | None:
    """Look up the table that a statement writes. Return None if unknown, or temporary and given plain literals."""
    found = _TARGET.match(sql)
    if found is not None:
        named_at = name_at(significant(found[1]), 0)
        name = None if named_at is None else named_at[0]
    else:
        parts = parse_insert(sql) or parse_dml(sql)  # The statement begins with WITH.
        name = None if parts is None else parts.name if isinstance(parts, InsertParts) else parts.target
    if name is None:
        return None
    context = session.context
    if len(name) == 1 and fold(name[0]) in context.temporaries.names:
        return None if _is_plain(sql, {}) else _temporary(context.connections.gateway, name[0])
    table = context.gateway.find_listed(name)
    if table is None:  # Another node may have just created the table.
        session.catch_up()
        table = context.gateway.find_listed(name)
    return None if table is None else _Target(table.name, table.columns, table)


def _temporary(connection: duck.Connection, name: str) -> _Target:
    """Describe a temporary table. Its declared types are not recorded, so only a plain NUMERIC is recognized."""
    described = duck.rows(connection, f"DESCRIBE temp.{quote_identifier(name)}")
    columns = (
        Column(str(row[0]), str(row[1]), "numeric" if str(row[1]) == NUMERIC else "") for row in described
    )
    return _Target(name, tuple(columns), None)


def _is_plain(sql: str, bounds: dict[str, Bound]) -> bool:
    """Return whether the statement is an INSERT of literals, none of which can be too long."""
    values = _VALUES.search(sql)
    if values is None or _UNCERTAIN.search(sql, values.end()) is not None:
        return False
    shortest = min((bound.length for bound in bounds.values() if bound.length), default=0)
    too_long = rf"'(?:[^']|''){{{shortest + 1}}}|[-\d.]{{{shortest + 1}}}"
    return not shortest or re.search(too_long, sql) is None


def fit_numeric_casts(text: str, values: Sequence[Any] | None) -> str:
    """Return the SQL with its NUMERIC casts of parameters adjusted so that these values keep all their digits.

    Raises DataError for a value that exceeds the maximum precision.
    """
    if not values or NUMERIC not in text:
        return text

    def fitting(found: re.Match[str]) -> str:
        value = values[int(found[2]) - 1]
        return found[1] + (numeric_for(str(value)) if isinstance(value, Decimal) else NUMERIC)

    return _CAST_PARAMETER.sub(fitting, text)


class _CheckBuilder:
    """This class collects the guards and parameter checks of one statement."""

    def __init__(
        self, session: ClientSession, sql: str, target: _Target, bounds: dict[str, Bound], *, guards_all: bool
    ) -> None:
        self._guards_all = guards_all
        self._session = session
        self._sql = sql
        self._target = target
        self._bounds = bounds
        self._decimals = frozenset(fold(column.name) for column in target.columns if _is_decimal(column))
        self._edits: list[Edit] = []
        self._parameters: list[tuple[int, Bound]] = []
        self._is_upsert = False
        self._known: frozenset[str] = frozenset()
        """These folded names are safe in a sum: numeric columns with few decimals, and their table."""

    def result(self, kind: StatementKind) -> ValueChecks:
        """Check a write's literals against column limits. Return its SQL with run-time checks, and parameter limits."""
        parts = parse_insert(self._sql) if kind is StatementKind.INSERT else None
        self._is_upsert = parts is not None and fold(parts.alias or parts.name[-1]) != "excluded"
        if parts is not None and (start := query_start(parts)) is not None:
            self._select(parts, start)
        for columns, values, offset, reads_target in assigned_values(self._sql, parts):
            if reads_target:
                self._use_target_scope()
            self._assign(columns or self._all_columns(len(values)), values, offset)
        is_guarded = bool(self._edits)
        return ValueChecks(
            edited(self._sql, self._edits) if is_guarded else self._sql, is_guarded, self._parameters
        )

    def _select(self, parts: InsertParts, start: int) -> None:
        """Wrap the query of an INSERT … SELECT in run-time checks for values that may exceed a length or scale."""
        try:
            described = self._session.describe(parts.query, [None] * parameter_count(parts.query))
        except Error:
            return  # The error is reported when the statement runs.
        found = described.columns or ()
        listed = tuple(column.name for column in found) if parts.by_name else parts.columns
        names = listed or self._all_columns(len(found))
        if len(names) != len(found):
            return
        values: list[str] = []
        is_guarded = False
        for number, (name, column) in enumerate(zip(names, found, strict=True)):
            value = f"source.c{number}"
            bound = self._bounds.get(fold(name))
            if bound is not None and not _fits(bound, column.type):
                value, is_guarded = bound.guarded(value), True
            values.append(f"{value} AS {quote_identifier(column.name)}")
        if is_guarded:
            inner = ", ".join(f"c{number}" for number in range(len(found)))
            place = parts.body_start + start
            end = parts.body_start + len(parts.body)
            self._edits.append(Edit(place, place, f"SELECT {', '.join(values)} FROM ("))
            self._edits.append(Edit(end, end, f"\n) AS source({inner})", closes=True))

    def _assign(self, names: Sequence[str], values: Sequence[Piece | None], offset: int = 0) -> None:
        """Check assigned values against column limits, now or at run time, and expand exponents for DECIMAL columns."""
        for name, value in zip(names, values, strict=False):
            if value is None or value.offset is None:
                continue
            bound = self._bounds.get(fold(name))
            if bound is not None:
                self._check_value(bound, value.text, value.offset + offset)
            if fold(name) in self._decimals and _EXPONENT.search(value.text) is not None:
                self._expand_exponents(value.text, value.offset + offset)

    def _expand_exponents(self, text: str, start: int) -> None:
        """Expand a number in exponent notation, or an array of such numbers, to all its digits."""
        lexemes = significant(text)
        if all(lexeme.kind is Kind.NUMBER or lexeme.text.upper() in _ARRAY_TOKENS for lexeme in lexemes):
            for lexeme in lexemes:
                if (
                    _WITH_EXPONENT.fullmatch(lexeme.text)
                    and sum(digits_of(Decimal(lexeme.text))) <= MAX_PRECISION
                ):
                    digits = format(Decimal(lexeme.text), "f")
                    self._edits.append(Edit(start + lexeme.start, start + lexeme.end, digits))

    def _check_value(self, bound: Bound, text: str, start: int) -> None:
        """Check one value against its column's length or scale, or else wrap it in SQL that checks it at run time."""
        lexemes = significant(text)
        if self._is_upsert and [fold(lexeme.identifier) for lexeme in lexemes] == [
            "excluded",
            ".",
            fold(bound.column),
        ]:
            return  # The proposed row has been checked.
        if not self._is_checked(bound, text, lexemes, start):
            self._edits.append(Edit(start, start + len(text), bound.guarded(text)))

    def _is_checked(self, bound: Bound, text: str, lexemes: list[Lexeme], start: int) -> bool:
        """Check a literal against its column's limit, or record a parameter to be checked when it is bound.

        Return False if DuckDB has to check the value at run time instead.
        """
        if self._guards_all and any(lexeme.kind is Kind.PARAMETER for lexeme in lexemes):
            return False
        if bound.is_array and lexemes[0].kind is not Kind.PARAMETER:
            return self._elements_fit(bound, lexemes)
        sign = lexemes[0].text if lexemes[0].text in ("-", "+") else ""
        value, rest = lexemes[len(sign)], lexemes[len(sign) + 1 :]
        if rest and (rest[0].text != "::" or _symbols(rest[1:])):
            return self._is_harmless(bound, lexemes)
        if any(lexeme.text == "(" for lexeme in rest) and not text.endswith(NUMERIC):
            return _cast_ensures_fit(rest, bound)
        if value.kind is Kind.PARAMETER and value.text[1:].isdecimal():
            self._parameters.append((int(value.text[1:]) - 1, bound))
        elif value.kind is Kind.NUMBER:
            return bound.fits(sign + value.text)
        elif value.kind is Kind.STRING and value.text[0] == "'":
            if not bound.fits(literal := value.text[1:-1].replace("''", "'")):
                cut = quote_string(literal[: bound.length])  # A literal key still selects its shard.
                self._edits.append(Edit(start + value.start, start + value.end, cut))
        else:
            return value.upper in ("NULL", "DEFAULT") or self._is_harmless(bound, lexemes)
        return True

    def _elements_fit(self, bound: Bound, lexemes: list[Lexeme]) -> bool:
        """Check an array of literals against its column's limit. Return False if it needs a run-time check in SQL."""
        end = next((at for at, lexeme in enumerate(lexemes) if lexeme.text == "::"), len(lexemes))
        values = [lexeme for lexeme in lexemes[:end] if lexeme.text.upper() not in _ARRAY_TOKENS]
        if all(lexeme.kind in (Kind.NUMBER, Kind.STRING) for lexeme in values):
            texts = [lexeme.text if lexeme.string is None else lexeme.string for lexeme in values]
            return bound.fits(texts[0] if lexemes[0].kind is Kind.STRING else texts)
        return not bound.length

    def _is_harmless(self, bound: Bound, lexemes: list[Lexeme]) -> bool:
        """Return whether an expression only adds or subtracts values with few decimals, and record its parameters."""
        if bound.length or not all(
            lexeme.kind in (Kind.NUMBER, Kind.PARAMETER)
            or (lexeme.kind is Kind.SYMBOL and lexeme.text in _HARMLESS)
            or fold(lexeme.identifier) in self._known
            for lexeme in lexemes
        ):
            return False
        for lexeme in lexemes:
            if lexeme.kind is Kind.NUMBER:
                bound.fits(lexeme.text)
            elif lexeme.kind is Kind.PARAMETER and lexeme.text[1:].isdecimal():
                self._parameters.append((int(lexeme.text[1:]) - 1, bound))
        return True

    def _use_target_scope(self) -> None:
        """Record the target table's integer and low-scale columns, whose sums need no run-time check for lost
        decimals."""
        numbers = (
            fold(column.name) for column in self._target.columns if _fits(Bound(column.name), column.type)
        )
        self._known = frozenset((*numbers, fold(self._target.name), "excluded", "coalesce"))

    def _all_columns(self, count: int) -> tuple[str, ...]:
        """Return the columns that an INSERT without a column list fills."""
        table = self._target.table
        if table is not None and count != len(table.columns):
            from ..gateway.schema.columns import current_columns

            insertable = current_columns(self._session.context.gateway, table).insertable
            return tuple(entry.column.name for entry in insertable)
        return tuple(column.name for column in self._target.columns)


def _is_decimal(column: Column) -> bool:
    """Return whether a column is a DECIMAL or an array of decimals."""
    return column.type.startswith("DECIMAL(")


def _cast_ensures_fit(cast: Sequence[Lexeme], bound: Bound) -> bool:
    """Return whether a cast with modifiers makes a value fit: it rounds on purpose, or its length is short enough."""
    lengths = (int(lexeme.text) for lexeme in cast if lexeme.text.isdecimal())
    return not bound.length or next(lengths, 0) <= bound.length


def _symbols(lexemes: Sequence[Lexeme]) -> set[str]:
    """Return the operators outside a type's modifiers, which indicate a larger expression."""
    depth, found = 0, set()
    for lexeme in lexemes:
        depth -= lexeme.text == ")"
        if not depth and lexeme.kind is Kind.SYMBOL and lexeme.text not in ("(", ")", ".", "[", "]"):
            found.add(lexeme.text)
        depth += lexeme.text == "("
    return found


def _fits(bound: Bound, duckdb_type: str) -> bool:
    """Return whether a type needs no check against a column's limit: it is an integer or has few enough decimals.

    The answer is always False for a limit on string length.
    """
    if bound.length:
        return False
    found = _DECIMAL.fullmatch(duckdb_type)
    return duckdb_type in _INTEGER_TYPES if found is None else int(found[1]) <= DEFAULT_SCALE
