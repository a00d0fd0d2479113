"""A subscription's tables are compared with the publisher's catalog, and migrated to match it.

The stream carries no DDL, and the catalog may be ahead of it. That is harmless: a column that is added early has the
value that old rows will have, and any other change makes its table stale until a copy of a later snapshot.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator
from contextlib import suppress
from dataclasses import replace
from functools import partial

from ...access.roles import RELATION
from ...catalog.subscriptions import MirroredTable, SourceTable, Subscription
from ...errors import Error, LockTimeoutError, ProgrammingError
from ...parser.mentions import identifiers
from ...types import quote_identifier
from ..sessions import LocalSession
from . import publications, records, schema
from .connection import Connection
from .failures import TableError, is_permanent, schema_change_error, table_errors
from .progress import Progress

_Step = Callable[[], None]
_GONE = "it was dropped, or removed from the publication"
_FORMER_NAME = "the former name of a mirrored table"


def match_sources(
    subscription: Subscription, published: dict[int, SourceTable]
) -> dict[tuple[str, str], SourceTable]:
    """Return the published PostgreSQL table for each mirror table that still has one.

    They are matched by name, since a table may have been swapped in, or else by OID.
    """
    oids = {table.key: table.source.oid for table in subscription.tables}
    # Several published names may fold to one here. The table's own source then comes last, and stays.
    ordered = sorted(published.values(), key=lambda source: oids.get(schema.local_key(source)) == source.oid)
    found = {key: source for source in ordered if (key := schema.local_key(source)) in oids}
    taken = {source.oid for source in found.values()}
    for table in sorted(subscription.tables, key=lambda mirrored: mirrored.is_gone):
        if table.key not in found and table.source.oid in published.keys() - taken:
            found[table.key] = published[table.source.oid]
            taken.add(table.source.oid)
    return found


def new_table(session: LocalSession, published: SourceTable) -> MirroredTable:
    """Return the catalog record for a newly published table. Raises errors.Error if it cannot be mirrored."""
    catalog, name = session.context.gateway.catalog, schema.local_name(published)
    schema.check_names([published])
    if (other := catalog.subscription_of(schema.local_key(published))) is not None:
        raise ProgrammingError(
            f'table "{published.name}" is already mirrored by subscription "{other.name}"', sqlstate="42710"
        )
    is_missing = catalog.listed_table(*name) is None
    table = MirroredTable(
        *name, published, 0, published.last_number, is_missing, keeps_rows=published.omits_deletes
    )
    if not is_missing:
        schema.target_of(catalog, table)
    return table


class Migrations:
    """This follows schema changes during one attempt of a worker. Its methods raise errors.Error.

    `copying` returns the keys of the tables being copied, whose records only the copier may change.
    """

    def __init__(
        self,
        session: LocalSession,
        connection: Connection,
        name: str,
        progress: Progress,
        copying: Callable[[], Collection[tuple[str, str]]],
    ) -> None:
        self._session, self._gateway = session, session.context.gateway
        self._connection, self._name, self._progress, self._copying = connection, name, progress, copying

    def has_pending(self) -> bool:
        """Return whether the publisher's catalog has table changes that the mirror has yet to follow."""
        with publications.catalog_snapshot(self._connection):
            return bool(list(self._steps()))

    def follow(self) -> None:
        """Add, alter, rename, drop or mark as stale the local tables, to match the publisher's catalog.

        The session must have no transaction, in which DDL would copy the tables.
        """
        self._session.execute("SET lock_timeout = '2s'").close()
        with publications.catalog_snapshot(self._connection):
            while steps := list(self._steps()):
                for step in steps:
                    step()
        self._session.execute("RESET lock_timeout").close()

    def _steps(self) -> Iterator[_Step]:
        """Yield an action for each changed or newly published table, and record which cannot be mirrored."""
        copying = self._copying()
        subscription = records.find(self._gateway, self._name)
        published = publications.published_tables(self._connection, subscription)
        sources, unmirrored = match_sources(subscription, published), []
        for table in subscription.tables:
            if table.key not in copying and (step := self._step(subscription, table, sources.get(table.key))):
                yield step
        taken, keys = {source.oid for source in sources.values()}, set[tuple[str, str]]()
        for current in (source for source in published.values() if source.oid not in taken):
            try:
                table = new_table(self._session, current)
            except Error as error:
                unmirrored.append(error.message)
                continue
            if subscription.stops_on_change or table.key in keys or not self._is_name_available(table.key):
                unmirrored.append(
                    f'published table "{current.name}" is not mirrored until REFRESH PUBLICATION'
                )
            else:
                keys.add(table.key)
                yield partial(self._add, table)
        self._progress.unmirrored = unmirrored

    def _step(
        self, subscription: Subscription, table: MirroredTable, current: SourceTable | None
    ) -> _Step | None:
        """Return the action that adapts a table to its current source, or None if it needs none.

        Changes of metadata alone are recorded at once. Raises TableError if the subscription stops on this change.
        """
        reason = _GONE if current is None else schema.conflict_reason(table.source, current)
        if reason and subscription.stops_on_change and (table.is_streamed or current is None):
            raise schema_change_error(self._name, table, reason)
        if current is None:
            return None if table.is_gone else partial(self._remove, table)
        if table.is_gone:
            return partial(self._mark_stale, table, "it was published again")
        if not table.is_streamed:
            return None
        if reason := reason or self._unpublished_change(table.source, current):
            return partial(self._mark_stale, table, reason)
        if current.columns != table.source.columns:
            return partial(self._add_columns, table, current)
        if current.name != table.source.name and not subscription.stops_on_change:
            return partial(self._rename, table, current)
        if current != table.source:
            records.put_table(self._gateway, self._name, table.with_source(current))
        return None

    def _unpublished_change(self, before: SourceTable, current: SourceTable) -> str:
        """Return why rows may have changed without a message in the stream, or "" if there is no such sign."""
        if before.membership != current.membership:
            return "it was published anew"
        # An earlier release wrote this record, without the fields that are compared below.
        if not before.columns_version:
            return ""
        if before.options_version != current.options_version:
            return "the options of its publication were changed"
        if before.storage != current.storage and before.columns_version != current.columns_version:
            return "ALTER TABLE has rewritten its rows"
        if not {*before.partitions} <= {*current.partitions}:
            return "a partition was detached, dropped, truncated or rewritten"
        added = sorted({*current.leaves} - {*before.leaves})
        is_attached = added and not publications.began_empty(self._connection, current, added)
        return "a partition was attached" if is_attached else ""

    def _mark_stale(self, table: MirroredTable, reason: str, *, is_gone: bool = False) -> None:
        """Mark a table as stale in the catalog, with a reason, which takes it out of the stream."""
        records.put_table(
            self._gateway, self._name, table.marked_stale(reason, self._progress.as_of_us, is_gone=is_gone)
        )

    def _add_columns(self, table: MirroredTable, current: SourceTable) -> None:
        """Add a source's new columns to the local table, or mark it as stale if that needs a new copy."""
        with suppress(TableError, LockTimeoutError), table_errors(self._name, table):
            schema.check_names([current])
            if schema.add_columns(self._session, self._connection, table, current):
                followed = table.with_source(replace(current, name=table.source.name))
                records.put_table(self._gateway, self._name, followed)
                return
        self._mark_stale(
            table.marked_stale("", self._progress.as_of_us).with_former_columns(current),
            "its columns have changed",
        )

    def _add(self, table: MirroredTable) -> None:
        """Add a newly published table to the subscription as not yet copied, so that the copy thread creates it.

        If a user takes the name first, no row is erased.
        """
        self._drop_former_name_view(table.key)
        records.put_table(self._gateway, self._name, replace(table, stale=schema.NEW, keeps_rows=True))

    def _remove(self, table: MirroredTable) -> None:
        """Mark a mirror table as having no source.

        If PostgreSQL has dropped the source and the subscription created the mirror, drop that too, unless local work
        would be lost.
        """
        self._mark_stale(table, _GONE, is_gone=True)
        if (
            table.is_created
            and not self._has_local_additions(table)
            and not publications.exists(self._connection, table.source)
        ):
            with suppress(LockTimeoutError, ProgrammingError):
                self._session.execute(f"DROP TABLE IF EXISTS {schema.sql_name(table)}").close()
                records.update(
                    self._gateway, self._name, lambda subscription: subscription.without_table(table.key)
                )

    def _has_local_additions(self, mirrored: MirroredTable) -> bool:
        """Return whether dropping a mirror could lose local rows, dependents, grants, indexes or a sort key."""
        catalog, relation = self._gateway.catalog, (RELATION, *mirrored.key)
        if (table := catalog.listed_table(*mirrored.key)) is None:
            return False
        if not mirrored.source.columns_version:  # An earlier release has not recorded whether it keeps rows.
            return True
        access, texts = catalog.access, [definition.sql for definition in catalog.definitions]
        is_used = mirrored.key[1] in identifiers(
            "\n".join([*texts, *(options.query for options in catalog.options.values())])
        )
        has_rules = (
            relation in access.grants or relation in access.row_security or access.columns_of(relation)
        )
        return bool(
            mirrored.keeps_rows
            or is_used
            or has_rules
            or table.sort_key
            or schema.indexes(self._session, mirrored)
        )

    def _rename(self, table: MirroredTable, current: SourceTable) -> None:
        """Rename a table, and leave a view under its old name. If that is not possible, it keeps its name."""
        renamed, old = replace(table, name=current.name), schema.sql_name(table)
        try:
            if self._is_name_available(renamed.key):
                self._drop_former_name_view(renamed.key)
                self._session.execute(f"ALTER TABLE {old} RENAME TO {quote_identifier(current.name)}").close()
                table = renamed  # The catalog has renamed its record with it.
                query = f'SELECT * FROM {schema.sql_name(renamed)} AS "{_FORMER_NAME}"'
                self._session.execute(f"CREATE VIEW {old} WITH (security_invoker) AS {query}").close()
                self._session.execute(f"GRANT SELECT ON {old} TO PUBLIC").close()
        except Error as error:
            if not is_permanent(error) and not isinstance(error, LockTimeoutError):
                raise
        records.put_table(self._gateway, self._name, table.with_source(current))

    def _is_name_available(self, key: tuple[str, str]) -> bool:
        """Return whether a relation name is unused, or used only by the view that a rename left behind."""
        return (RELATION, *key) not in self._gateway.catalog.objects() or self._is_former_name(key)

    def _is_former_name(self, key: tuple[str, str]) -> bool:
        """Return whether a name is that of the view left behind when a mirrored table was renamed."""
        return any(
            definition.key == ("VIEW", *key) and _FORMER_NAME in definition.sql
            for definition in self._gateway.catalog.definitions
        )

    def _drop_former_name_view(self, key: tuple[str, str]) -> None:
        """Drop the view that a rename left under this name, if any, so that a table can take the name."""
        if self._is_former_name(key):
            self._session.execute(f"DROP VIEW {'.'.join(map(quote_identifier, key))}").close()
