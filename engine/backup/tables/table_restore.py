"""RESTORE TABLE restores the database in a scratch folder, then creates and loads the table in one transaction.

The transaction runs in a separate, fully privileged session. The caller needs no privilege on the table, and gains
none. The restore is atomic, even across a crash, and is replicated and archived like any other write. Errors never
reveal row values.

`plan.py` generates the DDL, `history.py` determines the privileges, and `rows.py` copies the rows.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterable, Sequence
from contextlib import closing
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Protocol

from ... import interruption
from ...access.roles import RELATION
from ...adapter import duck
from ...archive.timeline import Timeline
from ...catalog.objects import KeyKind, Table
from ...consensus.coordination.outline import GroupOutline, group_in
from ...ddl.constraint_names import stored_names
from ...ddl.definitions import locked_for_ddl
from ...ddl.local_keys import with_name
from ...errors import DataError, Error, IntegrityError, NotSupportedError, OperationalError, ProgrammingError
from ...executor.context import Context
from ...gateway.gateway import Gateway
from ...gateway.results.result import Result
from ...gateway.services.backups import RestoredTable
from ...gateway.services.sessions import Client
from ...gateway.shards.declarations import declared_constraints
from ...gateway.shards.definitions import constraints_of
from ...parser.lexer import significant
from ...parser.statement import Statement
from ...parser.timestamps import datetime_of
from ...types import Parameters, fold, quote_identifier
from ..clusters import ClusterArchive
from ..lineage import base_for
from ..outlines import outlines_from
from ..point_in_time import Restored, Target, just_before
from ..scratch_database import ScratchDatabase, recheck_cancel, scratch_database
from .former_table import FormerTable, Name, display_name, sql_name, table_key
from .history import TableHistory, catalogs_after
from .plan import Plan
from .rows import load_rows

if TYPE_CHECKING:
    import pyarrow as pa

log = logging.getLogger("duckraft.backup")


class OwnSession(Protocol):
    """This is the part of a session that a table restore uses."""

    context: Context

    def execute(
        self, sql: str, parameters: Parameters = None, rows: pa.RecordBatchReader | None = None
    ) -> Result:
        """Run exactly one statement. Raises errors.Error."""
        ...

    def cancel(self) -> None:
        """Cancel the running statement. This is thread-safe."""
        ...

    def close(self) -> None:
        """Close the session, and roll back its transaction."""
        ...


def restore_table(
    gateway: Gateway,
    open_session: Callable[[Client], OwnSession],
    timelines: Sequence[Timeline],
    target: Target,
    table: Name,
    name: Name | None,
) -> RestoredTable:
    """Recreate a table from the archive as of a target, optionally renamed, in one transaction.

    The result has its name, row count and warnings. `timelines` lists the database's timelines. Raises errors.Error.
    """
    _check_name_available(gateway, name or table, is_own=table_key(name or table) == table_key(table))
    timeline, base = base_for(timelines, target)
    with scratch_database(gateway) as scratch:
        restored = scratch.restore(timeline, base, target)
        with scratch.opened() as past:
            is_distributed = _find(past, table).is_distributed
        groups = _restore_groups(gateway, scratch, timeline, target) if is_distributed else {}
        former, sources = _read_former_table(scratch, groups, table)
        name = name or (former.table.schema, former.table.name)
        history = TableHistory(former)
        history.follow(catalogs_after(restored, timelines[timelines.index(timeline) :], scratch.folder))
        history.follow([gateway.catalog])
        _check_name_available(
            gateway, name, is_own=table_key(name) == table_key(table) and not history.has_successor
        )
        plan = Plan(gateway, former, history, name)
        # Acting as a forwarded session makes the restore fail if this node stops being the primary.
        client = Client(application="restore", node="" if gateway.cluster is None else gateway.cluster.node)
        rows = None
        while rows is None:
            with closing(open_session(client)) as session:
                rows = _try_restore(
                    session, former, plan, name, partial(_load, session, scratch, sources, former, name)
                )
    time_us = max([restored.time_us, *(group.time_us for group in groups.values())])
    return RestoredTable(display_name(name), rows, datetime_of(time_us), plan.notices)


def _restore_groups(
    gateway: Gateway, scratch: ScratchDatabase, timeline: Timeline, target: Target
) -> dict[GroupOutline, Restored]:
    """Restore every replication group to the target time in the scratch folder, and return what each reached.

    All are needed, since any may have decided a commit that the table's groups have only prepared.
    """
    time_us = target.time_us or just_before(timeline, (target.position or 0) + 1).time_us or 0
    for companion in gateway.archive_companions:
        if companion.reached_us() < time_us:
            companion.flush()
    archive = ClusterArchive(timeline, gateway.catalog.archive.key_file or None)
    outlines = outlines_from(timeline, time_us)
    return archive.restore_groups(scratch.path, time_us, outlines, scratch.threads, scratch.memory_limit)


def _read_former_table(
    scratch: ScratchDatabase, groups: Iterable[GroupOutline], name: Name
) -> tuple[FormerTable, list[Path]]:
    """Return a table's definition at the restore target, and the restored directories that have its rows.

    Together they have each row once. Raises OperationalError (55000) if it was being altered or resharded.
    """
    with scratch.opened() as past:
        table = _find(past, name)
        distributed = past.catalog.grouped.get(table.key)
        if distributed is None:
            return FormerTable.of(past, table, past), [scratch.path]
        if distributed.change is not None or table.key in past.catalog.resharding.closed:
            raise OperationalError(
                f'table "{display_name(name)}" was being altered or resharded at that point in time',
                sqlstate="55000",
                hint="Choose a slightly earlier or later one.",
            )
        paths = {group.name.lower(): group_in(scratch.folder, group) for group in groups}
        sources = [paths[group.lower()] for group in sorted(set(distributed.groups))]
        with scratch.opened(sources[0]) as source:
            return FormerTable.of(past, table, source), sources[: 1 if table.is_reference else None]


def _check_name_available(gateway: Gateway, name: Name, *, is_own: bool) -> None:
    """Raise ProgrammingError (42P07) if the name for a restored table is taken, or a view or macro mentions it.

    Mentions are allowed with `is_own`: it is the table's original name, and no other table has had it since.
    """
    if (RELATION, *table_key(name)) in gateway.catalog.objects():
        raise ProgrammingError(
            f'cannot restore "{display_name(name)}": it already exists',
            sqlstate="42P07",
            hint=f"Use another name: RESTORE TABLE … AS {quote_identifier(f'{name[1]}_before')}",
        )
    # A view whose table was dropped would expose the restored table, with the privileges of the view's owner.
    for definition in () if is_own else gateway.catalog.definitions:
        named = {fold(lexeme.string or lexeme.identifier) for lexeme in significant(definition.sql)}
        if definition.kind not in ("SCHEMA", "TYPE") and fold(name[1]) in named:
            raise ProgrammingError(
                f'the name "{name[1]}" is used in the {definition.kind.lower()} "{definition.name}"',
                sqlstate="42P07",
                hint="Restore the table under another name, then rename it.",
            )


def _find(past: Gateway, table: Name) -> Table:
    """Return a table of the restored database. Raises ProgrammingError (42P01) if it did not exist then."""
    found = past.catalog.listed_table(*table)
    if found is None:
        raise ProgrammingError(
            f'table "{display_name(table)}" did not exist at that point in time',
            sqlstate="42P01",
            hint="SHOW COMMITS OF table shows when it was created or dropped.",
        )
    return found


def _try_restore(
    session: OwnSession, former: FormerTable, plan: Plan, name: Name, load: Callable[[], int]
) -> int | None:
    """Restore the table in one transaction, and return its row count.

    If an optional statement fails, remove it from the plan and return None, so that the caller retries.
    """
    with interruption.wake_on_cancel(session.cancel):
        session.execute("BEGIN")
        if session.context.gateway.groups is not None:
            session.context.nodes.in_groups().adopted = session.context.connections.transactions.current
        for sql in plan.statements:
            _run_ddl(session, sql)
        if table_key(name) in session.context.gateway.catalog.grouped:
            _restore_group_layout(session, former, plan, name)
        rows = load()
        for addition in plan.additions:
            try:
                session.execute(addition.sql).close()
            except (IntegrityError, NotSupportedError, ProgrammingError) as error:
                why = (
                    "some referenced rows no longer exist"
                    if isinstance(error, IntegrityError)
                    else error.message
                )
                plan.additions.remove(addition)
                plan.notices.append(addition.skip_warning(why))
                return None
        _restore_metadata(session.context, former, plan, name)
    recheck_cancel()
    interruption.forbid_cancel()
    session.execute("COMMIT")
    return rows


def _run_ddl(session: OwnSession, sql: str) -> None:
    """Run one DDL statement of a restore, and quote it in the detail of any error."""
    try:
        session.execute(sql).close()
    except Error as error:
        error.position = None
        error.detail = f"Nothing was restored. Failed statement: {sql}"
        raise


def _restore_group_layout(session: OwnSession, former: FormerTable, plan: Plan, name: Name) -> None:
    """Restore the constraint names of an empty distributed table, and its former assignment of keys to groups."""
    gateway, alter = session.context.gateway, f"ALTER TABLE {sql_name(name)}"
    with gateway.internal_connection() as connection:
        created = constraints_of(connection, gateway.catalog.table_of(table_key(name)))
    for constraint, given in zip(created, former.constraint_names(created), strict=True):
        if given and given != constraint.name:
            _run_ddl(
                session,
                f"{alter} RENAME CONSTRAINT {quote_identifier(constraint.listed)} TO {quote_identifier(given)}",
            )
    if plan.layout is not None:
        with locked_for_ddl(session.context, Statement("GRANT")):
            now = gateway.catalog.grouped[table_key(name)]
            catalog = gateway.catalog.with_distributed(replace(now, groups=plan.layout.groups))
            gateway.views.publish(catalog.with_table(replace(now.table, strategy=former.table.strategy)))


def _load(
    session: OwnSession, scratch: ScratchDatabase, sources: Sequence[Path], former: FormerTable, name: Name
) -> int:
    """Copy the rows from each restored database into the new table, and return their total count.

    Data and constraint errors are replaced by ones that reveal no values.
    """

    def load(source: Path) -> int:
        with scratch.opened(source) as past:
            return load_rows(session.context.gateway, past, former, scratch.folder, session.execute, name)

    try:
        return sum(map(load, sources))
    except (DataError, IntegrityError) as error:
        log.warning('the rows of "%s" cannot be restored: %s', display_name(name), error.message)
        raise type(error)(
            f'the restored rows of "{display_name(name)}" no longer satisfy its restored definition',
            sqlstate=error.sqlstate,
            hint="A macro that the table calls may have changed. See the server log for the row.",
        ) from None


def _restore_metadata(context: Context, former: FormerTable, plan: Plan, name: Name) -> None:
    """Set a restored table's privileges, constraint names, replication mode and pinning in the catalog.

    Its DDL does not set them. This is part of the restore's transaction.
    """
    gateway = context.gateway
    with (
        locked_for_ddl(context, Statement("GRANT")),
        gateway.internal_connection() as connection,
    ):
        catalog = gateway.catalog
        access, created, table = catalog.access, catalog.objects(), catalog.table_of(table_key(name))
        for target, privileges in plan.privileges.items():
            access = privileges.given(target, access) if target in created else access
        table = replace(
            _with_constraint_names(connection, former, table),
            replication=former.table.replication,
            is_pinned=former.table.is_pinned,
        )
        gateway.views.publish(catalog.with_table(table).with_access(access))


def _with_constraint_names(connection: duck.Connection, former: FormerTable, table: Table) -> Table:
    """Return the restored table with the names that users had given its CHECK and per-shard unique constraints."""
    created = [constraint for constraint, _ in declared_constraints(connection, table)]
    names = former.constraint_names(created)
    if not table.has_bare_shards:
        return replace(table, constraint_names=stored_names(names))
    of_keys = (name for constraint, name in zip(created, names, strict=True) if constraint.kind != "CHECK")
    of_checks = (name for constraint, name in zip(created, names, strict=True) if constraint.kind == "CHECK")
    keys = (
        with_name(key, name)
        if key.declaration and key.kind is not KeyKind.INDEX and (name := next(of_keys))
        else key
        for key in table.unique_keys
    )
    return replace(table, unique_keys=tuple(keys), constraint_names=stored_names(of_checks))
