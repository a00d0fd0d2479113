"""Point statements run on the transaction's write sets, the memtables and the row caches.

A statement has the same effect and result as in DuckDB. If it falls back to DuckDB, it has changed nothing, and holds
no lock that DuckDB's path would not take. `try_point` neither waits nor calls DuckDB.
"""

from __future__ import annotations

import re
import time
from collections import defaultdict
from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Any

from ...catalog.model import Catalog
from ...errors import Error, ProgrammingError
from ...executor.context import Context
from ...executor.queries.memory import limit_bytes
from ...executor.used_tables import reach_of
from ...gateway.connections.locked_rows import MAX_KEYS, LockedRows, PinnedKey, lock_order, row_order
from ...gateway.connections.table_locks import Uses
from ...gateway.constraints.finder import Finder
from ...gateway.results.result import Result
from ...gateway.round_robin import MAX_ROWS
from ...parser.fingerprint import fingerprint, literal_value
from ...parser.statement import Statement
from ...planner.tier import Tier
from ...settings import FAST_PATH
from ...storage.failures import UnsupportedError
from ...storage.flush_reason import FlushReason
from ...storage.key_values import Key
from ...storage.memtable import FLUSH_BYTES
from ...storage.row_decoder import INEXACT
from ...storage.write_set import UNKNOWN
from ...tasks import BLOCKING, Task
from ...transactions.lock_resources import rows_of
from ...transactions.locks import RowName
from ...transactions.transaction import Transaction
from ...types import Parameters, Row
from ..generated_keys import with_generated_keys
from ..shapes import write_shape
from ..write_target import WriteTarget
from . import plans
from .compiler import PointPlan
from .expressions import Arguments
from .foreign_keys import has_parents
from .obstacles import fallback_reason, is_utc
from .time_zones import in_session_zone

_CACHE_SHARE = 8
_CACHE_BYTES_MAX = 1 << 30
"""All row caches together take an eighth of `memory_limit`, up to this size."""
_MISSES_PER_SHARD = 2
"""A statement with more cache misses per shard than this runs faster in DuckDB."""
_KEY_SET_OR_JSON = re.compile(r"(?i)\b(?:between|in|json_type)\b")
_COMPLEX_QUERY = re.compile(r"(?i)\b(?:join|group|over)\b|\(\s*(?:select|from)\b")

_Write = tuple[int, Key, Row | None, Row | None, Collection[int] | None]
"""A write consists of a shard, a key, the old row, the new row, and the positions that an update sets."""


def run_point(context: Context, sql: str, parameters: Parameters) -> Result | None:
    """Run a read or write by primary key in Python, and return its result, or None if DuckDB must run it.

    Raises errors.Error.
    """
    catalog, given = context.gateway.catalog, parameters or ()
    if catalog.pending is not None or isinstance(parameters, Mapping):
        return None
    plan, literals = plans.find_plan(context.gateway, sql) or (None, ())
    if plan is None or len(given) != plan.parameter_count or fallback_reason(context, plan, sql):
        return None
    execution, arguments = _Execution(context, catalog, plan), [*given, *map(literal_value, literals)]
    try:
        return (
            execution.select(arguments)
            if plan.verb == "SELECT"
            else execution.write(arguments, sql, parameters)
        )
    except UnsupportedError:
        return None


def find_point(context: Context, sql: str) -> PointPlan | None:
    """Return the plan of a statement by primary key if it can run without blocking. Raises errors.Error."""
    plan, _ = plans.find_plan(context.gateway, sql) or (None, ())
    return None if plan is None or plan.checks_keys or len(plan.rows) > MAX_KEYS else plan


def try_point(
    context: Context, catalog: Catalog, plan: PointPlan, uses: Uses, sql: str, arguments: list[Any]
) -> Result | None:
    """Run a read or write by primary key, and return its result, or None if it fails or needs a wait or commit.

    A query never returns Arrow.
    """
    execution = _Execution(context, catalog, plan, waits=False)
    try:
        if fallback_reason(context, plan, sql):
            return None
        return execution.select(arguments) if plan.verb == "SELECT" else execution.try_write(arguments, uses)
    except UnsupportedError, Error:  # The path that may wait hits the error again, and handles it.
        return None


