"""Partial and versioned records are written with one MERGE, whose effect is that of applying them in order.

A record is *late* if its row has a higher version, and then has no effect. The records of a key that are not late among
themselves have rising versions, so the stored version can only make the first few of them late. Each column therefore
takes the last value that any of them has, if the version of that record is not below the stored one.

Nothing is read in advance: the statement compares versions under the locks of its rows.
"""

from __future__ import annotations

from collections.abc import Collection

import pyarrow as pa

from ...dml.batch_writes import BatchAction
from ...gateway.shards.names import user_table
from ...types import quote_identifier, quote_string
from ...wal.rows import INPUT_ROWS
from .options import LoadOptions
from .targets import NUMBER, Presence, Target

_OLD, _NEW, _ROWS = '"duckraft target"', '"duckraft merged"', quote_identifier(INPUT_ROWS)
_NO_STORED_VALUE = (
    "the event lacks the unchanged value of column {}, and no row has it; set REPLICA IDENTITY FULL"
)


def load_sql(
    target: Target, schema: pa.Schema, presence: Presence, options: LoadOptions, action: BatchAction
) -> str:
    """Return the statement that writes staged rows without deletions, which may repeat a key."""
    if action not in (BatchAction.REPLACE, BatchAction.UPSERT):
        return target.write(schema, presence, action).sql()
    # An upsert sets the same columns in all rows, and checks the row that it would insert. It needs fewer privileges.
    is_uniform = presence.omitted.intersection(presence.given).issubset(target.key) and all(
        at in presence.given or at in target.defaults for at in target.required
    )
    if options.version_column or (options.is_partial and not is_uniform):
        return Merge(target, schema, options).upsert_sql(presence, has_late_rows=True, has_repeated_keys=True)
    return target.write(schema, presence, action).sql(target.latest_rows_sql(schema))


