"""Trigger events describe a write: its table, its operation and the triggers that it fires.

`triggers.py` fires them.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence

from ..catalog.objects import Table
from ..catalog.triggers import Trigger, triggers_of
from ..errors import NotSupportedError
from ..executor.context import Context
from ..gateway.catalog_cache import while_unchanged
from ..gateway.gateway import Gateway
from ..gateway.participants.lookup import participant_of
from ..lazy import dataclass
from ..parser.classify import StatementKind
from ..parser.dml import without_schema
from ..parser.insert import parse_insert
from ..parser.sequences import texts_advancing_sequences
from ..parser.statement import Statement
from ..parser.table_lists import single_table_statement
from ..parser.xmax import query_with_xmax
from ..types import fold, quote_identifier

_EVENTS = {
    StatementKind.INSERT: ("INSERT", "INSERT 0"),
    StatementKind.COPY_FROM: ("INSERT", "COPY"),
    StatementKind.UPDATE: ("UPDATE", "UPDATE"),
    StatementKind.DELETE: ("DELETE", "DELETE"),
    StatementKind.TRUNCATE: ("DELETE", "TRUNCATE"),
    StatementKind.MERGE: ("MERGE", "MERGE"),
}
"""This maps each statement kind to its trigger event and the start of its command tag."""


@while_unchanged(lambda gateway: gateway.catalog)
def triggers_by_table(gateway: Gateway) -> Mapping[tuple[str, str], list[Trigger]]:
    """Return the triggers of each table that has any, in firing order."""
    found: dict[tuple[str, str], list[Trigger]] = {}
    for trigger in sorted(triggers_of(gateway.catalog), key=lambda trigger: fold(trigger.parts.name)):
        found.setdefault(trigger.table[1:], []).append(trigger)
    return found


@dataclass(frozen=True, slots=True)
class Event:
    """An `Event` is a write to one table.

    `name` is `INSERT`, `UPDATE`, `DELETE` or `MERGE`. `triggers` are those that it fires, or all of the table's for a
    MERGE. `head` is its SQL before RETURNING, with numbered parameters. `returning` is the list after that, in which
    the table is called `alias`.
    """

    table: Table
    name: str
    tag: str
    triggers: tuple[Trigger, ...]
    head: str
    returning: str | None
    alias: str

    @property
    def passes_rows(self) -> bool:
        """Return whether a trigger reads the affected rows."""
        return any(
            trigger.parts.for_each_row or trigger.parts.old_table or trigger.parts.new_table
            for trigger in self.triggers
        )

    @property
    def passes_old_rows(self) -> bool:
        """Return whether a trigger reads the old rows of an UPDATE."""
        return self.name == "UPDATE" and any(trigger.parts.old_table for trigger in self.triggers)

    def returning_sql(self, rows: str) -> str:
        """Return the query that evaluates the RETURNING list over the table `rows`."""
        # The subquery hides the staging table's rowid, which could be mistaken for the target's.
        columns = ", ".join(quote_identifier(column.name) for column in self.table.columns)
        return query_with_xmax(self.returning or "", f"SELECT {columns} FROM {rows}", self.alias, rows)

    def validation_sql(self, rows: str) -> str:
        """Return a DELETE … RETURNING on the table `rows`, with which DuckDB can validate the write's RETURNING list.

        Some expressions are valid in a query but not in RETURNING.
        """
        return f"DELETE FROM {rows} AS {quote_identifier(self.alias)} RETURNING {self.returning}"

    def check(self, chain: Sequence[Trigger]) -> None:
        """Raise NotSupportedError for trigger uses that DuckDB rejects. `chain` has the triggers that led here."""
        if not self.triggers:
            return
        if any(trigger in chain for trigger in self.triggers):
            raise NotSupportedError(
                "Recursive trigger chains are not yet supported (trigger cycle detected through"
                f' trigger "{chain[-1].parts.name}" on table "{self.table.name}")',
                hint="Drop one of the triggers.",
            )
        if self.name == "MERGE":
            raise NotSupportedError(
                "MERGE INTO is not supported on tables with triggers",
                hint="Use separate UPDATE, INSERT and DELETE statements in one transaction.",
            )
        parts = parse_insert(self.head) if self.name == "INSERT" else None
        if self.triggers[0].parts.for_each_row:
            if chain and chain[-1].parts.for_each_row:
                raise NotSupportedError(
                    f"FOR EACH ROW {chain[-1]} writes to a table that has its own FOR EACH ROW trigger"
                    " (cascading row triggers are not yet supported)",
                    hint=_STATEMENT_TRIGGER_HINT,
                )
            if self.returning is not None or (parts is not None and parts.handles_conflicts):
                clause = "ON CONFLICT" if self.returning is None else "RETURNING"
                raise NotSupportedError(
                    f"{clause} is not yet supported on tables with FOR EACH ROW triggers",
                    hint=_STATEMENT_TRIGGER_HINT,
                )
        elif self.passes_rows and parts is not None and parts.handles_conflicts and not parts.ignores:
            raise NotSupportedError(
                "ON CONFLICT DO UPDATE is not yet supported with REFERENCING NEW TABLE AS triggers",
                hint="Use separate UPDATE and INSERT statements in one transaction.",
            )


_STATEMENT_TRIGGER_HINT = "Use a FOR EACH STATEMENT trigger with a REFERENCING clause."


def needs_several_statements(context: Context, statement: Statement) -> bool:
    """Return whether a write needs several statements: it fires triggers, or shards cannot evaluate its RETURNING."""
    if has_triggers(context.gateway, statement) or statement.has_queried_returning:
        return True
    remote, sql = context.connections.remote, statement.text
    may_advance = context.temporaries.has_state or context.gateway.sequences.may_advance(sql)
    if (remote is None and not may_advance) or "returning" not in sql.lower():
        return False
    if not sequence_texts(context, sql) and (remote is None or remote.can_evaluate(sql)):
        return False
    return any(defers_returning(context, event) for event in events_of(context.gateway, statement))


def defers_returning(context: Context, event: Event) -> bool:
    """Return whether RETURNING must be evaluated after the write: it advances a sequence, or shards cannot run it.

    DuckDB invalidates its whole instance if RETURNING advances a sequence of another database than the table's.
    """
    participant = participant_of(context.gateway, context.connections, event.table)
    returning = event.returning or ""
    return bool(sequence_texts(context, returning)) or not participant.can_evaluate(returning)


def sequence_texts(context: Context, sql: str) -> list[str]:
    """Return the texts that advance a sequence, among `sql` and the permanent and temporary macros that it calls."""
    own = context.connections.transactions.definitions.temporary_texts
    listed = {
        fold(definition.name): definition.sql
        for definition in context.gateway.catalog.definitions
        if definition.kind == "MACRO"
    }
    return texts_advancing_sequences(sql, listed | own)


def has_triggers(gateway: Gateway, statement: Statement) -> bool:
    """Return whether a write fires any trigger."""
    known = triggers_by_table(gateway)
    if not known or not any(table.key in known for table in _tables(gateway, statement)):
        return False
    return any(event.triggers for event in events_of(gateway, statement))


def events_of(gateway: Gateway, statement: Statement) -> list[Event]:
    """Return an `Event` for each table that a write targets, with its operation and the triggers that it fires."""
    name, tag = _EVENTS[statement.kind]
    head, listed = statement.numbered.head_and_returning
    parts = statement.numbered.change if name in ("UPDATE", "DELETE") else None
    columns = {fold(column) for column in parts.clauses[0].columns or ()} if parts else set()
    known, aliased = triggers_by_table(gateway), parts or statement.insert
    return [
        Event(
            table,
            name,
            tag,
            tuple(trigger for trigger in known.get(table.key, ()) if _fires(trigger, name, columns)),
            single_table_statement("DELETE FROM", (table.schema, table.name)) if tag == "TRUNCATE" else head,
            None if listed is None else without_schema(listed, table.schema, table.name),
            (aliased and aliased.alias) or table.name,
        )
        for table in _tables(gateway, statement)
    ]


def _tables(gateway: Gateway, statement: Statement) -> list[Table]:
    """Return the distinct catalog tables that a write targets. Only a TRUNCATE can have several."""
    several = statement.listed_names if statement.kind is StatementKind.TRUNCATE else None
    found = [gateway.find_placed(name) for name in several or [statement.target or ()] if name]
    return list({table.key: table for table in found if table is not None}.values())


def _fires(trigger: Trigger, event: str, columns: Collection[str]) -> bool:
    """Return whether an event fires a trigger. `columns` are those that an UPDATE sets."""
    listed = trigger.parts.columns
    columns_match = not listed or any(fold(column) in columns for column in listed)
    return event == "MERGE" or (event == trigger.parts.event and columns_match)
