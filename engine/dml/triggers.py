"""Runs a write in steps: DML in WITH, BEFORE triggers, the write itself, and AFTER triggers.

Each step is an ordinary write with its own locks, execution path and WAL entries, and all share one transaction. A
trigger fires once per statement, however many shards are written. Triggers of the same timing fire in name order.
Whatever DuckDB rejects on a table with triggers is rejected too.

`steps.py` manages the transaction and the rows between steps, and `returning_queries.py` has the SQL of the step that
evaluates a RETURNING list with a subquery or a joined relation.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import ExitStack
from dataclasses import replace
from functools import partial

from ..adapter import duck
from ..adapter.composed_sql import ComposedSql, at_position, check
from ..adapter.returning import WantsExact, as_arrow, run_returning
from ..catalog.triggers import Trigger
from ..errors import Error, InternalError, Notice, NotSupportedError, ProgrammingError
from ..executor.context import Context
from ..executor.privileges.triggers import check_may_fire
from ..executor.queries.own_writes import own_writes_overlay
from ..executor.queries.row_numbers import with_rowids
from ..executor.used_tables import uses_of
from ..gateway.gateway import Gateway
from ..gateway.results.query_start import exact_arrow
from ..gateway.results.result import Result
from ..gateway.results.row_references import exact_result
from ..lazy import dataclass
from ..parser.classify import StatementKind
from ..parser.dml import DmlParts, parse_dml
from ..parser.insert import InsertParts, parse_insert
from ..parser.parameters import check_parameters, parameters_in
from ..parser.statement import Statement
from ..parser.writable_ctes import find_writable_ctes, materialized_ctes_before, prepend_ctes
from ..parser.xmax import XMAX
from ..types import Parameters, fold, quote_identifier
from .copy_from import as_insert, reporting_rejects
from .events import Event, defers_returning, events_of
from .input_rows import typed_rows
from .keys.enforcement import constraint_scope
from .policy_checks import without_row_security
from .returning import wants_exact
from .returning_queries import ReturningQuery, check_reads_no_changes, result_names, stage_native_change
from .row_observers import RowObserver
from .steps import Step, append_rows, capture_into, create_temp_table, empty_like, one_transaction
from .temporary import record_native_write, shadowed_table_error, shadows_table, targets_temporary

_ROW = '"duckraft fired"'
_BODY = '"duckraft body"'


def run_with_triggers(context: Context, statement: Statement, parameters: Parameters, step: Step) -> Result:
    """Run a write with its triggers. Raises errors.Error, which aborts its transaction."""
    with one_transaction(context, partial(uses_of, context, statement)), ExitStack() as stack:
        check_parameters(statement.numbered.text, parameters)
        return _Steps(context, step, stack).change(statement, parameters)


def run_with_dml_ctes(
    context: Context,
    statement: Statement,
    parameters: Parameters,
    step: Step,
    run: Callable[[Statement, Parameters], Result],
) -> Result:
    """Run the DML in a statement's WITH clause, and then the remainder with `run`. Raises errors.Error."""
    if statement.kind in (StatementKind.EXPLAIN, StatementKind.EXPLAIN_ROUTE):
        raise NotSupportedError(
            "EXPLAIN is not supported for a statement with a data-modifying WITH clause",
            hint="Run EXPLAIN on each statement separately.",
        )
    if shadows_table(context, statement.text):  # The steps are planned by the names of the permanent tables.
        raise shadowed_table_error()
    if statement.kind is not StatementKind.CREATE_TABLE:  # It may have clauses that DuckDB cannot parse.
        duck.parse(context.connections.gateway, statement.text)
    text = statement.numbered.text
    check_parameters(text, parameters)
    with (
        one_transaction(context, partial(uses_of, context, statement)),
        ExitStack() as stack,
        at_position(None),
    ):
        # All constraints must be checked before DDL runs.
        if statement.kind is not StatementKind.CREATE_TABLE:
            stack.enter_context(constraint_scope(context.connections.transactions))
        rest = _Steps(context, step, stack).materialize_dml_ctes(text, parameters)
        result = run(Statement(rest), parameters_in(rest, parameters))
        # An error in the last row must roll back the writes too.
        result.complete(context.gateway.scratch.path)
        return result


