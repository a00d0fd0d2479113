"""These queries find the staged rows that a table would refuse, so that a bad record need not be found by trial.

They may miss a row, since the write checks everything again, but never blame a good one. All raise errors.Error.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

import numpy as np
import pyarrow as pa

from ...errors import DataError, Error, IntegrityError
from ...gateway.results.query_start import always
from ...gateway.shards.names import user_table
from ...parser.constraints import uses_column
from ...types import Row, fold, quote_identifier
from ...wal.rows import INPUT_ROWS
from ..sessions import LocalSession
from .formats import Faults
from .targets import IS_DELETED, NUMBER, Target, without_records

KEY_VIOLATIONS = _MISSING_PARENT, _DUPLICATE = "23503", "23505"
_ROWS = quote_identifier(INPUT_ROWS)
AT, STAGED = '"duckraft row"', '"duckraft staged"'
"""In `typed_rows`, these are the position of a row, and a struct with its flags."""


class Ranks(NamedTuple):
    """`Ranks` compare staged rows by their typed values, and have the `errors` of the bad ones by position.

    Rows of one key have the same number in `keys`. `versions` are in the order of theirs, and 0 where there is none.
    """

    keys: list[int]
    versions: list[int]
    errors: dict[int, Error]


def find_bad_values(session: LocalSession, target: Target, rows: pa.RecordBatch, faults: Faults) -> None:
    """Add the records that fail a cast, NOT NULL or CHECK to `faults`."""
    fault, errors = _fault(target, rows.schema, needs_key=False)
    sql = f"FROM (SELECT {AT}, {fault} AS fault FROM ({typed_rows(target, rows)})) WHERE fault IS NOT NULL"
    for at, test in query_rows(session, sql, rows):
        faults.setdefault(rows.column(NUMBER)[at].as_py(), errors[test])


def rank_rows(session: LocalSession, target: Target, rows: pa.RecordBatch, version: int | None) -> Ranks:
    """Compare some staged rows, and find those that lack their key or fail a cast, NOT NULL or CHECK."""
    fault, errors = _fault(target, rows.schema, needs_key=True)
    key = f"PARTITION BY {', '.join(quote_identifier(target.columns[at].name) for at in target.key)}"
    rank = "0"
    if version is not None:
        name = quote_identifier(target.columns[version].name)
        rank = f"CASE WHEN {name} IS NULL THEN 0 ELSE rank() OVER ({key} ORDER BY {name} ASC) END"
    sql = f"SELECT {AT}, min({AT}) OVER ({key}), {rank}, coalesce({fault}, -1) FROM ({typed_rows(target, rows)})"
    found = session.execute(sql, rows=_numbered(rows), arrow=always, written=sql).fetch_arrow_table()
    order = np.argsort(found.column(0).to_numpy())
    keys, versions, tests = (column.to_numpy()[order] for column in found.columns[1:])
    bad = {at: errors[tests[at]] for at in np.flatnonzero(tests >= 0).tolist()}
    return Ranks(keys.tolist(), versions.tolist(), bad)


def find_bad_keys(
    session: LocalSession, target: Target, rows: pa.RecordBatch, faults: Faults, *, inserts: bool
) -> None:
    """Add the records with a missing parent to `faults`, and with `inserts` those with a duplicate primary key."""
    table, joins = target.table, list[tuple[str, Error]]()
    for key in table.foreign_keys:
        if key.parent_key != table.key and all(fold(name) in target.positions for name in key.columns):
            parent = ".".join(map(quote_identifier, key.parent))
            is_set = "".join(f" AND new.{quote_identifier(name)} IS NOT NULL" for name in key.columns)
            error = IntegrityError(
                f'the row violates foreign key constraint "{key.name}"', sqlstate=_MISSING_PARENT
            )
            joins.append((f"ANTI JOIN {parent} {_on(key.columns, key.parent_columns)}{is_set}", error))
    if inserts and target.key:
        error = IntegrityError(
            f'duplicate key value violates the primary key of "{table.name}"', sqlstate=_DUPLICATE
        )
        joins.append((f"SEMI JOIN {user_table(table)} {_on(table.primary_key, table.primary_key)}", error))
        names = [*map(quote_identifier, table.primary_key)]
        is_repeated = f"row_number() OVER (PARTITION BY {', '.join(names)} ORDER BY {AT} ASC) > 1"
        joins.append((f"WHERE {' IS NOT NULL AND '.join(names)} IS NOT NULL QUALIFY {is_repeated}", error))
    for join, violation in joins:
        rows = without_records(rows, faults)
        for (at,) in query_rows(
            session, f"SELECT {AT} FROM ({typed_rows(target, rows)}) AS new {join}", rows
        ):
            faults.setdefault(rows.column(NUMBER)[at].as_py(), violation)


def _on(columns: tuple[str, ...], others: tuple[str, ...]) -> str:
    """Return the rest of a join of the new rows with a table, up to a condition of its WHERE."""
    pairs = zip(map(quote_identifier, columns), map(quote_identifier, others), strict=True)
    equal = " AND ".join(f"new.{column} = old.{other}" for column, other in pairs)
    return f"AS old ON {equal} WHERE NOT new.{STAGED}.{IS_DELETED}"


def typed_rows(target: Target, rows: pa.RecordBatch) -> str:
    """Return a query of the table's columns, NULL where a cast fails, and a struct that describes the staged row."""
    values = (
        f"{target.collated(f'TRY({target.value_sql(rows.schema, at)})', at)} AS {quote_identifier(column.name)}"
        for at, column in enumerate(target.columns)
    )
    flags = [f"{name}: {name}{' IS NOT NULL' * name.startswith('c')}" for name in rows.schema.names[1:]]
    return f"SELECT {AT}, {{{', '.join(flags)}}} AS {STAGED}, {', '.join(values)} FROM {_ROWS}"


