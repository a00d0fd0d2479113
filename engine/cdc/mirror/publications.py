"""The mirror asks a publisher for its published tables and their definitions. All functions raise errors.Error.

It reads the catalog tables themselves. `pg_publication_tables` and `pg_partition_tree` lock each table, so they would
wait for a long migration and fail after a concurrent DROP.
"""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from typing import Any

from ...catalog.subscriptions import SourceColumn, SourceTable, Subscription
from ...errors import NotSupportedError, ProgrammingError
from ...types import quote_string
from .connection import Connection, SourceError

_WITH_SCHEMAS = 150000
_UNKNOWN_FILTER = "?"
"""This placeholder is invalid SQL, so no copy can succeed with it."""

# Rows go through JSON, since earlier versions lack some of their columns.
_TABLES = """
    WITH RECURSIVE lineage(oid, ancestor) AS (
        SELECT oid, oid FROM pg_class WHERE relkind IN ('r', 'p') AND relpersistence = 'p' AND oid >= 16384
        UNION ALL
        SELECT l.oid, inhparent FROM lineage l JOIN pg_inherits ON inhrelid = ancestor
            JOIN pg_class c ON c.oid = inhrelid AND relispartition
    ), members AS (
        SELECT l.oid, p.oid AS publication, string_agg(r.oid::text, ',' ORDER BY r.oid) AS entries,
            min(s.oid::int8) FILTER (WHERE ancestor = l.oid) AS schema_entry,
            bool_or(puballtables OR s.oid IS NOT NULL) AS is_unfiltered, array_agg(ancestor::int8) AS ancestors
        FROM lineage l JOIN pg_class a ON a.oid = ancestor JOIN pg_publication p ON pubname IN ({publications})
            LEFT JOIN pg_publication_rel r ON prpubid = p.oid AND prrelid = ancestor
            LEFT JOIN {schemas} s ON pnpubid = p.oid AND pnnspid = a.relnamespace
        GROUP BY 1, 2 HAVING bool_or(puballtables OR r.oid IS NOT NULL OR s.oid IS NOT NULL)
    )
    SELECT c.oid, jsonb_build_object(
        'schema', nspname, 'name', relname, 'last_number', relnatts, 'storage', relfilenode::text,
        'ancestors', ancestors, 'publication', to_jsonb(p), 'options_version', p.xmin::text,
        'membership', concat_ws('/', p.oid, schema_entry, entries),
        'entry', CASE WHEN NOT is_unfiltered THEN to_jsonb(r) END,
        'key', (SELECT (indkey::int2[])[0:indnkeyatts - 1] FROM pg_index
            WHERE indrelid = c.oid AND indimmediate AND (indisreplident OR indisprimary)
            ORDER BY indisreplident DESC LIMIT 1),
        'partitions', CASE WHEN relkind = 'p' THEN ARRAY(
            SELECT concat_ws(':', leaf.oid, leaf.relfilenode, i.xmin)
            FROM lineage l JOIN pg_class leaf USING (oid) JOIN pg_inherits i ON inhrelid = leaf.oid
            WHERE ancestor = c.oid AND leaf.relkind = 'r' ORDER BY leaf.oid) END)
    FROM members m JOIN pg_class c USING (oid) JOIN pg_namespace n ON n.oid = relnamespace
        JOIN pg_publication p ON p.oid = publication
        LEFT JOIN pg_publication_rel r ON prpubid = p.oid AND prrelid = c.oid
    WHERE relkind = 'r' OR pubviaroot ORDER BY c.oid, pubname
"""
_NO_SCHEMAS = "(SELECT 0::oid AS oid, 0::oid AS pnpubid, 0::oid AS pnnspid)"
_COLUMNS = """
    WITH RECURSIVE columns AS (
        SELECT *, xmin AS version FROM pg_attribute
        WHERE attrelid IN ({tables}) AND attnum > 0 AND NOT attisdropped AND attgenerated <> 'v'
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
        greatest(dimensions, attndims * sign(dimensions)), attgenerated <> '', labels, version
    FROM columns JOIN types ON start = atttypid ORDER BY attrelid, attnum
"""


