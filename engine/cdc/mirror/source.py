"""What a subscription asks of its source: published tables, replication slots, copies and the stream of changes.

Promises: it changes nothing there but slots. All functions raise errors.Error.
"""

from __future__ import annotations

import json
import time
import uuid
from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from typing import Any

from ...catalog.subscriptions import SourceColumn, SourceTable
from ...errors import NotSupportedError, OperationalError, ProgrammingError
from ...lazy import dataclass
from ...types import quote_identifier, quote_string
from .connection import Connection, SourceError
from .pgoutput import lsn_text, parse_lsn

_OLDEST_VERSION, _WITH_SCHEMAS, _WITH_GENERATED_COLUMNS = 130000, 150000, 180000
_COALESCE_S = 0.01
"""Waking for each transaction of a busy source would cost more than decoding it."""
_RELEASE_S = 5.0
"""How long the source may take to notice that the connection which used a slot is closed."""

# Through JSON, since the view has no column lists and row filters before version 15.
_TABLES = """
    SELECT c.oid, n.nspname, c.relname, c.relnatts, c.relkind = 'p', to_jsonb(p),
        concat_ws('/', pub.oid, {schemas}, (SELECT string_agg(oid::text, ',' ORDER BY oid) FROM pg_publication_rel
            WHERE prpubid = pub.oid AND prrelid = ANY(ancestors || c.oid))),
        (SELECT to_jsonb((indkey::int2[])[0:indnkeyatts - 1]) FROM pg_index
            WHERE indrelid = c.oid AND indimmediate AND (indisreplident OR indisprimary)
            ORDER BY indisreplident DESC LIMIT 1),
        CASE WHEN c.relkind <> 'p' THEN c.relfilenode::text ELSE
            (SELECT md5(string_agg(relfilenode::text, ',' ORDER BY oid))
            FROM pg_partition_tree(c.oid) JOIN pg_class ON oid = relid) END,
        to_jsonb(ancestors::int8[])
    FROM pg_publication_tables p JOIN pg_namespace n ON n.nspname = p.schemaname
        JOIN pg_class c ON c.relnamespace = n.oid AND c.relname = p.tablename
        JOIN pg_publication pub ON pub.pubname = p.pubname,
        LATERAL (SELECT ARRAY(
            SELECT relid::oid FROM pg_partition_ancestors(c.oid) WHERE c.relispartition AND relid <> c.oid
        )) AS a(ancestors)
    WHERE p.pubname IN ({publications}) ORDER BY c.oid, p.pubname
"""
_SCHEMAS = "(SELECT oid FROM pg_publication_namespace WHERE pnpubid = pub.oid AND pnnspid = n.oid)"
_COLUMNS = """
    WITH RECURSIVE columns AS (
        SELECT * FROM pg_attribute WHERE attrelid IN ({tables}) AND attnum > 0 AND NOT attisdropped
    ), chain(start, type, modifier, dimensions, depth) AS (
        SELECT DISTINCT atttypid, atttypid, -1, 0, 0 FROM columns
        UNION ALL
        SELECT start, CASE typtype WHEN 'd' THEN typbasetype ELSE typelem END, greatest(modifier, typtypmod),
            dimensions + (typtype <> 'd')::int, depth + 1
        FROM chain JOIN pg_type t ON t.oid = type
        WHERE typtype = 'd' OR (typinput = 'array_in'::regproc AND typdelim = ',')
    ), types AS (
        SELECT DISTINCT ON (start) start, modifier, dimensions,
            CASE WHEN typnamespace = 'pg_catalog'::regnamespace THEN typname ELSE 'text' END AS base,
            (SELECT jsonb_agg(oid || ' ' || enumlabel ORDER BY oid) FROM pg_enum WHERE enumtypid = t.oid) AS labels
        FROM chain JOIN pg_type t ON t.oid = type ORDER BY start, depth DESC
    )
    SELECT attrelid, attnum, attname, base, greatest(atttypmod, modifier),
        greatest(dimensions, attndims * sign(dimensions)), attgenerated <> '', labels
    FROM columns JOIN types ON start = atttypid ORDER BY attrelid, attnum
"""
_SLOT = """
    SELECT (extract(epoch FROM now()) * 1e6)::int8, lsn, confirmed_flush_lsn, (lsn - restart_lsn)::int8,
        wal_status = 'lost', plugin = 'pgoutput' AND database = current_database()
    FROM (SELECT CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_flush_lsn() END)
        AS wal(lsn)
        LEFT JOIN pg_replication_slots ON slot_name = {slot}
"""