def write_task(
    context: Context, catalog: Catalog, plan: PointPlan, uses: Uses, sql: str, arguments: list[Any]
) -> Task[Result | None]:
    """Run a write by primary key as a task that yields for row locks, and commits it unless a transaction is open.

    It returns the result, or None, without any effect, if it would have to wait for anything else. Raises errors.Error.
    """
    transactions = context.connections.transactions
    if fallback_reason(context, plan, sql):
        return None
    write = _Execution(context, catalog, plan, waits=False).write_when_locked(arguments, uses)
    if transactions.current is not None:
        return (yield from write)
    if transactions.shared.quiescer:
        return None
    with transactions.implicit(sql, waits=False) as transaction:
        if (result := (yield from write)) is None:
            transaction.is_counted = False
        else:
            yield from transactions.commit_implicit(transaction)
    return result


def accept_shape(context: Context, sql: str, *, draws_keys: bool = False) -> None:
    """Record that DuckDB has run this statement, so that the next one of its shape may take the fast path."""
    if not context.temporaries.has_macros:
        plans.accept(context.gateway, sql, draws_keys=draws_keys)


def accept_query(context: Context, sql: str) -> None:
    """Let a query's shape take the fast path from now on, if it looks like a multi-key or JSON lookup.

    Other queries would only evict candidates.
    """
    if len(sql) <= plans.MAX_SHAPE_LENGTH and _KEY_SET_OR_JSON.search(sql) and not _COMPLEX_QUERY.search(sql):
        accept_shape(context, sql)


def run_with_generated_keys(
    context: Context, statement: Statement, run: Callable[[Statement], Result]
) -> Result | None:
    """Run an INSERT with its generated keys drawn in advance as literals, so that it may take the fast path.

    Return its result, or None if its shape is not known to generate keys or they cannot be inlined.
    """
    transactions = context.connections.transactions
    if context.temporaries.has_macros or not plans.draws_keys(context.gateway, statement.written):
        return None
    transactions.check_usable()
    if transactions.current.read_only if transactions.current else transactions.default_read_only:
        return None
    with with_generated_keys(context, statement, reserves=True) as keyed:
        return None if keyed is statement else run(Statement(keyed.text))


def point_obstacle(context: Context, sql: str) -> str:
    """Return why a statement does not run here when it is repeated, or "" if it does. Raises errors.Error."""
    found, plan = fingerprint(sql.strip()), plans.compile_plan(context.gateway, sql.strip())
    if isinstance(plan, str) or found is None:
        return str(plan)
    if obstacle := fallback_reason(context, plan, sql):
        return obstacle
    try:
        # The cast of a value may still need DuckDB. Parameters are not known yet.
        for row in () if plan.parameter_count else plan.rows:
            for value in row:
                value([*map(literal_value, found[1]), is_utc(context), time.time()], ())
    except UnsupportedError as error:
        return str(error)
    return ""


def _missed_by_shard(places: Sequence[tuple[int, Key]], rows: Sequence[Row | None]) -> dict[int, list[int]]:
    """Return the positions of the unknown ones among the rows for some (shard, key) pairs, by shard."""
    missed = defaultdict[int, list[int]](list)
    for at, row in enumerate(rows):
        if row is UNKNOWN:
            missed[places[at][0]].append(at)
    return missed


class _KeyLockedError(UnsupportedError):
    """Another transaction has a lock that is needed. The arguments are the shard, the key and the row."""


class _CacheMissError(UnsupportedError):
    """A row has to be read from DuckDB."""


class _Unread(list[Row]):
    """This `RowSource` makes rows appear unread, so that DuckDB reruns the query if the client asks for Arrow."""

    def fetchall(self) -> list[Row]:
        """Remove and return all remaining rows."""
        return self.fetchmany(len(self))

    def fetchmany(self, size: int) -> list[Row]:
        """Remove and return the next `size` rows."""
        rows = self[:size]
        del self[:size]
        return rows


