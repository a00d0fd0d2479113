"""Finds the key values that a write looks for and that it adds, by evaluating its source before DuckDB runs it.

The write affects no row without one of these values. An INSERT is evaluated once, into the staging table from which it
then runs. Any other source is evaluated twice, and so must be repeatable. `lock_scope.py` takes the locks.

Functions raise UnsupportedError if a write does not name its rows by value.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence, Set
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import field

from ...adapter import duck
from ...adapter.composed_sql import at_position, execute
from ...adapter.input_stream import registered_batch
from ...catalog.objects import Table
from ...errors import DataError, NotSupportedError, ProgrammingError
from ...executor.context import Context
from ...gateway.connections.referenced_names import reachable_tables
from ...gateway.constraints.enforced_keys import Key, Value, enforced_keys
from ...gateway.gateway import Gateway
from ...gateway.participants.upserts import proposed_rows
from ...gateway.schema.columns import described_columns, insertable_columns
from ...lazy import dataclass, regex
from ...parser.constraints import index_clause
from ...parser.dml import Action, Clause, DmlParts, Match, Star
from ...parser.insert import InsertParts, parse_conflict
from ...parser.mentions import identifiers, references_in
from ...parser.parameters import parameters_in
from ...parser.reader import Reader, assignments
from ...parser.sequences import may_advance_sequence
from ...storage.failures import UnsupportedError
from ...types import Parameters, Row, fold, quote_identifier
from ...wal.rows import INPUT_ROWS
from ..input_rows import STAGING, staging
from ..key_conditions import NO_KEY, KeyCondition, KeyPart, is_proposed, key_condition, may_bind_differently
from ..sources import check_macros, check_streaming, has_only_given_rows, is_repeatable, may_collate
from .conflicts import arbiter_keys
from .row_keys import RowKeys, has_lockable_values

MAX_ROWS, _MAX_BYTES = 8192, 16 << 20
"""Each named row costs up to 0.2 ms in Python."""
_MAX_LOADED_ROWS = 1024
"""A larger plain INSERT in autocommit is a bulk load, which is up to ten times as fast and holds its locks briefly."""

_TOO_MANY = "it has too many rows"
_EXACT_NUMBER = regex(r"U?(?:TINY|SMALL|BIG)INT|U?INTEGER|HUGEINT|DECIMAL\(\d+,\d+\)")
_UNBOUND = (NotSupportedError, ProgrammingError)


@dataclass(slots=True)
class NamedRows:
    """`NamedRows` has the key values of a write, as text.

    `given` has each value of `RowKeys.locked` that it adds or names, after the shard key and the key's index. `sought`
    has the values of other keys than the first of these, by which it finds rows. `is_complete` is False if it may use
    further values, in rows with the same shard keys.
    """

    keys: RowKeys
    given: set[tuple[Value, int, Value]] = field(default_factory=set)
    sought: dict[Key, set[Value]] = field(default_factory=dict)
    is_complete: bool = True


def check_clauses(context: Context, table: Table, texts: Sequence[str], *, locks_reads: bool) -> None:
    """Check that a write's expressions do not read other rows of its table, or with `locks_reads` of any table.

    Two statements must not compute a value such as max(id) + 1 at once.
    """
    found, catalog = references_in(f"SELECT {', '.join(texts)}"), context.gateway.placed
    names = {fold(reference.name[-1]) for reference in found.names}
    read = reachable_tables(" ".join(names), catalog, catalog.ready_tables() if locks_reads else [table])
    if read or not names.isdisjoint(context.temporaries.names) or "rowid" in identifiers(" ".join(texts)):
        raise UnsupportedError("it reads other rows")


def stage_insert(
    context: Context, table: Table, parts: InsertParts, parameters: Parameters, stack: ExitStack
) -> None:
    """Evaluate an INSERT into the staging table, which lasts as long as `stack`, if its rows come with it and are few.

    Uploaded rows are not consumed, so the statement can still be retried after a wait for locks. Raises errors.Error.
    """
    connections, is_given = context.connections, _check_source(context, parts.query)
    if not (is_given or parts.handles_conflicts):
        check_streaming(parts.query)  # Counting its rows would double the cost of a bulk load.
    is_load = not parts.handles_conflicts and connections.transactions.explicit is None
    max_rows = _MAX_LOADED_ROWS if is_load else MAX_ROWS
    if context.gateway.sequences.may_advance(parts.query) or may_advance_sequence(parts.query):
        if not is_given:
            raise UnsupportedError("its rows cannot be counted without drawing from a sequence")
    elif not parts.is_values:
        query = f"SELECT 1 FROM ({parts.query}\n) LIMIT 1 OFFSET {max_rows}"
        # Staging the rows reports any error.
        with _reading(context, max_rows, may_fail=True) as connection, suppress(DataError, *_UNBOUND):
            if duck.rows(connection, query, parameters_in(query, parameters)):
                raise UnsupportedError(_TOO_MANY)
    with _reading(context, max_rows, may_fail=False) as connection:
        columns = insertable_columns(context.gateway, table)
        execute(connection, stack.enter_context(staging(connection, table, columns, parts)), parameters)


def rows_of_insert(context: Context, table: Table, keys: RowKeys, parts: InsertParts) -> NamedRows:
    """Return the key values of an INSERT whose rows are in the staging table. Raises errors.Error."""
    described = described_columns(context.gateway, table)
    named, arbiters = NamedRows(keys), _arbiters(context, table, keys, parts)
    rows = proposed_rows(table, described, f"FROM temp.{STAGING}")
    values = _Values(context.connections.gateway, None, named)
    values.add(rows, keys.locked)
    for key in arbiters:
        values.seek(rows, key)
    if arbiters and not parts.ignores:
        assigned, copied = _conflict_assignments(table, parts)
        same = set.intersection(*({*map(fold, key.columns)} for key in arbiters))
        known = copied | (same - assigned) | {*map(fold, described.generated)}
        _known_keys(
            named, assigned - (copied & same), known
        )  # Their new values are those of the proposed rows.
    return named


def _arbiters(context: Context, table: Table, keys: RowKeys, parts: InsertParts) -> list[Key]:
    """Return at least the keys on which an INSERT resolves conflicts."""
    if not parts.handles_conflicts:
        return []
    reader, enforced = Reader(parts.on_conflict), arbiter_keys(context.gateway, table, parts)
    every = [*keys.local, *(unique.key for unique in enforced_keys(context.gateway, table).uniques)]
    if not (lexemes := reader.lexemes[2 : reader.find(0, "DO")]):
        return every
    if enforced and enforced[0] in every:
        return [enforced[0]]
    target = enforced[0] if enforced else index_clause(reader.text, lexemes)
    return [key for key in keys.local if target and {*map(fold, key.columns)} == {*map(fold, target.columns)}]


def _conflict_assignments(table: Table, parts: InsertParts) -> tuple[set[str], set[str]]:
    """Return the folded columns that an upsert sets in an existing row, and those of them that it only copies."""
    if parts.verb == "INSERT OR REPLACE INTO":
        names = {*map(fold, parts.columns or (column.name for column in table.columns))}
        return names, set() if parts.by_name else names
    reader = Reader(conflict.sets if (conflict := parse_conflict(parts.tail)) else "")
    if conflict is None or (assigned := assignments(reader, 0, reader.end)) is None:
        raise UnsupportedError("its ON CONFLICT has an unknown form")
    pairs = zip(*assigned, strict=False)
    return {*map(fold, assigned[0])}, {
        fold(name) for name, value in pairs if value and is_proposed(name, value.text)
    }


def _known_keys(named: NamedRows, assigned: Set[str], known: Set[str]) -> list[Key]:
    """Return the keys that an assignment changes and whose columns are all known. Note if there are others."""
    shard_key = named.keys.shard_key.reads
    if shard_key & assigned and not shard_key <= known:
        raise UnsupportedError("it computes a shard key")
    changed = [key for key in named.keys.locked if key.reads & assigned]
    named.is_complete &= all(key.reads <= known for key in changed)
    return [key for key in changed if key.reads <= known]


def naming_key(table: Table, keys: Sequence[Key], parts: DmlParts) -> tuple[Key, KeyCondition] | None:
    """Return the first of these keys by which an UPDATE, DELETE or MERGE finds all its rows, with its values."""
    if any(clause.match is Match.BY_SOURCE for clause in parts.clauses):
        return None
    for key in keys:
        others = (
            kind for name, kind in zip(key.columns, key.types, strict=True) if name not in table.shard_key
        )
        # Under a collation, one string equals several values of a key.
        if not (all(key.columns) and has_lockable_values(key)) or (key.is_collated and "VARCHAR" in others):
            continue
        if parts.source and parts.using and {*map(fold, key.columns)} <= identifiers(parts.using.text):
            values = tuple(KeyPart(part, is_untyped=False) for part in key.parts)
            return key, KeyCondition(values, parts.source.text, "", is_key_only=False, is_set=False)
        with suppress(UnsupportedError):
            if (condition := key_condition(table, parts, key.columns)) is not None:
                return key, condition
    return None


def lookup_keys(gateway: Gateway, table: Table, keys: RowKeys) -> list[Key]:
    """Return the unique keys by which a condition can name rows, the cheapest to lock first."""
    uniques = enforced_keys(gateway, table).uniques
    return [*keys.local, *(unique.key for unique in uniques if unique.definition.identifies_rows)]


def rows_of_change(
    context: Context, table: Table, keys: RowKeys, parts: DmlParts, parameters: Parameters
) -> NamedRows:
    """Return the key values of an UPDATE, DELETE or MERGE. Raises errors.Error."""
    if (found := naming_key(table, lookup_keys(context.gateway, table, keys), parts)) is None:
        raise UnsupportedError(NO_KEY)
    (key, condition), named = found, NamedRows(keys)
    source = _Source(table, parts.prefix.text, condition.source)
    given = {fold(name): part.sql for name, part in zip(key.columns, condition.parts, strict=True)}
    query = source.select([*given.values()])
    _check_source(context, query)
    settings = dict(context.connections.transactions.nondefault_settings())
    if not is_repeatable(context, query) or may_collate(context, query) or "default_collation" in settings:
        raise UnsupportedError("its source is volatile, or may have a collation")
    with _reading(context, MAX_ROWS, may_fail=True) as connection:
        values = _Values(connection, parameters, named)
        try:
            values.check_comparable(source, key, condition.parts)
            if key in keys.local:
                values.add(source.rows(given), [key])
            values.seek(source.rows(given), key)
        except (DataError, *_UNBOUND) as error:
            if isinstance(error, DataError) and condition.is_key_only:
                raise  # No filter spares the statement this error, so it need not wait for a table lock first.
            raise UnsupportedError("its keys cannot be evaluated on their own") from None
        try:
            for clause in parts.clauses:
                _add_new_values(context, values, source, given, clause)
        except (DataError, *_UNBOUND):  # The statement may never use such a value.
            raise UnsupportedError("its new keys cannot be evaluated on their own") from None
    return named


def _add_new_values(
    context: Context, values: _Values, source: _Source, given: Mapping[str, str], clause: Clause
) -> None:
    """Add the key values of the rows that a clause inserts, or in which it changes a key."""
    if clause.action not in (Action.INSERT, Action.UPDATE):
        return
    keys, columns = values.named.keys, insertable_columns(context.gateway, source.table)
    defaults = {fold(entry.column.name): entry.default or "NULL" for entry in columns}
    if clause.star is None:
        pairs = zip(map(fold, clause.columns or defaults), clause.values, strict=False)
        new = {name: defaults.get(name, "NULL") if value is None else value.text for name, value in pairs}
    else:
        is_named = clause.star is Star.NAME
        new = {name: quote_identifier(name) if is_named else f"#{at}" for at, name in enumerate(defaults, 1)}
    if clause.action is Action.INSERT:
        new = defaults | new
    read = keys.shard_key.reads.union(*(key.reads for key in keys.locked))
    known = {name: sql for name, sql in given.items() if name not in new and name in defaults}
    for name in read & new.keys():
        query = source.select([new[name]])
        with suppress(
            DataError, UnsupportedError, *_UNBOUND
        ):  # It may read the old row, or be guarded by WHEN.
            _check_source(context, query)
            if is_repeatable(context, query) and not may_bind_differently(source.table, new[name]):
                values.fetch(f"({query})", ["CAST(#1 AS VARCHAR)"])
                known[name] = new[name]
    changed = _known_keys(values.named, new.keys(), known.keys())
    if changed or keys.shard_key.reads & new.keys():
        values.add(source.rows(known), changed)


@dataclass(frozen=True, slots=True)
class _Source:
    """This is the source of an UPDATE, DELETE or MERGE: its WITH clause and its FROM list, which may be empty."""

    table: Table
    prefix: str
    items: str

    def select(self, values: Sequence[str]) -> str:
        """Return a query for some expressions. They have no aliases, which could capture the names in others."""
        listed = "\n, ".join(values)
        return f"{self.prefix} SELECT {listed}\n" + (f"FROM {self.items}\n" if self.items else "")

    def rows(self, values: Mapping[str, str]) -> str:
        """Return a relation with some columns of the table. A value that its column cannot hold becomes NULL."""
        types = {fold(column.name): column.type for column in self.table.columns}
        query = self.select([f"TRY_CAST(({sql}\n) AS {types[name]})" for name, sql in values.items()])
        return f"({query}) AS named({', '.join(map(quote_identifier, values))})"


@dataclass(frozen=True, slots=True)
class _Values:
    """This reads key values into `named`, from relations that have the table's column names."""

    connection: duck.Connection
    parameters: Parameters
    named: NamedRows

    def add(self, rows: str, keys: Collection[Key]) -> None:
        """Add the shard keys of some rows, with their values of these locked keys."""
        named, placing = self.named, self.named.keys.shard_key.texts
        lockable = [*filter(has_lockable_values, keys)]
        named.is_complete &= len(lockable) == len(keys)
        for key in lockable:
            at = named.keys.locked.index(key)
            for row in self.fetch(rows, [*placing, *key.texts]):
                value = row[len(placing) :]
                named.given.add((row[: len(placing)], at, () if None in value else value))
        if not lockable:
            named.given.update((row, 0, ()) for row in self.fetch(rows, placing))

    def seek(self, rows: str, key: Key) -> None:
        """Add the values of a key by which existing rows are found, unless their locks are those of the rows."""
        local = self.named.keys.local
        if not has_lockable_values(key):
            if key not in local:
                raise UnsupportedError("a key that spans shards has a type that only DuckDB can compare")
        elif key not in local[:1]:
            self.named.sought[key] = {row for row in self.fetch(rows, key.texts) if None not in row}

    def check_comparable(self, source: _Source, key: Key, parts: Sequence[KeyPart]) -> None:
        """Check that a value of the source equals no other value of a key than its cast."""
        for cells in (part.cells for part in parts if part.cells[1:]):
            listed = ", ".join(f"system.main.typeof({cell}\n)" for cell in cells)
            ((found,),) = self.fetch(f"({source.prefix} SELECT [{listed}])", ["*"])
            # In a list, a string would take the type of its neighbors instead of the column's.
            if {*found, '"NULL"'} > {"VARCHAR", '"NULL"'}:
                raise UnsupportedError("its list mixes strings with other values")
        values = [part.sql for part in parts]
        has_null = " OR ".join(f"({sql}\n) IS NULL" for sql in values)
        query = source.select([has_null, *(f"system.main.typeof({sql}\n)" for sql in values)])
        for is_null, *types in set(self.fetch(f"({query})", ["*"])):
            # DuckDB compares rows as structs, in which NULL equals NULL.
            may_match_null = is_null and len(values) > 1 and key.columns != source.table.primary_key
            if may_match_null or not all(map(_is_comparable, types, key.types, strict=False)):
                raise UnsupportedError("a value may equal several keys")

    def fetch(self, rows: str, items: Sequence[str]) -> list[Row]:
        """Return a select list for each row of a relation."""
        query = f"SELECT {', '.join(items)} FROM {rows} LIMIT {MAX_ROWS + 1}"
        with at_position(None):
            found = duck.rows(self.connection, query, parameters_in(query, self.parameters))
        if len(found) > MAX_ROWS:
            raise UnsupportedError(_TOO_MANY)
        return found


