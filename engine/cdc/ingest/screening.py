"""These queries find the staged rows that a table would refuse, so that a bad record need not be found by trial.

They may miss a row, since the write checks everything again, but never blame a good one. All raise errors.Error.
"""

from __future__ import annotations

from collections.abc import Iterator

import numpy as np
import pyarrow as pa

from ...errors import DataError, Error, IntegrityError
from ...gateway.shards.names import user_table
from ...parser.constraints import uses_column
from ...types import Row, fold, quote_identifier
from ...wal.rows import INPUT_ROWS
from ..sessions import LocalSession
from .formats import Faults
from .targets import IS_DELETED, NUMBER, Target, without_records

KEY_VIOLATIONS = _MISSING_PARENT, _DUPLICATE = "23503", "23505"
_ROWS = quote_identifier(INPUT_ROWS)
_AT, _STAGED = '"duckraft row"', '"duckraft staged"'


def find_bad_values(
    session: LocalSession, target: Target, rows: pa.RecordBatch, faults: Faults, *, nets: bool = False
) -> list[int]:
    """Add the records that fail a cast, NOT NULL or CHECK to `faults`.

    With `nets`, return the positions of the good rows that a later good row with the same key supersedes.
    """
    conditions, errors = zip(*_tests(target, needs_key=nets), strict=True)
    fault = f"CASE {' '.join(f'WHEN {condition} THEN {at}' for at, condition in enumerate(conditions))} END"
    key = ", ".join(quote_identifier(target.columns[at].name) for at in target.key)
    superseded = (
        f"row_number() OVER (PARTITION BY {key}, {fault} ORDER BY {_AT} DESC) > 1" if nets else "false"
    )
    judged = f"SELECT {_AT}, {fault} AS fault, {superseded} AS is_old FROM ({_typed(target, rows)})"
    found = _run(session, f"SELECT {_AT}, fault FROM ({judged}) WHERE is_old OR fault IS NOT NULL", rows)
    for at, test in found:
        if test is not None:
            faults.setdefault(rows.column(NUMBER)[at].as_py(), errors[test])
    return [at for at, test in found if test is None]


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
        is_repeated = f"row_number() OVER (PARTITION BY {', '.join(names)} ORDER BY {_AT} ASC) > 1"
        joins.append((f"WHERE {' IS NOT NULL AND '.join(names)} IS NOT NULL QUALIFY {is_repeated}", error))
    for join, violation in joins:
        rows = without_records(rows, faults)
        for (at,) in _run(session, f"SELECT {_AT} FROM ({_typed(target, rows)}) AS new {join}", rows):
            faults.setdefault(rows.column(NUMBER)[at].as_py(), violation)


def _on(columns: tuple[str, ...], others: tuple[str, ...]) -> str:
    """Return the rest of a join of the new rows with a table, up to a condition of its WHERE."""
    pairs = zip(map(quote_identifier, columns), map(quote_identifier, others), strict=True)
    equal = " AND ".join(f"new.{column} = old.{other}" for column, other in pairs)
    return f"AS old ON {equal} WHERE NOT new.{_STAGED}.{IS_DELETED}"


def _typed(target: Target, rows: pa.RecordBatch) -> str:
    """Return a query of the table's columns, NULL where a cast fails, and a struct that describes the staged row."""
    values = (
        f"{target.collated(f'TRY({target.value_sql(rows.schema, at)})', at)} AS {quote_identifier(column.name)}"
        for at, column in enumerate(target.columns)
    )
    flags = [f"{name}: {name}{' IS NOT NULL' * name.startswith('c')}" for name in rows.schema.names[1:]]
    return f"SELECT {_AT}, {{{', '.join(flags)}}} AS {_STAGED}, {', '.join(values)} FROM {_ROWS}"


def _tests(target: Target, *, needs_key: bool) -> Iterator[tuple[str, Error]]:
    """Yield each condition on `_typed` that makes a row bad, with its error."""
    is_kept = f"NOT {_STAGED}.{IS_DELETED}"
    for at, column in enumerate(target.columns):
        is_null = f"{quote_identifier(column.name)} IS NULL"
        message = f'column "{column.name}": invalid or out of range for type {column.type.lower()}'
        yield f"{is_null} AND {_STAGED}.c{at}", DataError(message, sqlstate="22P02")
        if at in target.required:
            if not (needs_key and at in target.key):
                is_null += f" AND {is_kept}" + f" AND NOT {_STAGED}.m{at}" * (at in target.defaults)
            message = f'null value in column "{column.name}" violates not-null constraint'
            yield is_null, IntegrityError(message, sqlstate="23502")
    for check in target.checks:
        used = (at for at in target.defaults if uses_column(check, fold(target.columns[at].name)))
        is_known = is_kept + "".join(f" AND NOT {_STAGED}.m{at}" for at in used)
        yield (
            f"CASE WHEN {is_known} THEN NOT {check} END",
            IntegrityError(f"the row violates CHECK {check}", sqlstate="23514"),
        )


def _run(session: LocalSession, sql: str, rows: pa.RecordBatch) -> list[Row]:
    """Run a query of staged rows and their positions."""
    numbered = rows.append_column(_AT.strip('"'), pa.array(np.arange(len(rows))))
    return session.execute(sql, rows=numbered, written=sql).fetchall() if len(rows) else []