class _Execution:
    """An `_Execution` runs one statement. It raises errors.Error, or UnsupportedError to fall back to DuckDB.

    If `waits` is False, it raises UnsupportedError instead of waiting for a lock or for DuckDB.
    """

    __slots__ = ("_catalog", "_context", "_is_list", "_misses", "_plan", "_reads", "_transactions", "_waits")

    def __init__(self, context: Context, catalog: Catalog, plan: PointPlan, *, waits: bool = True) -> None:
        self._waits = self._reads = waits
        self._context = context
        self._transactions = context.connections.transactions
        self._catalog = catalog
        self._plan = plan
        self._misses = 0
        self._is_list = False

    def select(self, arguments: list[Any]) -> Result:
        """Answer a SELECT by primary key from the write sets, memtables and row caches."""
        plan, transaction = self._plan, self._transactions.current
        arguments.append(time.time())
        key = tuple([value(arguments, ()) for value in plan.rows[0]])
        if plan.key_set is None:
            numbers: Sequence[int] = (plan.table.place(key)[0],)
        else:
            at, values = plan.key_set
            keys = [(*key[:at], value, *key[at + 1 :]) for value in values(arguments)]
            numbers = [plan.table.place(key)[0] for key in keys]
        if transaction is not None:
            if transaction.writers and not transaction.writers.keys().isdisjoint(numbers):
                raise UnsupportedError
            self._transactions.lock_tables(reads=True)
        try:
            if plan.key_set is None:
                row = self._read_one(transaction, numbers[0], key)
                is_match = not plan.filters or self._matches(arguments, row)
                row = plan.with_computed_columns(arguments, row) if is_match and row else None
                rows = [tuple([row[at] for at in plan.output])] if row else []
            else:
                found = self._read_many(transaction, list(zip(numbers, keys, strict=True)))
                if plan.filters:
                    found = [row for row in found or [None] if self._matches(arguments, row)]
                rows = plan.row_set.result(
                    [plan.with_computed_columns(arguments, row) for row in found if row], plan.output
                )
                numbers = sorted(set(numbers))
        except ProgrammingError:
            raise UnsupportedError from None
        if self._context.gateway.catalog is not self._catalog:  # A query takes no lock that blocks DDL.
            raise UnsupportedError
        if plan.row_set.limit or plan.row_set.offset:
            rows = rows[plan.row_set.window(arguments)]
        if plan.returns_instants:
            rows = in_session_zone(self._context, plan.columns, rows)
        execution = self._context.execution
        execution.tier, execution.shards = Tier.SPLIT if numbers[1:] else Tier.ROUTE, tuple(numbers)
        execution.was_known = execution.is_point = True
        if self._waits and not plan.has_plain_output:
            return Result(plan.columns, "SELECT", source=_Unread(rows))
        return Result(plan.columns, "SELECT", rows=rows, kept_rows=len(rows))

    def _read_one(self, transaction: Transaction | None, number: int, key: Key) -> Row | None:
        """Return the row for a primary key, or None, after waiting for any commit that is being applied."""
        if not (gate := self._transactions.shared.gate).quiet:
            self._check_may_block()
            with gate.snapshot(()):  # The session may have seen that commit on another shard.
                pass
        return self._lookup(transaction, number, key)

    def _read_many(
        self, transaction: Transaction | None, places: Sequence[tuple[int, Key]]
    ) -> list[Row | None]:
        """Return the rows for (shard, key) pairs, from one consistent snapshot."""
        if not places or any(None in key for _, key in places):
            raise UnsupportedError
        rows = self._cached_rows(transaction, places)
        if self._context.settings.own.get(FAST_PATH) == "verify":
            for number, key in places:
                self._lookup(transaction, number, key)
        if missed := _missed_by_shard(places, rows):
            self._check_may_block()
            are_few = sum(map(len, missed.values())) <= _MISSES_PER_SHARD * len(missed)
            for number, own in missed.items():
                self._fill_cache(number, [places[at][1] for at in own], loads=are_few)
            rows = self._cached_rows(transaction, places)
        if any(row is UNKNOWN or row is INEXACT for row in rows):
            raise UnsupportedError
        return rows

    def _cached_rows(
        self, transaction: Transaction | None, places: Sequence[tuple[int, Key]]
    ) -> list[Row | None]:
        """Return the rows for (shard, key) pairs from memory, as of one commit. A cache miss gives UNKNOWN."""
        layout, shared = self._plan.table.layout, self._transactions.shared
        own, gate = transaction.write_sets if transaction else {}, shared.gate

        def read_one(number: int, key: Key) -> Row | None:
            row = own[number].get(layout, key) if number in own else UNKNOWN
            return shared.stores[number].memtable.get(layout, key) if row is UNKNOWN else row

        def read() -> list[Row | None]:
            rows = [read_one(*place) for place in places]
            for number, missed in _missed_by_shard(places, rows).items():
                peeked = shared.stores[number].memtable.cache.peek(layout, [places[at][1] for at in missed])
                for at, row in zip(missed, peeked, strict=True):
                    rows[at] = row
            return rows

        commits = gate.commits
        if gate.quiet:
            rows = read()
            if gate.commits == commits:
                return rows
        self._check_may_block()
        with gate.snapshot(()):
            return read()

    def _fill_cache(self, number: int, keys: Sequence[Key], *, loads: bool) -> None:
        """Report the misses of a shard to its row cache. With `loads`, it also reads their rows."""
        cache, layout = self._transactions.shared.stores[number].memtable.cache, self._plan.table.layout
        self._limit_cache(number)
        if loads:
            for key in keys:
                cache.load(layout, key)
        else:
            cache.note_misses(layout, keys)

    def _limit_cache(self, number: int) -> None:
        """Set the size limit of a shard's row cache to its share of `memory_limit`."""
        max_bytes, stores = _CACHE_SHARE * _CACHE_BYTES_MAX, self._transactions.shared.stores
        memory_bytes = min(limit_bytes(self._context.connections) or max_bytes, max_bytes)
        stores[number].memtable.cache.limit_bytes = memory_bytes // _CACHE_SHARE // max(1, len(stores) - 1)

    def write(self, arguments: list[Any], sql: str, parameters: Parameters) -> Result:
        """Lock the rows of a point write and put it in the write sets, committing if no transaction is open."""
        plan, transactions = self._plan, self._transactions
        is_autocommit = transactions.current is None
        with transactions.changing(sql) as transaction:
            try:
                transaction.check_may_write(plan.verb)
                transactions.lock_tables(self._uses)
                writes, rows = self._prepare_writes(transaction, arguments, sql, parameters)
            except UnsupportedError:
                transaction.is_counted &= not is_autocommit
                raise
            self._put(transaction, writes)
            if writes and not transaction.implicit:
                transactions.write_sets.spill_if_large(writes[-1][0])
        return self._result(rows)

    def write_when_locked(self, arguments: list[Any], uses: Uses) -> Task[Result | None]:
        """Run a point write, yielding while another transaction has locked one of its keys, or before it reads a row.

        It returns None if the write must take the general path. Only the waits raise errors.
        """
        own, awaited = self._transactions, None
        while True:
            try:
                return self.try_write(list(arguments), uses)
            except _CacheMissError:
                yield BLOCKING
                self._reads = True
                continue
            except _KeyLockedError as error:
                if awaited == error.args:
                    return None
                number, key, row = awaited = error.args
            except UnsupportedError, Error:
                return None
            rows = rows_of(self._plan.table.table, number)
            parent = rows if row is None else (rows, key)
            if not (
                yield from own.shared.locks.acquire_key(own.open().id, parent, row or key, own.lock_timeout_s)
            ):
                return None

    def try_write(self, arguments: list[Any], uses: Uses) -> Result:
        """Put a point write in the open transaction's write sets, or raise UnsupportedError rather than wait."""
        transaction = self._transactions.current
        if transaction is None or transaction.writers or transaction.read_only:
            raise UnsupportedError
        for earlier in transaction.write_sets.values():
            if earlier.size_bytes >= FLUSH_BYTES // 2:  # The write set is about to be spilled.
                raise UnsupportedError
        if not self._transactions.try_lock_tables(
            uses, lambda: self._context.gateway.catalog is self._catalog
        ):
            raise UnsupportedError
        writes, rows = self._prepare_writes(transaction, arguments, "", None)
        self._put(transaction, writes)
        return self._result(rows)

    def _uses(self) -> Uses:
        """Return the tables that a write to the plan's table must lock against DDL."""
        return reach_of(self._context.gateway, self._plan.table.table.key).uses

    def _check_may_block(self) -> None:
        """Raise UnsupportedError if this execution is not allowed to block."""
        if not self._waits:
            raise UnsupportedError

    def _put(self, transaction: Transaction, writes: list[_Write]) -> None:
        """Add writes to the transaction's write sets, and to the table's change capture if it has one."""
        table = self._plan.table
        for number, key, old, new, changed in writes:
            transaction.write_set(number).put(table.layout, key, new, changed)
            if table.capture is not None:
                table.capture.put(transaction, number, old, new, changed)

    def _result(self, rows: list[Row]) -> Result:
        """Build a write's result, with its command tag and RETURNING rows, and record that it took the fast path."""
        plan = self._plan
        self._context.execution.was_known = self._context.execution.is_point = True
        tag = f"{'INSERT 0' if plan.verb == 'INSERT' else plan.verb} {len(rows)}"
        return Result(plan.columns, tag, rows=rows if plan.output else (), rowcount=len(rows))

    def _prepare_writes(
        self, transaction: Transaction, arguments: list[Any], sql: str, parameters: Parameters
    ) -> tuple[list[_Write], list[Row]]:
        """Lock the statement's rows, and return its writes and the rows for RETURNING."""
        plan, width = self._plan, len(self._plan.table.layout.key)
        if self._context.gateway.catalog.version != self._catalog.version:
            raise UnsupportedError
        arguments += is_utc(self._context), time.time()
        given = [tuple([value(arguments, ()) for value in row]) for row in plan.rows]
        if transaction.writers and not self._transactions.write_sets.continues_run(len(given)):
            raise UnsupportedError
        self._is_list = len(given) > 1
        if self._is_list and width and len({row[:width] for row in given}) < len(given):
            raise UnsupportedError
        for row in given if plan.verb == "INSERT" else ():
            plan.table.check(row)
        writes: list[_Write] = []
        rows: list[Row] = []
        release = self._transactions.mark_locks() if plan.parents else None
        for (number, _), row in zip(self._lock(given, sql, parameters), given, strict=True):
            key = row[:width]
            old = self._lookup(transaction, number, key) if key else None
            if (change := self._change(arguments, old, row)) is not None:
                writes.append((number, key, old, *change))
                whole = plan.with_computed_columns(arguments, change[0] or old or row)
                rows.append(tuple([whole[at] for at in plan.output]))
        if plan.returns_instants:
            rows = in_session_zone(self._context, plan.columns, rows)
        if release is not None:
            finder, changes = (
                Finder(self._context.gateway, self._context.connections),
                [write[2:4] for write in writes],
            )
            if not all(has_parents(finder, *link, changes, may_block=self._waits) for link in plan.parents):
                release()
                raise UnsupportedError
        return writes, rows

    def _change(
        self, arguments: Arguments, old: Row | None, given: Row
    ) -> tuple[Row | None, Collection[int] | None] | None:
        """Compute what a write makes of one row, and return the new row and the positions of its updated columns.

        The row is None for a DELETE. The result is None if nothing changes.
        """
        plan = self._plan
        if old is None and plan.verb == "INSERT" and not plan.resolves_conflicts:
            return given, None
        seen = (old or self._nulls()) + given
        is_match = not plan.filters or self._matches(arguments, seen)
        values = {at: value(arguments, seen) for at, value in plan.assigned.items()}
        if old is None:
            return (given, None) if plan.verb == "INSERT" else None
        if plan.verb == "INSERT" and not plan.resolves_conflicts:
            raise UnsupportedError
        if not is_match or not values:
            return (None, None) if is_match and plan.verb == "DELETE" else None
        new = tuple(map(values.get, range(len(old)), old, strict=True))
        plan.table.check(new)
        return new, values

    def _matches(self, arguments: Arguments, row: Row | None) -> bool:
        """Return whether a row passes the statement's WHERE conditions other than the primary key.

        All filters run, even without a row, to raise a constant's error like DuckDB.
        """
        results = [condition(arguments, row or self._nulls()) for condition in self._plan.filters]
        return all(results)

    def _nulls(self) -> Row:
        """Return a row of the table in which every column is NULL."""
        return (None,) * len(self._plan.table.columns)

    def _lock(self, rows: Sequence[Row], sql: str, parameters: Parameters) -> list[PinnedKey]:
        """Lock the given rows or primary keys, and return the shard and lock key of each."""
        context, table = self._context, self._plan.table
        if table.shard_key:
            places = [*map(table.place, rows)]
        elif len(rows) <= MAX_ROWS:
            places = [context.gateway.round_robin.next(table.table, len(rows))] * len(rows)
        else:
            raise UnsupportedError
        keys = tuple(sorted(set(places), key=lock_order) if self._is_list else places)
        shards = context.execution.shards = tuple(dict(keys))
        locked = keys if len(keys) <= MAX_KEYS else None
        named = None
        if table.locks_rows and len(rows) <= MAX_KEYS:
            found = [(*place, table.name_of(row)) for place, row in zip(places, rows, strict=True)]
            named = tuple(sorted(found, key=row_order) if self._is_list else found)
        if self._plan.checks_keys:
            target = WriteTarget(table.table, shards, locked, rows=named)
            shape, literals = write_shape(context.gateway, sql) or (None, ())
            if (
                shape is None
                or shape.keys is None
                or not shape.keys.admit(context, target, parameters, literals)
            ):
                raise UnsupportedError
        elif self._waits:
            self._transactions.lock([LockedRows(table.table, shards, locked, rows=named)])
        else:
            self._try_lock(named or [(*key, None) for key in keys])
        for number in shards:
            if (memtable := self._transactions.shared.stores[number].memtable).is_full:
                self._check_may_block()
                memtable.flush(FlushReason.FULL)
        return places

    def _try_lock(self, places: Sequence[tuple[int, Key, RowName | None]]) -> None:
        """Lock rows by key, or raise `_KeyLockedError` rather than wait. No snapshot is refreshed."""
        shared, transaction = self._transactions.shared, self._transactions.open()
        for place in places:
            if not shared.lock(transaction, self._plan.table.table, *place, wait="skip"):
                raise _KeyLockedError(*place)
        if self._context.gateway.catalog is not self._catalog:
            raise UnsupportedError

    def _lookup(self, transaction: Transaction | None, number: int, key: Key) -> Row | None:
        """Return the row for a primary key as the transaction sees it, or None if there is none."""
        if None in key:
            raise UnsupportedError
        layout, stores = self._plan.table.layout, self._transactions.shared.stores
        own = transaction and transaction.write_sets.get(number)
        if own and (row := own.get(layout, key)) is not UNKNOWN:
            if row is INEXACT:
                raise UnsupportedError
            return row
        memtable, writer = stores[number].memtable, transaction and transaction.writers.get(number)
        cache = self._transactions.write_sets.cache_of(writer) if writer else memtable.cache
        row = (cache if writer else memtable).get(layout, key)
        if row is UNKNOWN:
            (row,) = cache.peek(layout, [key])
        if row is UNKNOWN:
            if not self._reads:
                raise _CacheMissError
            self._misses += 1
            if self._misses > _MISSES_PER_SHARD * len(self._context.execution.shards or (number,)):
                raise UnsupportedError
            self._limit_cache(number)
            row = cache.load(layout, key)
        elif self._context.settings.own.get(FAST_PATH) == "verify":
            self._check_may_block()
            cache.verify(layout, key)
        if row is INEXACT:
            raise UnsupportedError
        return row
