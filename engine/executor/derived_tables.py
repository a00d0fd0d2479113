"""Protects derived tables from writes. These are mirrors of PostgreSQL and materialized views.

Only its subscription or a refresh may write to such a table. Indexes, sort keys, comments, privileges and resharding
change no rows, and stay allowed. The checks raise errors.Error.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from ..access.roles import RELATION
from ..catalog.capture import rollups_of
from ..catalog.uncommitted import committed_options
from ..errors import Notice, OperationalError, ProgrammingError
from ..gateway.services.access_control import JOBS
from ..gateway.services.sessions import Client
from ..parser.alter import OPTION_ACTIONS, SORT_ACTIONS, Action
from ..parser.classify import ROW_WRITES, StatementKind
from ..parser.literals import selects_literals
from ..parser.mentions import referenced_tables, references_in
from ..parser.statement import Statement
from ..types import fold
from .uncommitted_ddl import owns_uncommitted_ddl, used_names

if TYPE_CHECKING:
    from ..catalog.model import Catalog
    from ..catalog.objects import Table
    from ..catalog.table_options import TableOptions
    from ..gateway.gateway import Gateway
    from .context import Context


REFRESH_ALIAS = '"refresh of a materialized view"'
"""A refresh gives its target this alias, which identifies its statements on whichever node they run."""
ROLLUP_ALIAS = '"rollup of expired rows"'
"""This alias marks the statements of a TTL that run a user's query, and so must not bypass policies."""
TTL_JOB = "TTL"
"""This is the address of the client that deletes expired rows. No remote client can choose its address."""

_MAY_READ = ROW_WRITES | {
    StatementKind.QUERY,
    StatementKind.ROW_LOCKS,
    StatementKind.COPY_TO,
    StatementKind.CREATE_TABLE,
}


def is_write_protected(context: Context, table: Table) -> bool:
    """Return whether a table is write-protected: a materialized view, or a subscription's copy from PostgreSQL.

    A subscription's own session may write such copies.
    """
    catalog = context.gateway.catalog
    is_view = table.key in catalog.options and bool(catalog.options[table.key].query)
    return is_view or (
        not context.connections.is_subscriber and catalog.subscription_of(table.key) is not None
    )


def check_write(context: Context, table: Table, sql: str) -> None:
    """Reject a write to a materialized view or a table replicated from PostgreSQL, even an indirect one.

    A refresh may write the view, and the subscription or the TTL job the table.
    """
    if not is_write_protected(context, table):
        return
    if (owner := context.gateway.catalog.subscription_of(table.key)) is not None:
        if context.client.address == TTL_JOB:
            return
        raise OperationalError(
            f'cannot write to table "{table.name}", which subscription "{owner.name}" maintains',
            sqlstate="55000",
            hint="Write to the publisher instead. DROP SUBSCRIPTION makes its tables writable.",
        )
    if REFRESH_ALIAS not in sql:
        raise ProgrammingError(
            f'cannot change materialized view "{table.name}"',
            sqlstate="42809",
            hint="Change the tables that it reads, and run REFRESH MATERIALIZED VIEW.",
        )
    check_owns(context, table.key)


def check_owns(context: Context, key: tuple[str, str], kind: str = "materialized view") -> None:
    """Refuse a client that does not own a relation."""
    control = context.gateway.access
    role = control.restricted_role(context.client)
    if role is not None and not control.rules.owns(role.name, (RELATION, *key)):
        raise ProgrammingError(f'must be owner of {kind} "{key[1]}"', sqlstate="42501")


def owner_of(gateway: Gateway, table: Table, options: TableOptions) -> Client:
    """Return the client with whose privileges a table's background jobs, such as its TTL, run."""
    name = gateway.catalog.access.owners.get((RELATION, *table.key), "")
    if not name and options.is_trusted:
        return Client()
    return Client(name, JOBS, identity=gateway.access.identity_of(name) if name else "")


