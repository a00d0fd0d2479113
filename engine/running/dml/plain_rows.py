"""Which single rows are certain to fit their table, so that DuckDB need not look before they are committed.

Promises: DuckDB takes a row that is plain, and shows the values that were given, unless its key is taken. What is not
certain is told as None, and takes the road of other small writes.
Leaves to others: whether keys are taken, and where the rows wait (`transactions/memtable.py`).
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from datetime import date, datetime
from decimal import Decimal
from functools import lru_cache, partial
from typing import Any
from uuid import UUID

from ...catalog.model import Table
from ...errors import NoShardError
from ...gateway.connections.locked_rows import PinnedKey
from ...gateway.gateway import Gateway
from ...lazy import dataclass
from ...sharding import CANNOT_TELL
from ...sharding.key_types import KeyType
from ...sharding.keys import types_of
from ...shards.definitions import constraints_of, indexes_of, nullable_columns
from ...shards.names import table_on
from ...sql.insert import parse_insert
from ...transactions.memtable import PlainRow, PlainTable
from ...types import Column, quote_identifier
from .columns import described_columns
from .events import TableTriggers
from .targets import WriteTargets

_BITS = {"TINYINT": 7, "SMALLINT": 15, "INTEGER": 31, "BIGINT": 63}
_EXACT: Mapping[str, type] = {
    "BOOLEAN": bool,
    "DOUBLE": float,
    "DATE": date,
    "UUID": UUID,
}
_WHOLE = re.compile(r"-?[0-9]{1,18}")
_NUMBER = re.compile(r"-?[0-9]{1,38}(?:\.[0-9]{1,38})?")
_ISO_MOMENT = re.compile(r"[0-9]{4}-[0-9]{2}-[0-9]{2}[ T][0-9]{2}:[0-9]{2}:[0-9]{2}(?:\.[0-9]{6})?")
_READ: Mapping[type, tuple[re.Pattern[str], Callable[[str], Any]]] = {
    float: (_NUMBER, float),
    date: (re.compile(r"[0-9]{4}-[0-9]{2}-[0-9]{2}"), date.fromisoformat),
    UUID: (re.compile(r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}"), UUID),
}
"""By type: the texts that stand for one of its values, and what reads them."""

_DECIMAL = re.compile(r"DECIMAL\((\d+),(\d+)\)")
_ROW = re.compile(r"\(\s*[\0?]\s*(?:,\s*[\0?]\s*)*\)")

_MOST_TEXTS = 1024
_LONGEST = 4096
"""Characters or bytes of a value: a thousand rows are to stay in memory."""

_UNFIT = object()
"""Stands for a value that DuckDB must look at."""

Fitted = Callable[[Any], Any]
"""Gives a value as it goes into a list of its column's values, or `_UNFIT`."""


@dataclass(frozen=True, slots=True)
class _Column:
    """fitted: for values that are not None. is_nullable: whether None fits."""

    fitted: Fitted
    is_nullable: bool


@dataclass(frozen=True, slots=True, eq=False)
class PlainTarget:
    """Columns of a table that take plain rows.

    shards: by number in the database. key: the places of the shard key among the columns, with their types; empty for
    rows that are dealt out.
    """

    table: Table
    shards: Mapping[int, PlainTable]
    columns: tuple[_Column, ...]
    key: tuple[tuple[int, KeyType], ...]

    def row(self, number: int, values: Sequence[Any]) -> PlainRow | None:
        """The values as a row of a shard of the database; None if DuckDB must look at one of them."""
        found: list[Any] = []
        for column, value in zip(self.columns, values, strict=True):
            if value is not None:
                value = column.fitted(value)
            elif not column.is_nullable:
                value = _UNFIT
            if value is _UNFIT:
                return None
            found.append(value)
        return PlainRow(self.shards[number], tuple(found))

    def place(self, values: Sequence[Any]) -> PinnedKey | None:
        """The number of the database's shard that takes a row with a shard key, and what it is locked by."""
        key = [None if values[at] is None else kind.coerce(values[at]) for at, kind in self.key]
        if CANNOT_TELL in key:
            return None
        try:
            number = self.table.placements[self.table.strategy.shard_of(tuple(key))]
        except NoShardError:
            return None
        kinds = [kind for _, kind in self.key]
        return number, tuple(
            None if value is None else kind.canonical(value) for kind, value in zip(kinds, key, strict=True)
        )


