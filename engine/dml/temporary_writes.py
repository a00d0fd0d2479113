"""Stages a write to a temporary table where DuckDB alone would reject it, or check too little.

- An INSERT, DELETE or TRUNCATE of rows that reference each other runs in rounds, which share one transaction
  (`gateway/connections/self_references.py`).
- In PostgreSQL's dialect, the proposed rows of an upsert must satisfy NOT NULL and CHECK (`proposed_rows.py`).
- A DO UPDATE with a subquery runs as a MERGE.

The rows of an INSERT are first inserted into a copy of the table that has no keys.
"""

from __future__ import annotations

from contextlib import ExitStack
from functools import partial

from ..adapter.composed_sql import at_position, shown_as
from ..errors import NotSupportedError
from ..executor.context import Context
from ..executor.used_tables import lock_used, uses_of
from ..gateway.connections.self_references import delete_in_rounds, insert_in_rounds, references_to_itself
from ..gateway.participants.upserts import WHOLE_ROW, listed_values
from ..gateway.results.result import Result
from ..gateway.shards.definitions import defaults_and_generated
from ..parser.classify import StatementKind
from ..parser.constraints import extract_foreign_keys, text_after_name, without_unique_keys
from ..parser.insert import ConflictUpdate, InsertParts, parse_conflict
from ..parser.mentions import identifiers
from ..parser.parameters import check_parameters, parameters_in
from ..parser.returning import has_subquery
from ..parser.statement import Statement
from ..parser.xmax import with_merge_xmax
from ..types import Parameters, fold, quote_identifier
from .duplicate_keys import count_duplicates, repeated_key_error
from .steps import Step, create_temp_table, define_temp_table, one_transaction
from .temporary import targets_temporary


def needs_staging(context: Context, statement: Statement) -> bool:
    """Return whether a write's target is a temporary table, and DuckDB cannot run it as it is."""
    name = (statement.target or ("",))[-1]
    definition = context.temporaries.definitions.get(fold(name))
    if definition is None or not targets_temporary(context, statement) or statement.has_queried_returning:
        return False
    has_links = bool(references_to_itself(name, definition))
    if has_links and "rowid" in identifiers(definition):
        return False  # The rounds identify rows by DuckDB's rowid, which such a column hides.
    if statement.kind is StatementKind.TRUNCATE:
        return has_links and len(statement.listed_names or ()) == 1
    if statement.kind is StatementKind.DELETE:
        return has_links and statement.change is not None
    parts = statement.insert
    if parts is None or parts.verb != "INSERT INTO":
        return False
    if not parts.handles_conflicts:
        return has_links and len(listed_values(parts) or ()) != 1
    is_constrained = has_links or "NOT NULL" in definition or "CHECK" in definition
    return has_subquery(parts.on_conflict) or (context.connections.has_strict_upserts and is_constrained)


def write_staged(context: Context, statement: Statement, parameters: Parameters, step: Step) -> Result:
    """Run a write for which `needs_staging` holds. Raises errors.Error, which aborts its transaction."""
    statement = statement.numbered
    check_parameters(statement.text, parameters)
    with ExitStack() as stack, at_position(None):
        write = _StagedWrite(context, statement, parameters, step, stack)
        if write.links:
            stack.enter_context(one_transaction(context, partial(uses_of, context, statement)))
        else:  # Only one step writes the table, so its rows need not be saved for a rollback.
            stack.enter_context(context.connections.transactions.changing(statement.text))
            lock_used(context, statement)
        return write.delete() if statement.insert is None else write.insert(statement.insert)