def query_rows(session: LocalSession, sql: str, rows: pa.RecordBatch) -> list[Row]:
    """Run a query of staged rows and their positions."""
    return session.execute(sql, rows=_numbered(rows), written=sql).fetchall() if len(rows) else []


def _fault(target: Target, schema: pa.Schema, *, needs_key: bool) -> tuple[str, tuple[Error, ...]]:
    """Return an expression over `typed_rows` that is NULL for a good row, and the errors that it is an index of."""
    conditions, errors = zip(*_tests(target, schema, needs_key=needs_key), strict=True)
    return f"CASE {' '.join(f'WHEN {test} THEN {at}' for at, test in enumerate(conditions))} END", errors


def _tests(target: Target, schema: pa.Schema, *, needs_key: bool) -> Iterator[tuple[str, Error]]:
    """Yield each condition on `typed_rows` that makes a row bad, with its error."""
    is_kept = f"NOT {STAGED}.{IS_DELETED}"
    # A default or the stored value takes the place of one that is not given.
    is_given = [
        "".join(f" AND NOT {STAGED}.{flag}" for flag in (f"m{at}", f"u{at}") if flag in schema.names)
        for at in range(len(target.columns))
    ]
    for at, column in enumerate(target.columns):
        is_null = f"{quote_identifier(column.name)} IS NULL"
        message = f'column "{column.name}": invalid or out of range for type {column.type.lower()}'
        yield f"{is_null} AND {STAGED}.c{at}", DataError(message, sqlstate="22P02")
        if is_key := needs_key and at in target.key:
            message = f'the deletion does not give column "{column.name}", which identifies its row'
            yield f"{is_null} AND NOT {is_kept}", IntegrityError(message, sqlstate="23502")
        if is_key or at in target.required:
            message = f'null value in column "{column.name}" violates not-null constraint'
            condition = f"{is_null} AND {is_kept}" + is_given[at] * (not is_key)
            yield condition, IntegrityError(message, sqlstate="23502")
    for check in target.checks:
        used = (at for name, at in target.positions.items() if is_given[at] and uses_column(check, name))
        yield (
            f"CASE WHEN {is_kept}{''.join(is_given[at] for at in used)} THEN NOT {check} END",
            IntegrityError(f"the row violates CHECK {check}", sqlstate="23514"),
        )


def _numbered(rows: pa.RecordBatch) -> pa.RecordBatch:
    """Return staged rows with their positions."""
    return rows.append_column(AT.strip('"'), pa.array(np.arange(len(rows))))
