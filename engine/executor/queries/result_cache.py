"""Answers queries from the result cache, and fills it with their results.

An entry records the write count that each of its shards had *before* the query began. While these counts, the schema
and the settings are unchanged, nothing has committed since, and the query would read the same rows. Writers therefore
need not know about the cache. For distributed tables, each group counts as one shard.

A cached result is one that running the query now could return, in the same format. Privileges and read consistency are
checked earlier (`dispatch/pipeline.py`), and `cacheable.py` decides which queries can be cached.
"""

from __future__ import annotations

import struct
from collections.abc import Callable, Hashable, Mapping
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from functools import partial
from uuid import UUID

from ...adapter import duck
from ...catalog.objects import REFERENCE_SHARD
from ...errors import Error, QueryCanceledError
from ...gateway.catalog_cache import ShapePart
from ...gateway.gateway import Gateway
from ...gateway.results.cache import Entry, Key, ResultCache
from ...gateway.results.cached_result import CachedResult, ResultCopy
from ...gateway.results.query_start import AlwaysArrow, WantsArrow
from ...gateway.results.result import Result
from ...gateway.results.row_source import BATCH_ROWS
from ...lazy import dataclass
from ...parser.consistency import Consistency
from ...parser.statement import Statement
from ...parser.text_cache import MAX_CACHED_LENGTH
from ...transactions.transaction import State
from ...types import Parameters, fold
from ..context import Context
from ..used_tables import lock_queried
from .cacheable import Reads, reads_of
from .routed_queries import cached_shard

_QUERY_VERBS = frozenset({"SELECT", "WITH", "FROM", "TABLE", "VALUES", "PIVOT", "UNPIVOT", ""})
"""A query in parentheses has no verb."""
_PLAIN = (type(None), bool, int, str, bytes, Decimal, UUID, date, datetime, time, timedelta)
"""The `repr` of these parameter types identifies a value completely. That of a subclass may not."""


@dataclass(frozen=True, slots=True)
class _CacheableQuery:
    """This describes a cacheable query.

    `query` is its text as in a `Key`. `definitions` and `settings` are the versions of the schema and of the settings.
    """

    query: str
    reads: Reads
    definitions: Hashable
    settings: int


_READS = ShapePart[tuple[bool, Reads]]()
"""This has what a query depends on, and whether the database had foreign functions when that was found."""


def run_cached(
    context: Context,
    cache: ResultCache,
    statement: Statement,
    parameters: Parameters,
    run: Callable[[], Result],
    group_versions: Callable[[], Hashable | None],
) -> Result:
    """Return a query's result from the result cache, or else call `run` and cache its rows as they are read.

    Other statements and uncacheable queries just run. Raises errors.Error.
    """
    if statement.verb not in _QUERY_VERBS:
        return run()
    query = _cacheable_query(context, statement.written, parameters)
    if isinstance(query, str) or (groups := group_versions() if query.reads.is_distributed else ()) is None:
        cache.count("bypass")
        return run()
    gateway, wants = context.gateway, context.call.wants_arrow
    key = Key(query.query, _format_key(wants))
    cached = cache.get(key, query.definitions)
    if (
        cached is not None
        and cached.answer is not None
        and cached.groups == groups
        and _is_valid(gateway, cached)
        and cached.answer.matches_format(wants)
    ):
        lock_queried(context, statement.written)
        cache.count("hit")
        context.execution.was_known = True
        return cached.answer.result()
    cache.count("miss")
    table_shards = {shard for table in query.reads.tables if not groups for shard in table.shard_numbers}
    before = {shard: gateway.versions.changes(shard) for shard in table_shards}
    # After an earlier attempt has queued, its arrival would admit older rows.
    context.execution.arrival = None
    context.execution.plan = None  # An earlier query of the same statement may have left its plan here.
    result = run()
    needed = _needed(context, statement.written, parameters, table_shards) if table_shards else table_shards
    shards = tuple((shard, changes) for shard in needed if (changes := before[shard]) is not None)
    if len(shards) < len(needed) or gateway.settings.changes.count != query.settings:
        return result
    if _schema_version(gateway) != query.definitions or not result.streaming:
        return result
    put = partial(cache.put, key, query.definitions)
    was_taken = cached is not None and cached.is_taken
    copy = ResultCopy(
        result,
        wants,
        cache.max_entry_bytes,
        keep=lambda answer: put(Entry(answer, shards, is_taken=was_taken, groups=groups)),
        taken=lambda: put(Entry(None, is_taken=True)) if cached is None or not cached.is_large else None,
    )
    if not copy.is_whole:
        return result
    result.copy_to(copy)
    if not was_taken:
        return result
    # This reader would bypass the copy, so read the rows ahead for it.
    if (answer := _read_ahead(result, copy)) is not None:
        return answer.result()
    put(Entry(None, is_large=True))
    return run()


