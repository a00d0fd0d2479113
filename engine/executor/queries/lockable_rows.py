"""SELECT … FOR UPDATE or FOR SHARE gets extra columns with the keys of the rows that it may lock.

A row is locked by its shard key, as in single-row writes. If the table has no shard key, or Python cannot determine the
key exactly, all of the table's rows on its shards are locked. No write to a locked row can therefore get through.

The visible columns, the order and the LIMIT are those of the query without the clause. `parser/locks.py` parses the
clause, and `row_locks.py` runs the query and takes the locks.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any

from ...adapter.composed_sql import ComposedSql
from ...catalog.objects import Table
from ...errors import NoShardError, NotSupportedError, ProgrammingError
from ...gateway.connections.locked_rows import naming_columns, row_name
from ...gateway.gateway import Gateway
from ...lazy import dataclass
from ...parser.fingerprint import number_parameters
from ...parser.lexer import Kind, Lexeme
from ...parser.locks import LockingSelect, RowLock, Wait
from ...parser.parameters import parameters_in
from ...parser.reader import Reader
from ...sharding import UNDECIDED
from ...sharding.keys import types_of
from ...transactions.locks import RowName
from ...types import Parameters, fold, quote_identifier

if TYPE_CHECKING:
    from sqlglot import exp

    from ...planner.analysis import Analysis, TableRef

_EXACT = frozenset(
    {
        "BOOLEAN",
        "TINYINT",
        "SMALLINT",
        "INTEGER",
        "BIGINT",
        "HUGEINT",
        "UTINYINT",
        "USMALLINT",
        "UINTEGER",
        "UBIGINT",
        "UHUGEINT",
        "VARCHAR",
        "UUID",
        "DATE",
        "TIMESTAMP",
    }
)
"""DuckDB's client returns values of these types without loss."""


@dataclass(frozen=True, slots=True)
class LockTarget:
    """A `LockTarget` is a table in FROM whose rows are locked.

    Its shard key starts at `first` among the extra columns, and is followed by its `naming_columns`.
    """

    table: Table
    lock: RowLock
    first: int

    def places(self, row: Sequence[Any]) -> list[tuple[int, tuple[Any, ...] | None]]:
        """Return the (shard, key) pairs to lock for a row. A key of None means all of the table's rows on the shard."""
        key = self._key(row)
        if key is not None:
            try:
                return [
                    (self.table.placements[self.table.strategy.shard_of(key)], _canonical(self.table, key))
                ]
            except NoShardError:
                pass
        return [(shard, None) for shard in self.table.shard_numbers]

    def name_of(self, row: Sequence[Any]) -> RowName | None:
        """Return the name under which a row can be locked alone, or None if its shard key value must be locked."""
        columns, start = naming_columns(self.table), self.first + len(self.table.strategy.key)
        return row_name(columns, row[start : start + len(columns)]) if columns else None

    def _key(self, row: Sequence[Any]) -> tuple[Any, ...] | None:
        """Return the row's shard key, coerced to the key's types, or None if it cannot be determined exactly."""
        columns = self.table.strategy.key
        if not columns or any(column.type not in _EXACT for column in columns):
            return None
        values: list[Any] = []
        for key_type, value in zip(types_of(columns), row[self.first :], strict=False):
            known = None if value is None else key_type.coerce(value)
            if known is UNDECIDED:
                return None
            values.append(known)
        return tuple(values)


@dataclass(frozen=True, slots=True)
class LockingQuery:
    """A `LockingQuery` is a row-locking query that is ready to run.

    `text` appends `hidden` key columns to each row, and `with_text_keys` appends them as VARCHAR, which every result
    format preserves. With SKIP LOCKED, duckraft must count the rows instead of DuckDB: `wanted` is then LIMIT plus
    OFFSET, and `dropped` is OFFSET. If `wanted` is None, all rows are wanted.
    """

    text: ComposedSql
    with_text_keys: ComposedSql
    targets: tuple[LockTarget, ...]
    hidden: int
    wanted: int | None
    dropped: int


def locking_query(gateway: Gateway, locking: LockingSelect, parameters: Parameters) -> LockingQuery:
    """Rewrite a locking SELECT to also return the keys of its rows.

    Raises NotSupportedError if its rows do not correspond to table rows, and ProgrammingError for an invalid OF list.
    """
    from ...planner.analysis import analyse

    text = number_parameters(locking.sql)
    analysis = analyse(text, gateway.placed)
    first = locking.locks[0]
    if analysis is None:
        raise _unsupported_error("a statement that cannot be analyzed", first)
    _check_shape(analysis.root, first)
    reader = Reader(text)
    at = _select_list_end(reader, first)
    columns: list[str] = []
    targets: list[LockTarget] = []
    for ref, lock in _locked_tables(gateway, analysis, locking.locks):
        targets.append(LockTarget(ref.table, lock, len(columns)))
        names = [*ref.table.shard_key, *(column.name for column in naming_columns(ref.table))]
        columns += [f"{quote_identifier(ref.name)}.{quote_identifier(name)}" for name in names]
    limits = _Limits(None, 0, ())
    if any(lock.wait is Wait.SKIP for lock in locking.locks):
        limits = _limits(reader, parameters, first)
    composed = _with_key_columns(text, reader, at, columns, limits.spans)
    texts = [f"CAST({column} AS VARCHAR)" for column in columns]
    with_text_keys = _with_key_columns(text, reader, at, texts, limits.spans)
    return LockingQuery(composed, with_text_keys, tuple(targets), len(columns), limits.wanted, limits.dropped)