class _StagedWrite:
    """A `_StagedWrite` runs the steps of one statement. `stack` drops their tables."""

    def __init__(
        self, context: Context, statement: Statement, parameters: Parameters, step: Step, stack: ExitStack
    ) -> None:
        self._context, self._statement, self._parameters = context, statement, parameters
        self._step, self._stack = step, stack
        self._name = (statement.target or ("",))[-1]
        self._definition = context.temporaries.definitions[fold(self._name)]
        self._table = f"temp.{quote_identifier(self._name)}"
        parts = statement.insert or statement.change
        self._alias = quote_identifier((parts and parts.alias) or self._name)
        self.links = references_to_itself(self._name, self._definition)

    def insert(self, parts: InsertParts) -> Result:
        """Stage the rows of an INSERT and insert them, and return its result."""
        columns, _ = extract_foreign_keys(text_after_name(self._definition, "TABLE"))
        rows = define_temp_table(self._context, self._stack, without_unique_keys(columns, lambda _: True)[0])
        with shown_as(rows.removeprefix("temp."), self._name):
            self._run(f"{parts.prefix}INSERT INTO {rows} {parts.body}").close()
        defaults, generated = defaults_and_generated(self._context.connections.gateway, self._table)
        names = [quote_identifier(name) for name in defaults if name not in generated]

        def insert_sql(source: str, tail: str = parts.on_conflict) -> str:
            listed = ", ".join(names)
            return f"INSERT INTO {self._table} AS {self._alias} ({listed}) SELECT {listed} {source} {tail}"

        if (conflict := parse_conflict(parts.tail)) is not None and has_subquery(parts.on_conflict):
            key = self._unique_key(rows, conflict)
            # DuckDB checks that these columns are a key.
            self._run(
                insert_sql(f"FROM {rows} WHERE false", f"ON CONFLICT ({', '.join(key)}) DO NOTHING")
            ).close()
            return _tagged(self._run(parts.prefix + self._merge_sql(rows, names, key, conflict)), "INSERT 0")
        if not self.links or (parts.handles_conflicts and parts.returning):
            return self._run(insert_sql(f"FROM {rows} WHERE true", parts.tail))
        waiting = create_temp_table(self._context, self._stack, f"FROM {rows}")
        count = insert_in_rounds(self._count, insert_sql, waiting, self.links)
        return self._result(rows, "INSERT 0", count)

    def delete(self) -> Result:
        """Find the rows of a DELETE or TRUNCATE and delete them, and return its result."""
        context, parts = self._context, self._statement.change
        found = create_temp_table(context, self._stack, "SELECT CAST(NULL AS BIGINT) LIMIT 0")
        self._run(
            f"{parts.prefix.text if parts else ''}INSERT INTO {found} SELECT {self._alias}.rowid"
            f" FROM {self._table} AS {self._alias}{f', {parts.source.text}' if parts and parts.source else ''}"
            f"\nWHERE {parts.condition.text if parts and parts.condition else 'true'}"
        ).close()
        is_found = f"parent.rowid IN (FROM {found})"
        rows = create_temp_table(context, self._stack, f"FROM {self._table} AS parent WHERE {is_found}")
        count = delete_in_rounds(self._count, self._table, is_found, self.links)
        return self._result(rows, "DELETE", count) if parts else Result((), "TRUNCATE", rowcount=count)

    def _run(self, sql: str) -> Result:
        """Run a write with the parameters that it uses."""
        return self._step(self._context, Statement(sql), parameters_in(sql, self._parameters))

    def _count(self, sql: str) -> int:
        """Run a write and return its row count."""
        return self._run(sql).rowcount

    def _result(self, rows: str, tag: str, count: int) -> Result:
        """Return the statement's result, given a table of the rows that it has written."""
        if (returning := self._statement.returning) is None:
            return Result((), f"{tag} {count}", rowcount=count)
        return _tagged(self._run(f"DELETE FROM {rows} AS {self._alias} RETURNING {returning}"), tag)

    def _unique_key(self, rows: str, conflict: ConflictUpdate) -> list[str]:
        """Return the quoted conflict columns of an upsert. Raises errors.Error if two staged rows agree in them."""
        if not conflict.target:
            raise NotSupportedError(
                f'DO UPDATE with a subquery needs the key of temporary table "{self._name}"',
                hint="List its columns after ON CONFLICT.",
            )
        if count_duplicates(self._context.connections.gateway, rows, conflict.target):
            raise repeated_key_error()
        return list(map(quote_identifier, conflict.target))

    def _merge_sql(self, rows: str, names: list[str], key: list[str], conflict: ConflictUpdate) -> str:
        """Return the MERGE for an upsert of the staged rows into the quoted columns `names`."""
        returning = f"\nRETURNING {with_merge_xmax(conflict.returning)}" if conflict.returning else ""
        return (
            f"MERGE INTO {self._table} AS {self._alias}"
            f' USING (SELECT {WHOLE_ROW} AS excluded FROM {rows}) AS "duckraft new"'
            f" ON {' AND '.join(f'{self._alias}.{name} = excluded.{name}' for name in key)}"
            f" WHEN MATCHED AND ({conflict.condition or 'true'}\n) THEN UPDATE SET {conflict.sets}\n"
            f"WHEN NOT MATCHED THEN INSERT ({', '.join(names)})"
            f" VALUES ({', '.join(f'excluded.{name}' for name in names)}){returning}"
        )


def _tagged(result: Result, tag: str) -> Result:
    """Return the result of a step with the command tag of the statement."""
    result.tag = f"{tag} {result.rowcount}"
    return result