def explain_cache_use(context: Context, cache: ResultCache, sql: str, parameters: Parameters) -> str:
    """Describe for EXPLAIN what the cache would do with a query now. Raises errors.Error."""
    query = _cacheable_query(context, sql, parameters)
    if isinstance(query, str):
        return f"bypass ({query})"
    if query.reads.is_distributed:
        return "depends on the groups"
    entries = [
        entry for entry in cache.peek_all_formats(query.query, query.definitions) if entry.answer is not None
    ]
    if any(_is_valid(context.gateway, entry) for entry in entries):
        return "hit"
    return "miss (a shard has changed)" if entries else "miss"


def _cacheable_query(context: Context, sql: str, parameters: Parameters) -> _CacheableQuery | str:
    """Return a query's result cache key and dependencies, or the reason why it is uncacheable. Raises errors.Error."""
    gateway = context.gateway
    if why_not := _bypass_reason(context):
        return why_not
    definitions, changes = _schema_version(gateway), gateway.settings.changes.count
    if definitions is None or changes is None:
        return "a schema or settings change is in progress"
    values = _text_of(dict(parameters) if isinstance(parameters, Mapping) else parameters)
    if not isinstance(parameters, Mapping | list | tuple | None):
        values = None
    if values is None:
        return "a parameter has a type that cannot be compared"
    sql = sql.strip(" \t\r\n").removesuffix(";")
    if len(sql) + len(values) > MAX_CACHED_LENGTH:
        return "it is too long"
    reads = _reads(context, sql, definitions)
    if reads.why_not:
        return reads.why_not
    if reads.is_distributed and context.nodes.reads.consistency is not Consistency.STRONG:
        return "replicas of the groups may answer it"
    if (sessions := context.nodes.groups) is not None and (sessions.begun or sessions.reads_to_write):
        return "the transaction is open in replication groups"
    given = parameters if isinstance(parameters, Mapping) else range(1, len(parameters or ()) + 1)
    if not reads.parameters <= {fold(str(name)) for name in given}:
        return "a parameter has no value and may refer to a variable"
    if not context.temporaries.names.isdisjoint(reads.names):
        return "it may read a temporary table"
    return _CacheableQuery(
        f"{context.connections.settings_digest(changes)}\0{values}\0{sql}", reads, definitions, changes
    )


def _bypass_reason(context: Context) -> str:
    """Return why the session's current state requires bypassing the cache, or "" if it does not."""
    transaction = context.connections.transactions.current
    if context.settings.own.get("result_cache") == "off":
        return "result_cache is off"
    if context.temporaries.has_macros:
        return "the session has temporary views, macros or functions"
    if not context.plans_are_shared or "enable_profiling" in context.settings.emulated:
        return "the session overrides query execution settings or has profiling enabled"
    if transaction is not None:
        if transaction.implicit or transaction.has_written or transaction.defines:
            return "the transaction has uncommitted writes"
        if transaction.state is not State.ACTIVE or transaction.failure is not None:
            return "the transaction has ended"
        if not transaction.isolation.has_statement_snapshots:
            return f"the transaction is {transaction.isolation.upper()}"
    return "the session holds a snapshot" if context.connections.snapshots.is_open else ""