@contextmanager
def catalog_snapshot(connection: Connection) -> Iterator[None]:
    """Run the block on one snapshot of the publisher's catalog. After an error, the connection is unusable."""
    connection.query("BEGIN READ ONLY ISOLATION LEVEL REPEATABLE READ; SET LOCAL lock_timeout = '10s'")
    yield
    connection.query("COMMIT")


def published_tables(
    connection: Connection, subscription: Subscription, *, is_for_copy: bool = False
) -> dict[int, SourceTable]:
    """Read the definitions of a subscription's published tables from PostgreSQL, and return them by OID.

    A partition counts as its topmost published ancestor. Raises ProgrammingError (42704) for a missing publication.
    """
    names = ", ".join(map(quote_string, subscription.publications))
    found = {
        name for (name,) in connection.query(f"SELECT pubname FROM pg_publication WHERE pubname IN ({names})")
    }
    if missing := [name for name in subscription.publications if name not in found]:
        raise ProgrammingError(
            f'publication "{missing[0]}" does not exist on the publisher',
            sqlstate="42704",
            hint=f"Run CREATE PUBLICATION {missing[0]} FOR TABLE … in the published database.",
        )
    entries: dict[int, list[dict[str, Any]]] = defaultdict(list)
    schemas = "pg_publication_namespace" if connection.server_version >= _WITH_SCHEMAS else _NO_SCHEMAS
    for oid, entry in connection.query(_TABLES.format(publications=names, schemas=schemas)):
        entries[int(oid)].append(json.loads(entry))
    # A partition is published as its topmost published ancestor.
    roots = {oid: some for oid, some in entries.items() if len(entries.keys() & some[0]["ancestors"]) == 1}
    columns, known = (
        _columns(connection, roots),
        {table.source.oid: table.source for table in subscription.tables},
    )
    return {
        oid: _with_row_filter(
            connection, _table(oid, some, columns[oid]), some, known.get(oid), is_for_copy=is_for_copy
        )
        for oid, some in roots.items()
    }


_Attribute = tuple[SourceColumn, bool, str]
"""This holds a column, whether it is generated, and the transaction that last changed it."""


def _columns(connection: Connection, oids: Collection[int]) -> dict[int, list[_Attribute]]:
    """Read the columns of these tables from the publisher's catalog, and return them by table OID."""
    found: dict[int, list[_Attribute]] = defaultdict(list)
    rows = connection.query(_COLUMNS.format(tables=", ".join(map(str, oids)))) if oids else []
    for oid, number, name, base, modifier, dimensions, generated, labels, version in rows:
        column = SourceColumn(
            int(number), name, base, int(modifier), dimensions == "1", tuple(json.loads(labels or "[]"))
        )
        column = replace(column, base="text", is_array=False) if int(dimensions) > 1 else column
        found[int(oid)].append((column, generated == "t", version))
    return found


def _table(oid: int, entries: list[dict[str, Any]], attributes: list[_Attribute]) -> SourceTable:
    """Build a published table's definition from its columns and its catalog entry in each publication."""
    first, listed = entries[0], {_published_columns(entry, attributes) for entry in entries}
    if len(listed) > 1:
        raise NotSupportedError(f'the publications have different column lists for table "{first["name"]}"')
    (columns,) = listed
    by_number = {column.number: column.name for column in columns}
    key = [by_number.get(number, "") for number in first["key"] or ()]
    return SourceTable(
        oid,
        first["schema"],
        first["name"],
        columns,
        tuple(key) if all(key) else (),
        last_number=first["last_number"],
        storage=first["storage"],
        is_partitioned=first["partitions"] is not None,
        membership=" ".join(entry["membership"] for entry in entries),
        partitions=tuple(first["partitions"] or ()),
        columns_version=str(sum(int(version) for _, _, version in attributes)),
        options_version=" ".join(entry["options_version"] for entry in entries),
        omits_deletes=not all(
            any(entry["publication"][name] for entry in entries) for name in ("pubdelete", "pubtruncate")
        ),
    )