def check_statement(context: Context, statement: Statement) -> None:
    """Reject DDL that would break a materialized view, rollup or subscribed table, and reads of unpopulated views.

    This runs before every statement if the catalog has subscriptions or table options.
    """
    catalog = context.gateway.catalog
    if statement.verb in ("CREATE", "ALTER", "DROP") and not statement.is_temporary:
        _check_references(context, statement)
        _check_mirrors(context, statement)
        if statement.kind is StatementKind.ALTER and statement.alteration.action is Action.RENAME:
            for key in ddl_target_keys(context, statement):
                if rollups := rollups_using(catalog, key):
                    raise rollup_dependency(f'rename table "{key[1]}"', min(rollups))
        if statement.kind is StatementKind.CREATE_TABLE:
            for key in () if context.connections.is_subscriber else ddl_target_keys(context, statement):
                _check_replaceable(catalog, key)
    options = catalog.options if owns_uncommitted_ddl(context, catalog) else committed_options(catalog)
    if empty := {key for key, option in options.items() if not option.is_populated}:
        _check_populated(context, statement, empty)


def warn_of_stale_tables(context: Context, statement: Statement, before: Catalog) -> None:
    """Add a warning if a statement has read a table whose replication from PostgreSQL was or is stale."""
    if context.connections.is_subscriber or not before.subscriptions:
        return
    stale = {
        table.key[1]: str(table.stale or f"stale: {subscription.error}")
        for catalog in (before, context.gateway.catalog)
        for subscription in catalog.subscriptions
        for table in subscription.outdated
    }
    for name in used_names(context, statement, stale) if stale and statement.kind in _MAY_READ else ():
        notice = Notice(f'mirrored table "{name}" is {stale[name]}', "01000", severity="WARNING")
        if notice not in context.notices:
            context.notices.append(notice)


def rollups_using(catalog: Catalog, key: tuple[str, str]) -> dict[tuple[str, str], TableOptions]:
    """Return, by key, the options of the rollup tables that read a table, or are that table.

    A rollup table keeps the aggregates of rows that a TTL has deleted.
    """
    return {
        name: options
        for name, options in catalog.options.items()
        if options.rollup_of
        and key
        in {
            name,
            *(
                tuple(map(fold, ("main", *read.name)[-2:]))
                for read in references_in(options.rollup_query).names
            ),
        }
    }


def check_expiry_is_counted(catalog: Catalog, table: Table) -> None:
    """Refuse a TTL whose deletes a view with `keep_expired` would fail to count, due to a join or a cascade."""
    reached = [table.key]
    for key in reached:
        children = [
            table.key
            for table in catalog.listed_tables()
            if any(each.parent_key == key and each.on_delete == "CASCADE" for each in table.foreign_keys)
        ]
        counted = rollups_of(catalog, key) if key == table.key and key not in children else {}
        if others := rollups_using(catalog, key).keys() - {*counted, key}:
            raise rollup_dependency(f'let rows of "{key[1]}" expire uncounted', min(others))
        reached += [child for child in children if child not in reached]


def rollup_dependency(action: str, rollup: tuple[str, str]) -> ProgrammingError:
    """Return the error for DDL that would break a rollup of expired rows."""
    return ProgrammingError(
        f'cannot {action} because rollup table "{rollup[1]}" depends on it',
        sqlstate="2BP01",
        hint="Drop its materialized view, or that table, first. That discards the aggregates of expired rows.",
    )


def _check_references(context: Context, statement: Statement) -> None:
    """Reject a foreign key to a materialized view or a table replicated from PostgreSQL.

    It would block or cascade the deletes of a copy or refresh.
    """
    for name, position in referenced_tables(statement.text):
        if (table := context.gateway.find_listed(name)) and is_write_protected(context, table):
            raise ProgrammingError(
                f'a foreign key cannot refer to "{table.name}", which is a mirror or a materialized view',
                sqlstate="42809",
                position=position,
            )