def _is_comparable(given: str, column: str) -> bool:
    """Return whether DuckDB compares a value of the type `given` with a column without rounding the column."""
    if given in ("DATE", "TIMESTAMP") and column in ("TIMESTAMP", "TIMESTAMP WITH TIME ZONE"):
        return True
    is_number = column == "DOUBLE" or _EXACT_NUMBER.fullmatch(column)
    return given in (column, "VARCHAR", '"NULL"') or bool(is_number and _EXACT_NUMBER.fullmatch(given))


def _check_source(context: Context, query: str) -> bool:
    """Check that a source reads no table, and return whether its rows came with the statement."""
    check_macros(context, query)
    if has_only_given_rows(context, query):
        return True
    if context.connections.snapshots.is_held and not identifiers(query).isdisjoint(context.temporaries.names):
        raise UnsupportedError("only the connection with the snapshot has its source")
    return False


@contextmanager
def _reading(context: Context, max_rows: int, *, may_fail: bool) -> Iterator[duck.Connection]:
    """Yield a connection that reads any uploaded rows without consuming them.

    With `may_fail`, an error on it does not end the transaction's snapshot.
    """
    connections = context.connections
    uploaded, rows = connections.uploaded_rows, None
    with ExitStack() as stack:
        if uploaded is not None:
            stack.enter_context(uploaded.suspended())
            if (rows := uploaded.peek(max_rows, _MAX_BYTES)) is None:
                raise UnsupportedError(_TOO_MANY)
        connection = stack.enter_context(connections.probe_connection()) if may_fail else connections.gateway
        if rows is not None:
            stack.enter_context(registered_batch(connection, INPUT_ROWS, rows))
        yield connection