def _published_columns(entry: dict[str, Any], attributes: list[_Attribute]) -> tuple[SourceColumn, ...]:
    """Return the columns that one publication sends: its column list, or all but unpublished generated ones."""
    if numbers := (entry["entry"] or {}).get("prattrs"):
        return tuple(column for column, _, _ in attributes if column.number in numbers)
    has_generated = entry["publication"].get("pubgencols") == "s"
    return tuple(column for column, is_generated, _ in attributes if has_generated or not is_generated)


def _with_row_filter(
    connection: Connection,
    table: SourceTable,
    entries: list[dict[str, Any]],
    known: SourceTable | None,
    *,
    is_for_copy: bool,
) -> SourceTable:
    """Return a published table's definition with its publications' WHERE filters, read from PostgreSQL.

    Deparsing locks the table, so the known text is reused if it is unchanged or the table is busy.
    """
    if not all((entry["entry"] or {}).get("prqual") for entry in entries):
        return table
    text = known.row_filter if known is not None and known.membership == table.membership else _UNKNOWN_FILTER
    if (
        is_for_copy
        or known is None
        or text == _UNKNOWN_FILTER
        or known.columns_version != table.columns_version
    ):
        query = "SELECT pg_get_expr(prqual, prrelid) FROM pg_publication_rel WHERE oid = {}"
        connection.query("SAVEPOINT printing; SET LOCAL lock_timeout = '100ms'")
        try:
            text = " OR ".join(
                f"({connection.query(query.format(entry['entry']['oid']))[0][0]})" for entry in entries
            )
        except SourceError as error:
            if error.sqlstate != "55P03":
                raise
        connection.query("ROLLBACK TO printing; RELEASE printing")
    return replace(table, row_filter=text)


def exists(connection: Connection, table: SourceTable) -> bool:
    """Return whether a table still exists on the publisher, by its OID."""
    return bool(connection.query(f"SELECT 1 FROM pg_class WHERE oid = {table.oid}"))


def began_empty(connection: Connection, root: SourceTable, partitions: Sequence[int]) -> bool:
    """Return whether PostgreSQL partitions were created in place, not attached, and never truncated."""
    # ATTACH updates the catalog rows of all ordinary columns, and not those of the system columns.
    query = f"""
        WITH RECURSIVE chain(oid) AS (
            SELECT unnest(ARRAY{list(partitions)}::oid[])
            UNION SELECT inhparent FROM chain JOIN pg_inherits ON inhrelid = oid WHERE inhparent <> {root.oid}
        )
        SELECT 1 FROM chain JOIN pg_class USING (oid) WHERE relfilenode NOT IN (0, oid) OR NOT EXISTS (
            SELECT FROM pg_attribute a JOIN pg_attribute s USING (attrelid) WHERE attrelid = oid AND a.attnum > 0
                AND s.attnum = -1 AND a.xmin = s.xmin AND a.cmin = s.cmin)
    """
    return not connection.query(query)


def values_of_old_rows(connection: Connection, table: SourceTable, column: SourceColumn) -> set[str | None]:
    """Return the distinct defaults (`attmissingval`) that a PostgreSQL column has in rows older than itself.

    Each partition contributes one. Rewritten rows may have other values.
    """
    rows = connection.query(
        f"SELECT array_to_string(attmissingval, '') FROM pg_attribute WHERE attrelid = ANY(ARRAY{table.leaves}::oid[])"
        f" AND attname = {quote_string(column.name)}"
    )
    return {value for (value,) in rows}