def _check_replaceable(catalog: Catalog, key: tuple[str, str]) -> None:
    """Refuse CREATE OR REPLACE of a materialized view, a rollup table or a table with a TTL.

    Its options would then apply to rows that they were not meant for.
    """
    if (options := catalog.options.get(key)) is not None:
        reason = "has a TTL" if options.ttl else "is a materialized view" if options.query else "is a rollup"
        raise ProgrammingError(
            f'cannot replace "{key[1]}" because it {reason}',
            sqlstate="42809",
            hint=f"Run ALTER TABLE {key[1]} RESET (ttl) first." if options.ttl else "Drop it first.",
        )


def _check_populated(context: Context, statement: Statement, empty: set[tuple[str, str]]) -> None:
    """Reject a read of an unpopulated view. Matching ignores schemas, so a name that another table shares passes."""
    if (
        statement.kind not in _MAY_READ
        or selects_literals(statement.text)
        or statement.verb in ("DESC", "DESCRIBE", "SHOW")
    ):
        return
    names = {name for _, name in empty}
    if REFRESH_ALIAS in statement.written or statement.kind is StatementKind.CREATE_TABLE:
        names.discard(fold((statement.target or ("",))[-1]))
    for name in used_names(context, statement, names):
        if all(
            table.key in empty for table in context.gateway.catalog.listed_tables() if table.key[1] == name
        ):
            raise OperationalError(
                f'materialized view "{name}" has not been populated',
                sqlstate="55000",
                hint="Use the REFRESH MATERIALIZED VIEW command.",
            )


def _check_mirrors(context: Context, statement: Statement) -> None:
    """Reject DDL on a table that a subscription replicates from PostgreSQL, except for sort keys and options.

    Columns may be altered while the subscription is inactive or cannot copy the table.
    """
    catalog = context.gateway.catalog
    if (
        context.connections.is_subscriber
        or not catalog.subscriptions
        or statement.alteration.action in SORT_ACTIONS | OPTION_ACTIONS
    ):
        return
    keeps_table = statement.kind is StatementKind.ALTER and statement.alteration.action is not Action.RENAME
    for key in ddl_target_keys(context, statement):
        if (owner := catalog.subscription_of(key)) is None:
            continue
        can_be_allowed = keeps_table and key in owner.keys
        if not can_be_allowed or (owner.is_active and not owner.table(key).error):
            raise ProgrammingError(
                f'cannot {statement.verb.lower()} this object because subscription "{owner.name}" '
                f'maintains table "{key[1]}"',
                sqlstate="2BP01",
                hint=f"Run ALTER SUBSCRIPTION {owner.name} DISABLE first."
                if can_be_allowed
                else "Drop the subscription first, or remove the table from the publication and refresh it.",
            )


def ddl_target_keys(context: Context, statement: Statement) -> list[tuple[str, str]]:
    """Return the keys of the tables that a statement may alter, drop, replace or add a trigger to."""
    kind, what, name = statement.kind, statement.object_kind, statement.target
    if kind is StatementKind.DROP and what == "SCHEMA":
        return [
            table.key
            for table in context.gateway.catalog.listed_tables()
            if name and table.key[0] == fold(name[-1])
        ]
    if kind is StatementKind.DROP and what == "TABLE":
        names = statement.listed_names or [name or ("",)]
    elif kind is StatementKind.ALTER or (kind, what) == (StatementKind.CREATE_DEFINITION, "TRIGGER"):
        names = [name or ("",)]
    else:
        names = [name] if name and kind is StatementKind.CREATE_TABLE and statement.or_replace else []
    visible = (name for name in names if name[1:] or fold(name[0]) not in context.temporaries.names)
    return [table.key for name in visible if (table := context.gateway.find_listed(name)) is not None]


def check_is_query(sql: str) -> None:
    """Refuse SQL that cannot define a materialized view."""
    if Statement(sql).kind is not StatementKind.QUERY:
        raise ProgrammingError(
            "a materialized view must be defined by a query that only reads", sqlstate="42P17"
        )