def _schema_version(gateway: Gateway) -> Hashable | None:
    """Return a version of the schema and all else that the write lock guards, or None while that is changing."""
    turns, catalog = gateway.write_lock.turns.count, gateway.catalog
    if turns is None or catalog.uncommitted is not None:
        return None
    return turns, catalog.version, gateway.names_epoch


def _reads(context: Context, sql: str, definitions: Hashable) -> Reads:
    """Return the tables and parameters that a query's result depends on, or why it is uncacheable. This is cached."""
    gateway = context.gateway
    catalog, has_foreign = gateway.catalog, gateway.has_foreign_functions
    if (found := _READS.find(gateway, sql)) is not None and found[0][0] == has_foreign:
        return found[0][1]
    with gateway.internal_connection() as connection:
        reads = reads_of(connection, catalog, sql, has_foreign=has_foreign)
    if _schema_version(gateway) == definitions:
        _READS.keep(gateway, sql, (has_foreign, reads), catalog.version)
    return reads


def _text_of(value: object) -> str | None:
    """Return a string that uniquely identifies a value and its type, or None if there is none."""
    if type(value) is float:
        return f"float({struct.pack('d', value).hex()})"  # NaN has a sign, too.
    if type(value) in _PLAIN:
        try:
            return f"{value!r}{value.utcoffset() if isinstance(value, (datetime, time)) else ''}"
        except ValueError:  # Python refuses to format an integer with thousands of digits.
            return None
    parts: list[object]
    if type(value) is duck.Value:
        parts = [str(value.type), value.object]
    elif type(value) is dict:
        parts = list(value.items())
    elif type(value) is list or type(value) is tuple:
        parts = list(value)
    else:
        return None
    texts = [text for text in map(_text_of, parts) if text is not None]
    return f"{type(value).__name__}({','.join(texts)})" if len(texts) == len(parts) else None


def _format_key(wants: WantsArrow | None) -> Hashable:
    """Return the part of a result cache key that says how the client chooses between Arrow and Python rows."""
    if isinstance(wants, AlwaysArrow):
        return type(wants).__name__, tuple(wants.types), wants.is_exact
    return getattr(wants, "__code__", type(wants).__name__)


def _needed(context: Context, sql: str, parameters: Parameters, table_shards: set[int]) -> set[int]:
    """Return the shards among `table_shards` on which a write would invalidate the result of the query just started."""
    execution = context.execution
    if execution.plan is not None:
        # A shard that statistics have pruned may later receive matching rows.
        read = {*execution.shards, *(number for number, _ in execution.plan.left_out)}
    elif (shard := cached_shard(context, sql, parameters)) is not None:
        read = {shard}
    else:
        return table_shards
    return table_shards & {*read, REFERENCE_SHARD}


def _is_valid(gateway: Gateway, entry: Entry) -> bool:
    """Return whether none of a cached result's shards has been written since, or has failed.

    The reader of a failed shard must get its error.
    """
    stores = gateway.transactions.stores
    return gateway.versions.unchanged(entry.shards) and all(
        number in stores and stores[number].failure is None for number, _ in entry.shards
    )


def _read_ahead(result: Result, copy: ResultCopy) -> CachedResult | None:
    """Drain and close a result so that its rows are cached, and return the cached copy, or None if incomplete.

    Raises QueryCanceledError.
    """
    try:
        while copy.is_whole and result.fetchmany(BATCH_ROWS):
            pass
    except QueryCanceledError:
        raise
    except Error:
        pass  # The query runs again, and its reader gets the error at the right row.
    finally:
        result.close()
    return copy.answer
