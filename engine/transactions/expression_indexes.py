"""Checks a transaction's rows against indexes whose expressions may fail.

DuckDB evaluates the expressions of a non-unique index only at commit, when the write is already in the WAL. A row for
which `CAST(s AS INTEGER)` fails would then be committed, but could never be applied. The check rejects such a row with
DuckDB's own error before the commit is logged, and costs nothing for tables without such indexes.

`transactions.py` decides when to check, and `recovery.py` handles failing rows that were logged anyway.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import replace

from ..adapter import duck, settings
from ..errors import Error, OperationalError, ProgrammingError, invariant
from ..lazy import dataclass
from ..parser.lexer import Kind, Lexeme, matching_parenthesis, significant
from ..parser.names import object_name
from ..storage import shard
from ..types import fold
from .locks import Resource, rows_on
from .transaction import Transaction
from .writer import ShardWriter

_INFALLIBLE_FUNCTIONS = frozenset({"lower", "upper", "trim", "ltrim", "rtrim"})
"""These functions never fail, and are the most common ones in indexes."""


@dataclass(frozen=True, slots=True)
class ExpressionIndex:
    """An `ExpressionIndex` describes an index on shard `number`, with its names as DuckDB spells them.

    `keys` is the SQL list of indexed expressions, and `where` selects the rows that may be new.
    """

    number: int
    schema: str
    table: str
    name: str
    keys: str
    where: str

    @property
    def rows(self) -> Resource:
        """Return the lock resource for the indexed table's rows on this shard."""
        return rows_on((fold(self.schema), fold(self.table)), self.number)

    @property
    def qualified(self) -> str:
        """Return the fully qualified name of the index."""
        return shard.qualified(self.number, self.schema, self.name)

    @property
    def _table(self) -> str:
        """Return the fully qualified name of the indexed table on this shard."""
        return shard.qualified(self.number, self.schema, self.table)

    def check(self, connection: duck.Connection) -> None:
        """Raise DuckDB's error if an index expression fails for a row that the open transaction wrote."""
        values = f"system.main.max(system.main.hash({self.keys}))"
        try:
            duck.rows(connection, f"SELECT {values} FROM {self._table} WHERE {self.where}")
        except Error as error:
            error.position = None
            if not isinstance(error, OperationalError):
                error.hint = f'Index "{self.name}" of table "{self.table}" is defined on {self.keys}.'
            raise

    def refuses(self, connection: duck.Connection) -> bool:
        """Return whether an index expression fails for a newly written row, without aborting the transaction."""
        failed = f"TRY(system.main.hash({self.keys})) IS NULL"
        return bool(
            duck.rows(connection, f"SELECT 1 FROM {self._table} WHERE {self.where} AND {failed} LIMIT 1")
        )

    def on(self, number: int) -> ExpressionIndex:
        """Return the same index on another shard."""
        return replace(self, number=number)

    def is_defined_by(self, sql: str) -> bool:
        """Return whether a statement creates, drops or comments on this index."""
        verb, *words = _first_words(sql)
        return (
            verb in ("CREATE", "DROP", "COMMENT")
            and "INDEX" in words
            and fold(object_name(sql, "INDEX")[-1]) == fold(self.name)
        )


class ExpressionIndexes:
    """This thread-safe cache lists the indexes of a database that may reject a row.

    `version` returns a different number after every schema change. `ddl_lock` is held while DDL changes the shards.
    """

    def __init__(
        self, instance: duck.Connection, version: Callable[[], int], ddl_lock: AbstractContextManager[None]
    ) -> None:
        self._ddl_lock = ddl_lock
        self._instance = instance
        self._version = version
        self._cache: tuple[int, Mapping[Hashable, Sequence[ExpressionIndex]]] = (-1, {})

    def written(self, transaction: Transaction) -> Sequence[ExpressionIndex]:
        """Return the indexes whose expressions may fail, on the tables that a transaction may have written.

        Raises errors.Error.
        """
        if not transaction.locked:
            return ()  # The transaction runs DDL, during which DuckDB may be unable to list indexes.
        known = self._current()
        if not known:
            return ()
        locked = dict.fromkeys(whole for whole, _ in transaction.locked)
        return [index for whole in locked for index in known.get(whole, ())]

    def on(self, number: int) -> Sequence[ExpressionIndex]:
        """Return a shard's non-unique indexes whose expressions may fail for a row. Raises errors.Error."""
        return [index for found in self._current().values() for index in found if index.number == number]

    def forget(self) -> None:
        """Invalidate the cache, because a shard's indexes have changed without a new version."""
        self._cache = (-1, {})

    def _current(self) -> Mapping[Hashable, Sequence[ExpressionIndex]]:
        """Return the cached indexes by their table's lock resource, reloading them after a schema change."""
        version, known = self._cache
        if version != self._version():
            version = self._version()
            try:
                known = self._read()
            except ProgrammingError:  # DuckDB lists no indexes while one is on a table that is not committed.
                with self._ddl_lock:
                    known = self._read()
            self._cache = version, known
        return known

    def _read(self) -> Mapping[Hashable, Sequence[ExpressionIndex]]:
        """Query DuckDB for the indexes that may reject a row, grouped by their table's lock resource."""
        connection = duck.cursor(self._instance)
        try:
            found: dict[Hashable, list[ExpressionIndex]] = {}
            for index in expression_indexes(connection):
                found.setdefault(index.rows, []).append(index)
            return found
        finally:
            connection.close()


