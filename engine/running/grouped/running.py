"""Statements that name a table whose shards are groups: which of the modules beside it runs them.

Promises: a statement that is not understood here is refused; none reads or changes a part of a table.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from ...catalog.model import GroupedTable
from ...errors import Error, NotSupportedError, ProgrammingError, SerializationError
from ...results.result import Result
from ...sql.classify import StatementKind
from ...sql.clauses import parse_create_table
from ...sql.declared_types import as_duckdb
from ...sql.fingerprint import number_parameters
from ...sql.isolation import Isolation
from ...sql.lexer import significant
from ...sql.statement import Statement
from ...sql.target import name_of_target
from ...sql.within import changes_within
from ...storage.rows import HANDED_IN
from ...types import Parameters
from ..context import Context
from ..files.reading_files import reading_files
from ..forwarding.at_primary import unknown_outcome
from ..switches import MovedError
from ..transactions import own_transaction
from .changes import changing, inserting, locking, merging, truncation
from .changes.answering import change_here
from .changes.feeding import run_fed
from .changes.known_inserts import KnownInserts
from .changes.numbering import check_may_draw
from .connections.home import is_primary
from .connections.outdated import MovedPlanError, OutdatedPlanError
from .connections.sessions import GroupSessions, sessions_of
from .definitions import altering, tables
from .definitions.placing import groups_for
from .explaining import explain
from .names.naming import EXPLAINS, find, named, target_of
from .names.own_types import written_out
from .names.views import with_views
from .queries import reading
from .transactions import committing, ending

_READ_ROWS = frozenset(
    {
        StatementKind.QUERY,
        StatementKind.INSERT,
        StatementKind.UPDATE,
        StatementKind.DELETE,
        StatementKind.MERGE,
    }
)
_CHANGES = frozenset(
    {
        StatementKind.INSERT,
        StatementKind.UPDATE,
        StatementKind.DELETE,
        StatementKind.TRUNCATE,
        StatementKind.COPY_FROM,
        StatementKind.MERGE,
        StatementKind.LOCK,
        StatementKind.ROW_LOCKS,
    }
)
_CHANGES_IN_PLACE = frozenset({StatementKind.UPDATE, StatementKind.DELETE, StatementKind.MERGE})
_DEFINES = frozenset(
    {StatementKind.DROP, StatementKind.ALTER, StatementKind.CREATE_INDEX, StatementKind.COMMENT}
)
_FED = frozenset({StatementKind.INSERT, StatementKind.CREATE_TABLE, StatementKind.COPY_TO})
"""Kinds that may take the rows of a query."""


def is_for_groups(context: Context, statement: Statement) -> bool:
    """Whether `run` takes a statement on this node of a cluster, whichever is the primary."""
    if statement.kind is StatementKind.TRANSACTION:
        return ending.is_about_groups(context, statement)
    sessions = context.group_sessions
    has_begun = sessions is not None and bool(sessions.begun)
    if context.at_primary.has_groups or (context.client.node and has_begun):
        return False  # The session at the primary has the transaction in the groups (`definitions/taking_part.py`).
    if has_begun and not is_primary(context):
        _check_defines_none(context, statement)
    if not context.gateway.catalog.grouped:
        return False
    if context.gateway.shared(KnownInserts).has(context, statement.text):
        return True
    statement = with_views(context, statement)
    return statement.kind in _READ_ROWS | _CHANGES | _FED | EXPLAINS and bool(named(context, statement))


def _check_defines_none(context: Context, statement: Statement) -> None:
    if defines_over_groups(context, statement):
        raise NotSupportedError(
            "on this node, DDL on distributed tables must come before any write or lock on them in the "
            "transaction",
            sqlstate="25001",
            hint="Run the DDL first, or connect to the primary.",
        )


def defines_over_groups(context: Context, statement: Statement) -> bool:
    """Whether a definition is about tables over groups. Raises errors.Error."""
    if statement.kind is not StatementKind.CREATE_TABLE:
        return statement.kind in _DEFINES and bool(
            context.gateway.catalog.grouped and named(context, statement)
        )
    made = parse_create_table(as_duckdb(number_parameters(statement.text))[0])
    if made.temporary:
        return False
    return find(context, made.name) is not None or bool(groups_for(context, made))


def run(
    context: Context, statement: Statement, parameters: Parameters, run_here: Callable[[], Result]
) -> Result | None:
    """Run a statement about tables over groups; None for any other. run_here: runs it as one of this database."""
    if statement.kind is StatementKind.TRANSACTION:
        is_ours = parameters is None and ending.is_about_groups(context, statement)
        return ending.transact(context, statement) if is_ours else None
    if not context.gateway.catalog.grouped:
        return None
    written = statement.written
    known = context.gateway.shared(KnownInserts).find(context, statement.text, parameters)
    if known is None:
        statement = with_views(context, statement)
    found = named(context, statement) if known is None else [known[0]]
    if not found:
        return None
    context.connections.transactions.check_usable()
    if statement.kind in _CHANGES and context.connections.transactions.explicit and is_primary(context):
        version = context.gateway.catalog.version
        context.connections.transactions.lock_catalog()  # DDL waits for the transaction, as on one server.
        if context.gateway.catalog.version != version:
            raise MovedError
    if known is None and changes_within(statement.text):
        raise NotSupportedError(
            "a statement with a data-modifying WITH clause cannot use a distributed table",
            hint="Run the write as a separate statement with RETURNING, and use its rows in the next statement.",
        )
    if known is None and (text := written_out(context.gateway, statement.text)) != statement.text:
        statement = statement.in_words(text)
    if statement.kind in _DEFINES:
        return _define(context, statement, found, run_here)
    found = altering.settled(context, found)
    if known is None and _needs_read_locks(context, statement):
        with own_transaction(context):
            return context.run(written, parameters)
    sessions = sessions_of(context)
    sessions.planned.add(found)
    if statement.kind is StatementKind.CHECKPOINT:
        for group in sorted(set(found[0].groups)):
            sessions.execute(group, statement.text, parameters).close()
        return Result((), significant(statement.text)[0].upper)
    if statement.kind in (StatementKind.COPY_TO, StatementKind.CREATE_TABLE) or (
        known is None and statement.kind in _FED and target_of(context, statement) is None
    ):
        return run_fed(context, statement, parameters)
    if statement.kind in _CHANGES_IN_PLACE and _has_target_here(context, statement):
        return change_here(context, statement.text, parameters)
    try:
        if statement.kind is StatementKind.QUERY:
            check_may_draw(context, statement.text)
            ending.check_holds_no_snapshot(context, sessions)
            if not statement.names_files:
                return reading.run_query(context, sessions, found, statement.text, parameters)
            with reading_files(context, statement, parameters) as (readable, given):
                return reading.run_query(context, sessions, found, readable.text, given)
        if statement.kind in EXPLAINS:
            change = partial(_change, context, sessions, parameters=parameters, found=found)
            return explain(context, sessions, found, statement, parameters, change)
        if statement.kind in _CHANGES:
            return _change(context, sessions, statement, parameters, found)
    except BaseException as error:
        if _can_begin_anew(context, sessions, statement, error):
            raise MovedError from None
        if not context.connections.transactions.can_go_back(error):
            sessions.roll_back()  # What is left of the transaction can only be rolled back here, too.
        if isinstance(error, Error) and error.sqlstate == "08006":
            raise _after_loss(context, statement, error) from None
        is_alone = context.connections.transactions.current is None and HANDED_IN not in statement.text
        if not (is_alone and isinstance(error, OutdatedPlanError)):
            raise
        sessions.planned.forget()
        return context.run(written, parameters)
    raise NotSupportedError(
        f"{statement.kind.value.upper()} is not supported for a distributed table",
        hint="Distributed tables support queries, DML and DDL.",
    )


def _can_begin_anew(
    context: Context, sessions: GroupSessions, statement: Statement, error: BaseException
) -> bool:
    """Whether a statement has only found that its tables have moved; then nothing is left of it."""
    if not isinstance(error, MovedError | MovedPlanError):
        return False
    transaction = context.connections.transactions.current
    has_taken_rows = isinstance(error, MovedPlanError) and HANDED_IN in statement.text
    is_untouched = transaction is None or (
        transaction.isolation.sees_anew and not sessions.planned.has_changed_rows
    )
    if has_taken_rows or not is_untouched:
        if isinstance(error, MovedError):
            sessions.roll_back()
            raise SerializationError(error.message, hint="Retry the transaction.")
        return False
    if transaction is None:
        sessions.roll_back()
    sessions.planned.forget()
    return True


def _needs_read_locks(context: Context, statement: Statement) -> bool:
    """Whether it is a change without BEGIN whose reads have to stay as they are until it commits."""
    return (
        context.default_isolation is Isolation.SERIALIZABLE
        and context.connections.transactions.current is None
        and statement.kind in _READ_ROWS & _CHANGES
    )


def _after_loss(context: Context, statement: Statement, error: Error) -> Error:
    """What it means that a connection to a group was lost while rows went there or came: the client's own is not."""
    if context.connections.transactions.explicit is None and statement.kind in _CHANGES:
        return unknown_outcome(error, "40003")
    return SerializationError(
        "transaction aborted: lost the connection to a replication group",
        detail=error.message,
        hint="Nothing was committed. Retry the transaction.",
    )