def _check_shape(root: exp.Expr, lock: RowLock) -> None:
    """Raise NotSupportedError unless each row of the query is made of one row of each table."""
    from sqlglot import exp

    if not isinstance(root, exp.Select):
        raise _unsupported_error("UNION, INTERSECT, EXCEPT or VALUES", lock)
    for name, what in (
        ("group", "GROUP BY"),
        ("distinct", "DISTINCT"),
        ("having", "HAVING"),
        ("qualify", "QUALIFY"),
    ):
        if root.args.get(name) is not None:
            raise _unsupported_error(what, lock)
    if root.args.get("sample") is not None:
        raise _unsupported_error("USING SAMPLE", lock)
    for item in root.expressions:
        for node in item.walk(prune=lambda child: isinstance(child, exp.Subquery)):
            if isinstance(node, exp.Window):
                raise _unsupported_error("window functions", lock)
            if isinstance(node, exp.AggFunc):
                raise _unsupported_error("aggregate functions", lock)


def _locked_tables(
    gateway: Gateway, analysis: Analysis, locks: Sequence[RowLock]
) -> list[tuple[TableRef, RowLock]]:
    """Return the tables in FROM that are locked, each with the strongest clause that applies to it."""
    refs = analysis.refs_of(analysis.root)
    relations = _relations(analysis.root)
    found: dict[int, tuple[TableRef, RowLock]] = {}
    for lock in locks:
        for name in lock.tables:
            if fold(name) not in relations:
                raise ProgrammingError(
                    f'relation "{name}" in FOR UPDATE clause not found in FROM clause',
                    sqlstate="42P01",
                    position=lock.position,
                )
        wanted = {fold(name) for name in lock.tables} or set(relations)
        for name in wanted - {fold(ref.name) for ref in refs}:
            _check_needs_no_locks(gateway, analysis.root, relations[name], lock)
        for ref in refs:
            if fold(ref.name) not in wanted:
                continue
            if _is_on_nullable_side(analysis.root, ref):
                raise _unsupported_error("the nullable side of an outer join", lock)
            before = found.get(id(ref))
            if before is None or (before[1].shared and not lock.shared):
                found[id(ref)] = (ref, lock)
    return list(found.values())


def _relations(root: exp.Expr) -> dict[str, exp.Expr]:
    """Return the relations in FROM by their folded alias or name."""
    from_clause = root.args.get("from_")
    nodes = [from_clause.this] if from_clause is not None else []
    nodes += [join.this for join in root.args.get("joins") or []]
    return {fold(node.alias_or_name): node for node in nodes}


def _check_needs_no_locks(gateway: Gateway, root: exp.Expr, node: exp.Expr, lock: RowLock) -> None:
    """Raise NotSupportedError if a relation in FROM that cannot be locked may contain rows of duckraft tables.

    As in PostgreSQL, the rows that common table expressions read are not locked.
    """
    from sqlglot import exp

    if isinstance(node, (exp.Unnest, exp.Values)):
        return
    if not isinstance(node, exp.Table):
        raise _unsupported_error("a subquery in FROM", lock)
    if not isinstance(node.this, exp.Identifier):
        return  # The relation is a table function.
    name = tuple(part.name for part in node.parts)
    with_clause = root.args.get("with_")
    common = {fold(cte.alias) for cte in with_clause.expressions} if with_clause is not None else set()
    if (len(name) == 1 and fold(name[0]) in common) or gateway.is_elsewhere(name):
        return
    if gateway.find_placed(name) is not None:
        raise _unsupported_error("a database-qualified table name", lock)
    key = ("VIEW", *(fold(part) for part in gateway.schema_and_name(name)))
    if any(definition.key == key for definition in gateway.catalog.definitions):
        raise _unsupported_error("a view", lock)