class PlainTargets:
    """Those of a database, by the text of an INSERT up to its rows. Safe for threads."""

    def __init__(self, gateway: Gateway) -> None:
        self._gateway = gateway
        self._found: dict[str, tuple[int, PlainTarget | None]] = {}

    def find(self, head: str) -> PlainTarget | None:
        """Where `INSERT INTO t (a, b) VALUES` puts rows, if they can be plain. The caller locks definitions."""
        now = self._gateway.catalog.version
        version, target = self._found.get(head, (-1, None))
        if version != now:
            target = self._target(head)
            if len(self._found) >= _MOST_TEXTS:
                self._found.clear()
            self._found[head] = (now, target)
        return target

    def _target(self, head: str) -> PlainTarget | None:
        parts = parse_insert(f"{head} (NULL)")
        if parts is None or parts.verb != "INSERT INTO" or parts.prefix or parts.alias or parts.by_name:
            return None
        table = self._gateway.find_table(parts.name)
        if table is None or table.is_reference or self._gateway.shared(WriteTargets).related(table):
            return None
        if table.key in self._gateway.shared(TableTriggers).by_table():
            return None
        described = described_columns(self._gateway, table)
        if described.generated or any(one.default is not None for one in described.insertable):
            return None
        with self._gateway.asking(about_rows=False) as connection:
            constraints = constraints_of(connection, table)
            indexes = indexes_of(connection, table)
            nullable = nullable_columns(connection, table)
        names = [name.lower() for name in parts.columns or [column.name for column in table.columns]]
        known = {column.name.lower(): column for column in table.columns}
        key = next((one.columns[0].lower() for one in constraints if one.kind == "PRIMARY KEY"), None)
        is_plain = (
            len(names) == len(set(names))
            and set(names) <= known.keys()
            and all(name in nullable for name in known.keys() - set(names))
            and all(name.lower() in names for name in table.shard_key)
            and not indexes
            and len(constraints) < 2
            and all(one.kind == "PRIMARY KEY" and len(one.columns) == 1 for one in constraints)
            and (key is None or (key in names and known[key].type in _BITS))
        )
        if not is_plain:
            return None
        fitted = [_fitted(known[name].type) for name in names]
        columns = tuple(
            _Column(fits, name in nullable)
            for fits, name in zip(fitted, names, strict=True)
            if fits is not None
        )
        if len(columns) < len(names):
            return None
        types = types_of(table.strategy.key) if table.shard_key else ()
        places = [names.index(name.lower()) for name in table.shard_key]
        shards = {
            home: _shard(
                table, home, [known[name] for name in names], None if key is None else names.index(key)
            )
            for home in table.homes
        }
        return PlainTarget(table, shards, columns, tuple(zip(places, types, strict=True)))


def _shard(table: Table, home: int, columns: Sequence[Column], key: int | None) -> PlainTable:
    name = table_on(home, table.schema, table.name)
    listed = ", ".join(quote_identifier(column.name) for column in columns)
    given = ", ".join(f"unnest(CAST(${at} AS {column.type}[]))" for at, column in enumerate(columns, 1))
    asked = quote_identifier(columns[0 if key is None else key].name)
    return PlainTable(
        name,
        f"INSERT INTO {name} ({listed}) SELECT {given}",
        key,
        highest=f"SELECT system.main.stats({asked}) FROM {name} LIMIT 1",
        recent=f"SELECT {asked} FROM {name} WHERE {asked} > ?",
        highest_above=f"SELECT system.main.max({asked}) FROM {name} WHERE {asked} > ?",
    )


@lru_cache(1024)
def sources(pieces: tuple[str, ...]) -> tuple[bool, ...] | None:
    """For each value of a row whether it is a parameter, not a literal; None if it has anything else.

    pieces: what stands between the literals.
    """
    row = "\0".join(pieces)
    return tuple(mark == "?" for mark in re.findall(r"[\0?]", row)) if _ROW.fullmatch(row) else None


def _fitted(kind: str) -> Fitted | None:
    """What takes those values of Python's that are of this type without a conversion that could fail or change them.

    Programs that speak PostgreSQL's protocol send many of them as texts.
    """
    if kind in _BITS:
        return partial(_integer, limit=1 << _BITS[kind])
    if kind == "VARCHAR":
        return _text
    if kind == "BLOB":
        return _bytes
    if kind == "TIMESTAMP":
        return _moment
    if (decimal := _DECIMAL.fullmatch(kind)) is not None:
        width, scale = map(int, decimal.groups())
        return partial(_decimal, limit=10 ** (width - scale), scale=scale)
    exact = _EXACT.get(kind)
    return None if exact is None else partial(_exactly, kind=exact)


def _read(value: str, form: re.Pattern[str], read: Callable[[str], Any]) -> Any:
    """A text of a form that DuckDB's cast and Python read alike."""
    try:
        return read(value) if form.fullmatch(value) else _UNFIT
    except ValueError:  # Such as the 30th of February.
        return _UNFIT


def _exactly(value: Any, kind: type) -> Any:
    if type(value) is str and kind in _READ:
        value = _read(value, *_READ[kind])
    return value if type(value) is kind else _UNFIT


def _integer(value: Any, limit: int) -> Any:
    if type(value) is str:
        value = _read(value, _WHOLE, int)
    return value if type(value) is int and -limit <= value < limit else _UNFIT


def _text(value: Any) -> Any:
    if type(value) is not str or len(value) > _LONGEST or "\0" in value:
        return _UNFIT
    try:
        value.isascii() or value.encode()
    except UnicodeEncodeError:  # Half of a surrogate pair has no bytes.
        return _UNFIT
    return value


def _bytes(value: Any) -> Any:
    return value if type(value) is bytes and len(value) <= _LONGEST else _UNFIT


def _moment(value: Any) -> Any:
    if type(value) is str:
        value = _read(value, _ISO_MOMENT, datetime.fromisoformat)
    return value if type(value) is datetime and value.tzinfo is None else _UNFIT


def _decimal(value: Any, limit: int, scale: int) -> Any:
    """As a text: a list of numbers with different scales may have no type."""
    if type(value) is str:
        value = _read(value, _NUMBER, Decimal)
    if type(value) is int:
        return str(value) if -limit < value < limit else _UNFIT
    if type(value) is not Decimal or not value.is_finite() or not -limit < value < limit:
        return _UNFIT
    return f"{value:f}" if -int(value.as_tuple().exponent) <= scale else _UNFIT