def _has_target_here(context: Context, statement: Statement) -> bool:
    name = name_of_target(statement.text)
    return name is not None and find(context, name) is None


def _define(
    context: Context, statement: Statement, found: list[GroupedTable], run_here: Callable[[], Result]
) -> Result:
    """A statement that changes or drops what is defined."""
    if statement.kind is not StatementKind.DROP or statement.object_kind == "INDEX":
        return altering.alter(context, statement, found[0])
    if statement.object_kind == "SCHEMA":
        if significant(statement.text)[-1].upper != "CASCADE":
            raise ProgrammingError(
                f'cannot drop the schema because it contains table "{found[0].table.name}"',
                sqlstate="2BP01",
                hint="Drop the objects in the schema first, or use DROP SCHEMA … CASCADE.",
            )
        tables.drop(context, statement, found)
        return run_here()
    if statement.object_kind != "TABLE":
        raise ProgrammingError(
            f'"{found[0].table.name}" is a table', sqlstate="42809", hint="Use DROP TABLE."
        )
    return tables.drop(context, statement, found)


def _change(
    context: Context,
    sessions: GroupSessions,
    statement: Statement,
    parameters: Parameters,
    found: list[GroupedTable],
) -> Result:
    run = partial(_change_in_transaction, context, sessions, statement, parameters, found)
    if statement.kind is StatementKind.TRUNCATE:
        return truncation.truncate(context, found, statement.text, run)
    return run()