def expression_indexes(connection: duck.Connection, number: int | None = None) -> list[ExpressionIndex]:
    """Return the indexes that may reject a row at commit, on one shard or (None) on all. Raises errors.Error."""
    found = duck.rows(
        connection,
        "SELECT database_name, schema_name, table_name, index_name, sql FROM system.main.duckdb_indexes()"
        " WHERE NOT is_unique AND system.main.contains(expressions, '(')",
    )
    indexes: list[ExpressionIndex] = []
    for database, schema, name, index, sql in found:
        shard_number = shard.number_of(database)
        if shard_number is None or number not in (None, shard_number):
            continue
        keys = _keys(sql)
        if _may_fail(keys):
            text = sql[keys[0].start : keys[-1].end]
            where = _new_rows(connection, shard.qualified(shard_number, schema, name))
            indexes.append(ExpressionIndex(shard_number, schema, name, index, text, where))
    return indexes


def rejecting_indexes(connection: duck.Connection, number: int) -> list[ExpressionIndex]:
    """Return the indexes of a shard that reject a row written by the open transaction. Raises errors.Error."""
    return [index for index in expression_indexes(connection, number) if index.refuses(connection)]


def is_create_index(sql: str) -> bool:
    """Return whether a statement is a CREATE INDEX."""
    verb, *words = _first_words(sql)
    return verb == "CREATE" and "INDEX" in words


def _first_words(sql: str) -> list[str]:
    """Return the first three lexemes of a statement in upper case, or [""] if it is empty."""
    return [lexeme.upper for lexeme in significant(sql)[:3]] or [""]


def check_new_indexes(writer: ShardWriter) -> None:
    """Raise if an index rejects the rows of a table that was created with it in the writer's transaction."""
    _check(writer, expression_indexes(writer.connection, writer.number))


def check_new_rows(writers: Mapping[int, ShardWriter], indexes: Iterable[ExpressionIndex]) -> None:
    """Raise if an index rejects a row that one of the writers wrote, and roll that writer back."""
    by_shard: dict[int, list[ExpressionIndex]] = {}
    for index in indexes:
        by_shard.setdefault(index.number, []).append(index)
    for number, found in by_shard.items():
        if number in writers and writers[number].changed:
            _check(writers[number], found)


def _check(writer: ShardWriter, indexes: Iterable[ExpressionIndex]) -> None:
    """Evaluate the indexes' expressions on a writer's new rows. On an error, roll it back and raise."""
    own = settings.current_overrides(writer.connection)
    try:
        with settings.overridden(
            writer.connection, (), own
        ):  # Use the settings with which indexes are built.
            for index in indexes:
                index.check(writer.connection)
    except Error:
        writer.roll_back()
        settings.restore_overrides(writer.connection, own)
        raise


def _keys(sql: str) -> list[Lexeme]:
    """Return the lexemes between the outer parentheses of a CREATE INDEX generated by DuckDB."""
    lexemes = significant(sql)
    opening = next(at for at, lexeme in enumerate(lexemes) if lexeme.text == "(")
    closing = matching_parenthesis(lexemes, opening)
    invariant(closing is not None, "the parentheses of an index are closed")
    return lexemes[opening + 1 : closing]


def _may_fail(keys: Sequence[Lexeme]) -> bool:
    """Return whether index expressions use anything but columns, their fields, and functions that never fail."""
    shape = "".join(
        lexeme.text
        if lexeme.kind is Kind.SYMBOL
        else "f"
        if fold(lexeme.identifier) in _INFALLIBLE_FUNCTIONS and after == "("
        else "n"
        if lexeme.kind in (Kind.WORD, Kind.QUOTED)
        else "?"
        for lexeme, after in zip(keys, [*(key.text for key in keys[1:]), ""], strict=True)
    )
    return re.search(r"[^fn(),.]|n[fn(]|\)[fn]", shape) is not None


def _new_rows(connection: duck.Connection, table: str) -> str:
    """Return a condition for the open transaction's new rows, or for all rows if a column is named `rowid`."""
    is_taken = "SELECT 1 FROM system.main.pragma_table_info(?) WHERE system.main.lower(name) = 'rowid'"
    return "true" if duck.rows(connection, is_taken, [table]) else f"rowid >= {duck.FIRST_NEW_ROW}"