@dataclass(frozen=True, slots=True)
class _Steps:
    """`_Steps` runs the steps of one statement. `stack` collects cleanups, and `chain` has the firing triggers."""

    context: Context
    step: Step
    stack: ExitStack
    chain: tuple[Trigger, ...] = ()

    def change(self, statement: Statement, parameters: Parameters) -> Result:
        """Run a write's BEFORE triggers, the write and its AFTER triggers, and return its result with any RETURNING."""
        if statement.has_queried_returning:
            return self._change_with_query(statement, parameters)
        events = self._fire_before_triggers(statement)
        if not any(event.passes_rows or defers_returning(self.context, event) for event in events):
            result = self.step(self.context, statement, parameters)
            for event in events:
                self._fire(event, "AFTER")
            return result
        if statement.kind is StatementKind.TRUNCATE:
            return self._truncate(statement, events)
        (event,) = events
        rows, count = self._write_and_fire(event, parameters)
        if event.returning is None:
            return Result((), f"{event.tag} {count}", rowcount=count)
        wants = wants_exact(self.context.returning_as_arrow, statement.text, event.table)
        return self._returned(event.returning_sql(rows), parameters, wants, event.tag)

    def _returned(self, query: str, parameters: Parameters, wants: WantsExact | None, tag: str) -> Result:
        """Return the result of a write, given a query of what it returns and its tag without the row count."""
        connection = self.context.connections.gateway
        with at_position(None):
            columns, found = run_returning(connection, query, parameters_in(query, parameters), wants)
        return exact_result(Result(columns, f"{tag} {len(found)}", rows=found, rowcount=len(found)))

    def _change_with_query(self, statement: Statement, parameters: Parameters) -> Result:
        """Run a write whose RETURNING list is evaluated as a query, and return its result."""
        rows, query = self._write_and_query(statement.numbered, parameters)
        # A table cannot have the same name twice, which a result can.
        names = enumerate(map(quote_identifier, result_names(self.context, query)), 1)
        listed = ", ".join(f"#{number} AS {name}" for number, name in names)
        tag = "INSERT 0" if statement.kind is StatementKind.INSERT else statement.kind.value.upper()
        wants = self.context.returning_as_arrow
        return self._returned(
            f"SELECT {listed} FROM {rows}", None, as_arrow if wants == exact_arrow else wants, tag
        )

    def _write_and_query(self, statement: Statement, parameters: Parameters) -> tuple[str, str]:
        """Run a write with a queried RETURNING list. Return a table of what it returns, and the query of that."""
        context, parts = self.context, statement.insert
        results: list[tuple[str, str]] = []

        def evaluate(rows: str, columns: Sequence[str]) -> None:
            # This may run in the middle of the write, whose state a step would replace.
            wants, shards = context.connections.wants_exact, context.execution.shards
            sql = query.sql(rows, columns)
            results.append((self._materialize_query(sql, parameters), sql))
            context.connections.wants_exact, context.execution.shards = wants, shards

        with at_position(None):
            query, head = ReturningQuery.of(context, statement), Statement(statement.head_and_returning[0])
            events = [] if targets_temporary(context, statement) else self._fire_before_triggers(statement)
            if parts is not None and (parts.handles_conflicts or not events):
                check_reads_no_changes(context, statement)
        if not events:
            with at_position(None):
                self._write_natively(head, query, parameters, evaluate)
            return results[0]
        event = replace(events[0], returning=XMAX if XMAX in query.listed else None)
        columns = [column.name for column in event.table.columns]
        if parts is not None and parts.handles_conflicts:
            old, new, _ = self._write_and_capture(event, parameters)
            evaluate(new, columns)
            self._fire(event, "AFTER", old, new)
            return results[0]
        observer = RowObserver(
            lambda rows: evaluate(create_temp_table(context, self.stack, rows), columns),
            selected=query.selected,
            names=tuple(column.staged for column in query.joined),
        )
        if event.passes_rows:
            self._write_and_fire(event, parameters, [observer])
        else:
            self.step(context, head, parameters_in(head.text, parameters), None, [observer]).close()
            self._fire(event, "AFTER")
        return results[0]

    def _write_natively(
        self,
        head: Statement,
        query: ReturningQuery,
        parameters: Parameters,
        evaluate: Callable[[str, Sequence[str]], None],
    ) -> None:
        """Run a write of a table outside the catalog, and pass a table of its rows and their columns to `evaluate`."""
        context = self.context
        if isinstance(query.parts, InsertParts):
            record_native_write(context, head)
            whole = Statement(f"{head.text}\nRETURNING *")
            rows = self._materialize_write(whole, parameters_in(whole.text, parameters))
            evaluate(rows, result_names(context, f"FROM {rows}"))
            return
        materialize = partial(self._materialize_query, parameters=parameters)
        rows, columns, write = stage_native_change(context, query, query.parts, materialize)
        evaluate(rows, columns)
        self.step(context, Statement(write), None).close()

    def materialize_dml_ctes(self, text: str, parameters: Parameters) -> str:
        """Run the DML in a WITH clause, and return the SQL with each such CTE reading a table of its result.

        The SQL has numbered parameters.
        """
        if not all(cte.is_at_top for cte in find_writable_ctes(text)):
            raise ProgrammingError(
                "WITH clause containing a data-modifying statement must be at the top level",
                hint="Move the WITH clause to the beginning of the statement.",
            )
        computed: set[str] = set()
        while found := find_writable_ctes(text):
            shared = [
                cte
                for cte in materialized_ctes_before(text, found[0])
                if text[cte.start : cte.end] not in computed
            ]
            first = (shared or found)[0]
            body = text[first.start : first.end]
            if shared:
                given = self._materialize_query(
                    prepend_ctes(first.before, f"SELECT * FROM ({body}\n)"), parameters
                )
            else:
                sql = prepend_ctes(first.before, body)
                given = self._materialize_write(Statement(sql), parameters_in(sql, parameters))
            query = f"SELECT * FROM {given}"
            computed.add(query)
            text = text[: first.start] + query + text[first.end :]
        return text

    def _materialize_query(self, query: str, parameters: Parameters) -> str:
        """Materialize a query as the transaction now sees it, and return the table's name."""
        context, used = self.context, parameters_in(query, parameters)
        rows = create_temp_table(context, self.stack, f"FROM ({with_rowids(context, query)}) LIMIT 0", used)
        self.step(context, Statement(f"INSERT INTO {rows} {query}"), used).close()
        return rows

    def _materialize_write(self, statement: Statement, parameters: Parameters) -> str:
        """Run a write, and return the name of a table with its RETURNING rows, or else its row count."""
        context = self.context
        if statement.has_queried_returning:
            return self._write_and_query(statement, parameters)[0]
        events = [] if targets_temporary(context, statement) else events_of(context.gateway, statement)
        if not events:
            # DuckDB writes a non-catalog table itself, or reports that it does not exist.
            if (remote := context.connections.remote) is not None:
                statement, parameters = self.stack.enter_context(remote.fetching(statement, parameters, None))
            query = f"WITH duckraft_changed AS ({statement.text}\n) FROM duckraft_changed"
            with own_writes_overlay(context):
                context.connections.transactions.overlay_own_writes(query)
                return create_temp_table(context, self.stack, query, parameters)
        if events[0].returning is None:
            count = self.change(statement, parameters).rowcount
            return create_temp_table(context, self.stack, f'SELECT CAST({count} AS BIGINT) AS "Count"')
        (event,) = self._fire_before_triggers(statement)
        query = event.returning_sql(self._write_and_fire(event, parameters)[0])
        return create_temp_table(context, self.stack, query, parameters_in(query, parameters))

    def _fire_before_triggers(self, statement: Statement) -> list[Event]:
        """Check and fire a write's BEFORE triggers, and return an `Event` with the triggers of each target table."""
        events = [
            self._skip_reentrant_triggers(event) for event in events_of(self.context.gateway, statement)
        ]
        for event in events:
            event.check(self.chain)
            self._fire(event, "BEFORE")
        return events

    def _skip_reentrant_triggers(self, event: Event) -> Event:
        """Return a write's event, without its triggers and with a warning if another trigger of its table caused it.

        DuckDB skips such triggers too.
        """
        is_reentrant = any(trigger.table[1:] == event.table.key for trigger in self.chain)
        if not is_reentrant or not event.triggers or any(trigger in self.chain for trigger in event.triggers):
            return event
        message = (
            f"{event.triggers[0]} was not fired because this write was caused by a trigger on the same table"
        )
        self.context.notices.append(Notice(message, sqlstate="01000", severity="WARNING"))
        return replace(event, triggers=())

    def _write_and_fire(
        self, event: Event, parameters: Parameters, observers: Sequence[RowObserver] = ()
    ) -> tuple[str, int]:
        """Run a write and its AFTER triggers. Return a table of the written or deleted rows, and their count."""
        old, rows, count = self._write_and_capture(event, parameters, observers)
        self._fire(event, "AFTER", old, rows)
        return rows, count

    def _write_and_capture(
        self, event: Event, parameters: Parameters, observers: Sequence[RowObserver] = ()
    ) -> tuple[str, str, int]:
        """Run a write, capturing its old and new rows in temporary tables. Return their names and the row count."""
        context, head = self.context, event.head
        rows = empty_like(context, self.stack, event.table)
        old = empty_like(context, self.stack, event.table) if event.passes_old_rows else ""
        if old:
            observers = [*observers, RowObserver(partial(append_rows, context, old), wants_old=True)]
        if event.returning is not None:
            with at_position(None):
                check(
                    context.connections.gateway,
                    ComposedSql(((event.validation_sql(rows), None),)),
                    parameters,
                )
        if event.tag == "COPY":
            query, insert = as_insert(
                context.gateway, context.connections, Statement(head), parameters, ""
            ) or ("", "")
            head = insert + query

        def run(sql: str, wants: WantsExact) -> Result:
            return self.step(context, Statement(sql), parameters_in(sql, parameters), wants, observers)

        with reporting_rejects(context.gateway, context.connections, Statement(event.head), parameters):
            count = capture_into(
                context, rows, event.table, head, run, has_xmax=XMAX in (event.returning or "")
            )
        return old or rows, rows, count

    def _truncate(self, statement: Statement, events: Sequence[Event]) -> Result:
        """Run a TRUNCATE, capturing the deleted rows that triggers read, and then fire its AFTER triggers."""
        captured = [
            self._write_and_capture(event, None) if event.passes_rows else ("", "", 0) for event in events
        ]
        count = sum(deleted for *_, deleted in captured) + self.step(self.context, statement, None).rowcount
        # Fire these last, so that the rows which they insert are not truncated.
        for event, (old, rows, _) in zip(events, captured, strict=True):
            self._fire(event, "AFTER", old, rows)
        return Result((), "TRUNCATE", rowcount=count)

    def _fire(self, event: Event, timing: str, old: str = "", new: str = "") -> None:
        """Run the bodies of the triggers with this timing. `old` and `new` name the transition tables."""
        for trigger in event.triggers:
            if trigger.parts.timing != timing:
                continue
            inner = replace(self, chain=(*self.chain, trigger))
            try:
                with at_position(None), without_row_security(self.context.connections):
                    check_may_fire(self.context, trigger)
                    body = inner.materialize_dml_ctes(self._body(trigger, old, new), None)
                    inner.change(Statement(body), None).close()
            except Error as error:
                error.detail = "\n".join(filter(None, [error.detail, f"In {trigger}."]))
                raise

    def _body(self, trigger: Trigger, old: str, new: str) -> str:
        """Return a trigger's body as SQL that reads the affected rows from the tables `old` and `new`."""
        parts = trigger.parts
        if parts.for_each_row:
            return _for_all_rows(self.context.gateway, trigger, new)
        return parts.body_with_transition_tables(f"SELECT * FROM {old}", f"SELECT * FROM {new}")