def _change_in_transaction(
    context: Context,
    sessions: GroupSessions,
    statement: Statement,
    parameters: Parameters,
    found: list[GroupedTable],
) -> Result:
    sessions.snapshot_of = None
    with context.connections.transactions.changing(statement.text) as transaction:
        transaction.check_may_write(statement.kind.value.upper())
        result = _changed(context, sessions, statement, parameters, found)
        if transaction.implicit:
            if context.gateway.sequences.may_draw(statement.text) and is_primary(context):
                context.gateway.sequences.settle()  # Before the values are out.
            committing.commit_groups(context, sessions, transaction)
        return result


def _changed(
    context: Context,
    sessions: GroupSessions,
    statement: Statement,
    parameters: Parameters,
    found: list[GroupedTable],
) -> Result:
    sql = statement.text
    if statement.kind is StatementKind.TRUNCATE:
        return truncation.empty_tables(context, sessions, found)
    if statement.kind is StatementKind.INSERT:
        return inserting.insert(context, sessions, found[0], statement, parameters)
    if statement.kind is StatementKind.COPY_FROM:
        return inserting.copy(context, sessions, found[0], statement, parameters)
    if statement.kind is StatementKind.MERGE:
        return merging.merge(context, sessions, found[0], sql, parameters)
    if statement.kind is StatementKind.LOCK:
        return locking.lock_tables(context, sessions, found, sql)
    if statement.kind is StatementKind.ROW_LOCKS:
        return locking.select_locking(context, sessions, found, sql, parameters)
    return changing.change_rows(context, sessions, found, sql, parameters)