@dataclass(frozen=True, slots=True)
class SlotState:
    """The source's clock and the end of its WAL, and a slot at that moment.

    confirmed_lsn: None if there is no such slot for `pgoutput` in this database. is_lost: its WAL has been removed.
    """

    time_us: int
    wal_lsn: int
    confirmed_lsn: int | None
    retained_bytes: int | None
    is_lost: bool


def check_can_publish(connection: Connection) -> None:
    """Refuse a server that cannot be a source."""
    if connection.server_version < _OLDEST_VERSION:
        raise NotSupportedError("the publisher must run PostgreSQL 13 or later")
    if connection.query("SHOW wal_level") != [["logical"]]:
        raise OperationalError(
            "the publisher does not have wal_level = logical",
            sqlstate="55000",
            hint="Run ALTER SYSTEM SET wal_level = logical there, and restart it.",
        )


@contextmanager
def catalog_snapshot(connection: Connection) -> Iterator[None]:
    """The block sees the catalog of one moment. After an error, the connection is of no more use."""
    # Reading it takes locks, and may queue behind DDL that waits for our own copy. The source cannot see that cycle.
    connection.query("BEGIN READ ONLY ISOLATION LEVEL REPEATABLE READ; SET LOCAL lock_timeout = '10s'")
    yield
    connection.query("COMMIT")


def published_tables(connection: Connection, publications: Sequence[str]) -> dict[int, SourceTable]:
    """By OID, the tables under whose names these publications send changes."""
    names = ", ".join(map(quote_string, publications))
    found = {
        name for (name,) in connection.query(f"SELECT pubname FROM pg_publication WHERE pubname IN ({names})")
    }
    if missing := [name for name in publications if name not in found]:
        raise ProgrammingError(
            f'publication "{missing[0]}" does not exist on the publisher',
            sqlstate="42704",
            hint=f"Run CREATE PUBLICATION {missing[0]} FOR TABLE … in the published database.",
        )
    entries: dict[int, list[list[Any]]] = defaultdict(list)
    schemas = _SCHEMAS if connection.server_version >= _WITH_SCHEMAS else "NULL"
    for oid, *entry in connection.query(_TABLES.format(publications=names, schemas=schemas)):
        entries[int(oid)].append(entry)
    columns = _columns(connection, entries) if entries else {}
    return {
        oid: _table(oid, some, columns[oid])
        for oid, some in entries.items()
        if entries.keys().isdisjoint(json.loads(some[0][-1]))  # Else it is published as its root.
    }


def _columns(connection: Connection, oids: Collection[int]) -> dict[int, list[SourceColumn]]:
    found: dict[int, list[SourceColumn]] = defaultdict(list)
    rows = connection.query(_COLUMNS.format(tables=", ".join(map(str, oids))))
    for oid, number, name, base, modifier, dimensions, is_generated, labels in rows:
        if is_generated == "t" and connection.server_version < _WITH_GENERATED_COLUMNS:
            continue
        column = SourceColumn(
            int(number), name, base, int(modifier), dimensions == "1", tuple(json.loads(labels or "[]"))
        )
        found[int(oid)].append(
            replace(column, base="text", is_array=False) if int(dimensions) > 1 else column
        )
    return found


def _table(oid: int, entries: list[list[Any]], columns: list[SourceColumn]) -> SourceTable:
    """entries: its rows of `_TABLES`, one for each publication."""
    schema, name, last_number, is_partitioned, _, _, key_numbers, storage, _ = entries[0]
    published = [json.loads(entry[4]) for entry in entries]
    lists = {frozenset(one.get("attnames") or (column.name for column in columns)) for one in published}
    listed = {tuple(column for column in columns if column.name in names) for names in lists}
    if len(listed) > 1:
        raise NotSupportedError(f'the publications have different column lists for table "{name}"')
    (kept,) = listed
    by_number = {column.number: column.name for column in kept}
    key = [by_number.get(number, "") for number in json.loads(key_numbers or "[]")]
    filters = [one.get("rowfilter") for one in published]
    return SourceTable(
        oid,
        schema,
        name,
        kept,
        tuple(key) if all(key) else (),
        " OR ".join(f"({one})" for one in filters) if all(filters) else "",
        int(last_number),
        storage or "",
        is_partitioned == "t",
        " ".join(entry[5] for entry in entries),
    )