def _is_on_nullable_side(root: exp.Expr, ref: TableRef) -> bool:
    """Return whether a table is on the nullable side of an outer join, or the right side of a semi or anti join."""
    joined = False
    from_clause = root.args.get("from_")
    if from_clause is not None and from_clause.this is ref.node:
        joined = True
    for join in root.args.get("joins") or []:
        side, kind = (join.side or "").upper(), (join.kind or "").upper()
        if join.this is ref.node:
            joined = True
            if side in ("LEFT", "FULL") or kind in ("SEMI", "ANTI"):
                return True
        elif joined and (side in ("RIGHT", "FULL")):
            return True
    return False


def _select_list_end(reader: Reader, lock: RowLock) -> int:
    """Return the lexeme index of the FROM that ends the select list."""
    start = reader.find(0, "SELECT", "FROM")
    at = None if start is None or reader.word(start) == "FROM" else reader.find(start, "FROM")
    if at is None:
        raise _unsupported_error("a query that does not begin with SELECT … FROM", lock)
    return at


_INTEGER_TYPES = frozenset({"INT", "INTEGER", "BIGINT", "SMALLINT", "INT2", "INT4", "INT8"})
"""Drivers cast a LIMIT to these types."""


@dataclass(frozen=True, slots=True)
class _Limits:
    """This has LIMIT and OFFSET as defined in `LockingQuery`. `spans` are the positions of the clauses in the text."""

    wanted: int | None
    dropped: int
    spans: tuple[tuple[int, int], ...]


def _limits(reader: Reader, parameters: Parameters, lock: RowLock) -> _Limits:
    """Read LIMIT and OFFSET of a SKIP LOCKED query. Raises NotSupportedError unless they are plain numbers."""
    numbers: dict[str, int] = {}
    spans: list[tuple[int, int]] = []
    for word in ("LIMIT", "OFFSET"):
        at = reader.find(0, word)
        if at is None:
            continue
        last = at + 3 if reader.symbol(at + 2) == "::" and reader.word(at + 3) in _INTEGER_TYPES else at + 1
        if last >= reader.end or not _ends_clause(reader, last + 1):
            raise _unsupported_error(f"SKIP LOCKED with a {word} that is not a plain number", lock)
        numbers[word] = _number(reader.lexemes[at + 1], parameters, word, lock)
        spans.append((reader.lexemes[at].start, reader.lexemes[last].end))
    dropped = numbers.get("OFFSET", 0)
    wanted = numbers["LIMIT"] + dropped if "LIMIT" in numbers else None
    return _Limits(wanted, dropped, tuple(sorted(spans)))


def _ends_clause(reader: Reader, index: int) -> bool:
    """Return whether the statement ends at this lexeme, or a LIMIT or OFFSET begins there."""
    return index >= reader.end or reader.word(index) in ("LIMIT", "OFFSET")


def _number(lexeme: Lexeme, parameters: Parameters, word: str, lock: RowLock) -> int:
    """Return the count that a literal or parameter gives for LIMIT or OFFSET, or raise NotSupportedError."""
    value: object = None
    if lexeme.kind is Kind.NUMBER and lexeme.text.isdigit():
        value = int(lexeme.text)
    elif lexeme.kind is Kind.PARAMETER:
        named = parameters_in(lexeme.text, parameters)
        value = next(iter(named.values()), None) if isinstance(named, Mapping) else None
    if not isinstance(value, int) or value < 0:
        raise _unsupported_error(f"SKIP LOCKED with a {word} that is not a plain number", lock)
    return value


def _with_key_columns(
    text: str, reader: Reader, at: int, columns: Sequence[str], spans: Sequence[tuple[int, int]]
) -> ComposedSql:
    """Return the text with `columns` inserted before the lexeme at index `at`, and with `spans` removed."""
    cut = reader.lexemes[at].start
    separator = "" if reader.symbol(at - 1) == "," else ", "
    named = [f"{column} AS duckraft_lock_{number}" for number, column in enumerate(columns)]
    end = reader.lexemes[reader.end - 1].end
    pieces: list[tuple[str, int | None]] = [(text[:cut], 0)]
    if named:
        pieces.append((f"{separator}{', '.join(named)} ", None))
    for start, stop in spans:
        pieces.append((text[cut:start], cut))
        cut = stop
    return ComposedSql((*pieces, (text[cut:end], cut)))


def _canonical(table: Table, key: tuple[Any, ...]) -> tuple[Any, ...]:
    """Return a shard key's values in the canonical form by which rows are locked."""
    types = types_of(table.strategy.key)
    return tuple(
        [None if value is None else kind.canonical(value) for kind, value in zip(types, key, strict=True)]
    )


def _unsupported_error(what: str, lock: RowLock) -> NotSupportedError:
    """Return the error which says that FOR UPDATE or FOR SHARE is not supported with a construct."""
    return NotSupportedError(
        f"FOR {'SHARE' if lock.shared else 'UPDATE'} is not supported with {what}",
        hint="Lock the rows with a simple query on the tables first, then run this query.",
        position=lock.position,
    )