def _for_all_rows(gateway: Gateway, trigger: Trigger, rows: str) -> str:
    """Return the SQL that runs a trigger's body for all rows of the table `rows`.

    DuckDB runs it the same way, so the body does not see its effects for earlier rows. It accepts only INSERT and
    DELETE as bodies.
    """
    body = trigger.parts.body
    row = "new" if trigger.parts.event == "INSERT" else "old"
    inserted = parse_insert(body)
    if inserted is not None:
        return _insert(gateway, inserted, f"{rows} AS {row}")
    deleted = parse_dml(body)
    if deleted is None:
        raise InternalError(f"could not parse the body of {trigger}")
    # Select the row as one column, plus those of its columns that a bare name in the body can refer to.
    own, fired = gateway.find_placed(deleted.target), gateway.find_placed(trigger.table[1:])
    taken = {row, *(fold(column.name) for column in own.columns)} if own else {row}
    columns = fired.columns if fired and deleted.source is None else ()
    bare = "".join(
        f", {quote_identifier(column.name)}" for column in columns if fold(column.name) not in taken
    )
    return _delete(deleted, body, f"(SELECT {_ROW} AS {row}{bare} FROM {rows} AS {_ROW}) AS {_ROW}")


def _insert(gateway: Gateway, parts: InsertParts, rows: str) -> str:
    """Rewrite a row trigger's INSERT as one INSERT … SELECT over all the rows that fired it."""
    target = ".".join(map(quote_identifier, parts.name))
    listed = "" if parts.columns is None else f"({', '.join(map(quote_identifier, parts.columns))})"
    head = f"{parts.verb} {target} {'BY NAME' * parts.by_name} {listed}"
    values = typed_rows(gateway, parts) if parts.is_values else None
    if values is None:
        return f"{head} SELECT {_BODY}.* FROM {rows}, LATERAL ({parts.query}\n) AS {_BODY}"
    # Avoid a join, which would evaluate `nextval` and `random` only once for identical rows.
    query = " UNION ALL ".join(f"SELECT {value} FROM {rows}" for value in values)
    return f"{parts.prefix}{head} {query}"


def _delete(parts: DmlParts, body: str, rows: str) -> str:
    """Rewrite a row trigger's DELETE as one DELETE … USING all the rows that fired it."""
    alias = "" if parts.alias is None else f" AS {quote_identifier(parts.alias)}"
    source = "" if parts.source is None else f", {parts.source.text}"
    condition = "" if parts.condition is None else f"\nWHERE {parts.condition.text}"
    return f"{body[: parts.target_end]}{alias} USING {rows}{source}{condition}"