def estimated_rows(connection: Connection, tables: Sequence[SourceTable]) -> int:
    """By the source's statistics, and without regard to row filters."""
    oids = ", ".join(f"({table.oid}::oid)" for table in tables)
    ((count,),) = connection.query(
        "SELECT coalesce(sum(greatest(reltuples, pg_stat_get_live_tuples(c.oid))), 0)::int8"
        f" FROM (VALUES {oids}) AS roots(root) LEFT JOIN LATERAL pg_partition_tree(root) ON true"
        " JOIN pg_class c ON c.oid = coalesce(relid, root) WHERE relkind = 'r'"
    )
    return int(count)


def values_of_old_rows(connection: Connection, table: SourceTable, column: SourceColumn) -> set[str | None]:
    """What a column has in rows from before it was added, unless they were rewritten: one value for each partition."""
    rows = connection.query(
        "SELECT array_to_string(attmissingval, '') FROM pg_attribute JOIN pg_class c ON c.oid = attrelid"
        f" WHERE attrelid = ANY(ARRAY(SELECT relid::oid FROM pg_partition_tree({table.oid})) || {table.oid}::oid)"
        f" AND relkind = 'r' AND attname = {quote_string(column.name)}"
    )
    return {value for (value,) in rows}


# Slots


def slot_state(connection: Connection, slot: str) -> SlotState:
    """How it is now."""
    ((time_us, lsn, confirmed, retained, is_lost, is_ours),) = connection.query(
        _SLOT.format(slot=quote_string(slot))
    )
    return SlotState(
        int(time_us),
        parse_lsn(lsn),
        parse_lsn(confirmed or "0/0") if is_ours == "t" else None,
        None if retained is None else max(0, int(retained)),
        is_lost == "t",
    )


def create_slot(connection: Connection, slot: str) -> None:
    """It waits for the transactions that are open on the source."""
    connection.query(f"SELECT pg_create_logical_replication_slot({quote_string(slot)}, 'pgoutput')")


def drop_slot(connection: Connection, slot: str) -> bool:
    """Whether it was there."""
    deadline = time.monotonic() + _RELEASE_S
    while slot_state(connection, slot).confirmed_lsn is not None:
        try:
            connection.query(f"SELECT pg_drop_replication_slot({quote_string(slot)})")
        except SourceError as error:
            if error.sqlstate != "55006" or time.monotonic() > deadline:
                raise
            connection.query("SELECT pg_sleep(0.05)")
        else:
            return True
    return False


# On a replication connection


def begin_snapshot(connection: Connection) -> int:
    """Begin a transaction that sees exactly the commits before an LSN; that LSN."""
    slot = f"duckraft_copy_{uuid.uuid4().hex}"
    connection.query("BEGIN READ ONLY ISOLATION LEVEL REPEATABLE READ")
    ((_, lsn, *_),) = connection.query(
        f"CREATE_REPLICATION_SLOT {slot} TEMPORARY LOGICAL pgoutput USE_SNAPSHOT"
    )
    connection.query(f"DROP_REPLICATION_SLOT {slot}")
    return parse_lsn(lsn)


def lock(connection: Connection, tables: Sequence[SourceTable]) -> None:
    """Keep tables from being truncated or rewritten, which would make them look empty to an older snapshot."""
    connection.query("; ".join(f"SELECT FROM {_relation(table)} LIMIT 0" for table in tables))


def copy_rows(connection: Connection, table: SourceTable) -> Iterator[list[bytes]]:
    """Its published rows, each a line of COPY's text format."""
    columns = ", ".join(quote_identifier(column.name) for column in table.columns)
    condition = f" WHERE {table.row_filter}" if table.row_filter else ""
    return connection.copy_out(f"COPY (SELECT {columns} FROM {_relation(table)}{condition}) TO STDOUT")


def stream(connection: Connection, slot: str, publications: Sequence[str], lsn: int) -> Iterator[list[bytes]]:
    """The messages of the transactions that commit from an LSN on."""
    names = quote_string(",".join(map(quote_identifier, publications)))
    for messages in connection.copy_out(
        f"START_REPLICATION SLOT {quote_identifier(slot)} LOGICAL {lsn_text(lsn)}"
        f" (proto_version '1', publication_names {names})"
    ):
        yield messages
        if not messages:
            time.sleep(_COALESCE_S)
    raise SourceError("the publisher has ended the replication stream", sqlstate="08006")


def _relation(table: SourceTable) -> str:
    only = "" if table.is_partitioned else "ONLY "
    return f"{only}{quote_identifier(table.schema)}.{quote_identifier(table.name)}"