class Merge:
    """A `Merge` writes staged rows with one schema. With `o<i>`, they replace the row that has this other key."""

    def __init__(self, target: Target, schema: pa.Schema, options: LoadOptions) -> None:
        self._target, self._schema, self._is_partial = target, schema, options.is_partial
        self._version = target.version_position(options)
        self._moves = f"o{target.key[0]}" in schema.names

    def upsert_sql(self, presence: Presence, *, has_late_rows: bool, has_repeated_keys: bool) -> str:
        """Return the statement that inserts or updates the rows, in the order of their numbers."""
        target = self._target
        written = sorted({*presence.given, *target.key}) if self._is_partial else range(len(target.columns))
        assigned = ", ".join(
            f"{self._name(at)} = {self._updated(at)}" for at in written if self._moves or at not in target.key
        )
        update = f" WHEN MATCHED AND {self._is_current('version')} THEN UPDATE SET {assigned}" * bool(
            assigned
        )
        source = self._net_rows(written, has_late_rows=has_late_rows, has_repeated_keys=has_repeated_keys)
        return (
            f"{self._head(source)}{update} WHEN NOT MATCHED THEN INSERT ({', '.join(map(self._name, written))})"
            f" VALUES ({', '.join(map(self._inserted, written))})"
        )

    def delete_sql(self) -> str:
        """Return the statement that deletes the rows of distinct keys, unless they are late. NULL is never late."""
        is_due = f"{_NEW}.version IS NULL OR {self._is_current('version')}"
        return f"{self._head(self._versioned_rows())} WHEN MATCHED AND ({is_due}) THEN DELETE"

    def _head(self, source: str) -> str:
        """Return the statement up to its clauses."""
        target = self._target
        keys = (
            target.value_sql(self._schema, at, f"o{at}") if self._moves else self._value(at, "")
            for at in target.key
        )
        listed = "".join(f", {key} AS k{at}" for at, key in zip(target.key, keys, strict=True))
        matches = " AND ".join(f"{_OLD}.{self._name(at)} = {_NEW}.k{at}" for at in target.key)
        rows = f"(SELECT *{listed} FROM {source})"
        return f"MERGE INTO {user_table(target.table)} AS {_OLD} USING {rows} AS {_NEW} ON {matches}"

    def _versioned_rows(self) -> str:
        """Return the staged rows with their `version`, which is the same for all if there is no such column."""
        version = "true" if self._version is None else self._target.value_sql(self._schema, self._version)
        return f"(SELECT *, {version} AS version FROM {_ROWS})"

    def _net_rows(self, written: Collection[int], *, has_late_rows: bool, has_repeated_keys: bool) -> str:
        """Return one staged row for each key. `v<i>` is the version of a column's value, or NULL if it has none."""
        target, rows = self._target, self._versioned_rows()
        optional = {at: has for at in written if (has := self._has_value(at))}
        if not has_repeated_keys:
            versions = "".join(f", CASE WHEN {has} THEN version END AS v{at}" for at, has in optional.items())
            return f"(SELECT *{versions} FROM {rows})"
        key = target.grouping_sql(self._schema)
        if has_late_rows and self._version is not None:
            newest = f"max(version) OVER (PARTITION BY {key} ORDER BY {NUMBER} ASC ROWS UNBOUNDED PRECEDING)"
            rows = f"(SELECT * FROM {rows} QUALIFY version >= {newest})"
        listed = ["max(version) AS version"]
        for at in written:
            only = f" FILTER ({optional[at]})" if at in optional else ""
            listed.append(f"arg_max_null(c{at}, {NUMBER}){only} AS c{at}")
            listed += [f"max(version){only} AS v{at}"] * bool(only)
            if f"m{at}" in self._schema.names:
                listed.append(f"coalesce(arg_max(m{at}, {NUMBER}){only}, true) AS m{at}")
            listed += [f"bool_or(u{at}) AS u{at}"] * (f"u{at}" in self._schema.names)
        return f"(SELECT {', '.join(listed)} FROM {rows} GROUP BY {key})"

    def _has_value(self, at: int) -> str:
        """Return the condition that a staged row changes a column, or "" if all do."""
        flags = [f"u{at}", *[f"m{at}"] * (self._is_partial and at not in self._target.key)]
        return " AND ".join(f"NOT {flag}" for flag in flags if flag in self._schema.names)

    def _is_current(self, version: str) -> str:
        """Return the condition that a version of the net row is not NULL, and not below the stored one."""
        if self._version is None:
            return f"{_NEW}.{version}"
        return f"{_NEW}.{version} >= coalesce({_OLD}.{self._name(self._version)}, {_NEW}.{version})"

    def _updated(self, at: int) -> str:
        """Return the value of a column in an existing row."""
        if not self._has_value(at):
            return self._value(at)
        return (
            f"CASE WHEN {self._is_current(f'v{at}')} THEN {self._value(at)} ELSE {_OLD}.{self._name(at)} END"
        )

    def _inserted(self, at: int) -> str:
        """Return the value of a column in a new row."""
        if at in self._target.key and not self._moves:
            return f"{_NEW}.k{at}"
        if f"u{at}" not in self._schema.names:
            return self._value(at)
        error = f"system.main.error({quote_string(_NO_STORED_VALUE.format(self._name(at)))})"
        return f"CASE WHEN {_NEW}.u{at} AND {_NEW}.v{at} IS NULL THEN {error} ELSE {self._value(at)} END"

    def _value(self, at: int, qualifier: str = f"{_NEW}.") -> str:
        """Return the value of a column in the net row, or its default if that lacks it."""
        value = self._target.value_sql(self._schema, at, f"{qualifier}c{at}")
        return self._target.with_default(value, at, qualifier) if f"m{at}" in self._schema.names else value

    def _name(self, at: int) -> str:
        """Return the quoted name of a column."""
        return quote_identifier(self._target.columns[at].name)
