"""Groups receive copies of the macros used in their defaults, constraints, generated columns and indexes.

A group gets a macro before the first DDL that calls it. When such a macro is replaced or dropped, each of its tables
has a pending change until its groups agree with the catalog. A copy that no table calls any more is never used, since
coordinators expand the macros in other statements. It could shadow a built-in function once its macro is gone, so such
a macro is dropped in all groups that have tables, and the remaining groups drop it before they get a table.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING

from ....access.native import native_names
from ....catalog.model import Catalog
from ....catalog.objects import Definition, DistributedDdl, DistributedTable
from ....errors import DataError, Error, IntegrityError, NotSupportedError, ProgrammingError
from ....executor.remote.group_sessions import GroupSessions, groups_of
from ....gateway.schema.user_types import inline_user_types
from ....gateway.shards.stub_tables import index_names
from ....node_requests import Execute, Macros
from ....parser.mentions import references_in
from ....parser.references import ReferenceKind
from ....parser.target import find_target, name_of_target
from ....tasks import complete
from ....types import fold, quote_identifier
from .catalog_sync import fetch_table_ddl, refresh

if TYPE_CHECKING:
    from ....executor.context import Context
    from ....gateway.gateway import Gateway

_DROP = "DROP MACRO IF EXISTS"


def share_macros(context: Context, groups: Iterable[str], sql: str) -> None:
    """Give groups the macros that DDL for one of their tables calls. Raises errors.Error."""
    gateway, catalog = context.gateway, context.gateway.catalog
    macros = _macros(catalog, _called_functions(sql)) if gateway.has_macros else []
    for macro in macros:
        check_macro(macro.name, macro.sql)
    for group in sorted(set(groups).difference(groups_of(context.session))):
        _drop_stale(gateway, context.nodes.in_groups(), group)
    for macro in macros:
        current = {
            group for distributed in tables_calling(catalog, macro.name) for group in distributed.groups
        }
        for group in sorted(set(groups) - current):
            _create(gateway, context.nodes.in_groups(), group, macro)


def _drop_stale(gateway: Gateway, sessions: GroupSessions, group: str) -> None:
    """Drop a group's copies of macros that the catalog no longer has and that shadow built-in functions."""
    request = Macros() if sessions.open_group(group).has_batch_requests else Execute(Macros.sql)
    for schema, name in complete(sessions.submit(group, request, is_harmless=True)).fetchall():
        is_gone = all(
            definition.key != ("MACRO", fold(schema), fold(name))
            for definition in gateway.catalog.definitions
        )
        if is_gone and fold(name) in native_names().scalars:
            sessions.execute(group, macro_change(schema, name).sql).close()


def tables_calling(catalog: Catalog, name: str) -> list[DistributedTable]:
    """Return the distributed tables that call the function `name`, directly or through macros."""

    def calls_it(distributed: DistributedTable) -> bool:
        names = _called_functions(*distributed.made_by)
        return fold(name) in names | _called_functions(*(macro.sql for macro in _macros(catalog, names)))

    return list(filter(calls_it, catalog.grouped.values()))


def check_macro(name: str, sql: str) -> None:
    """Raise NotSupportedError if a macro uses a sequence or a table, so that groups cannot evaluate it."""
    if any(
        reference.sort in (ReferenceKind.SEQUENCE, ReferenceKind.RELATION)
        for reference in references_in(sql).names
    ):
        raise NotSupportedError(
            f'a distributed table cannot call macro "{name}", which uses a sequence or a table',
            hint="Call nextval directly in the column's DEFAULT.",
        )


def macro_change(schema: str, name: str) -> DistributedDdl:
    """Return a pending change that replaces a macro with the catalog's, or drops it if the catalog has none."""
    return DistributedDdl(f"{_DROP} {quote_identifier(schema)}.{quote_identifier(name)}")


def is_macro_change(change: DistributedDdl) -> bool:
    """Return whether a table's pending schema change replaces or drops a macro in its groups."""
    return change.sql.startswith(_DROP)


def update_macro(
    gateway: Gateway, sessions: GroupSessions, distributed: DistributedTable, change: DistributedDdl
) -> Error | None:
    """Replace or drop a macro in a table's groups to match the catalog, and end the table's pending change.

    A group drops the indexes that it cannot rebuild. The other groups then drop them too, and its error is returned
    instead of None. This is idempotent. Raises errors.Error.
    """
    schema, name = map(fold, name_of_target(change.sql) or ())
    groups, macros, failure = sorted(set(distributed.groups)), _macros(gateway.catalog, {name}), None
    is_called = any(
        other.table.key == distributed.table.key for other in tables_calling(gateway.catalog, name)
    )
    for group in groups:
        if name in native_names().scalars:
            _drop_stale(gateway, sessions, group)  # Without a copy, even DROP IF EXISTS fails for this name.
        elif all(macro.key[1:] != (schema, name) for macro in macros):
            sessions.execute(group, change.sql).close()
        for macro in macros if is_called else ():
            try:
                _create(gateway, sessions, group, macro)
            except (DataError, IntegrityError, ProgrammingError) as error:
                if group in sessions.begun:
                    raise
                failure = error
    indexes = {group: index_names(fetch_table_ddl(sessions, group, distributed.table)) for group in groups}
    for group, names in indexes.items():
        for index in names - set.intersection(*indexes.values()):
            sessions.execute(
                group, f"DROP INDEX {quote_identifier(distributed.table.schema)}.{quote_identifier(index)}"
            ).close()
    refresh(gateway, sessions, distributed)
    return failure


def _create(gateway: Gateway, sessions: GroupSessions, group: str, macro: Definition) -> None:
    """Create or replace a macro in a group, creating its schema there if necessary."""
    schema, (_, _, end) = quote_identifier(macro.schema), find_target(macro.sql) or ((), 0, 0)
    sql = f"CREATE OR REPLACE MACRO {schema}.{quote_identifier(macro.name)}{macro.sql[end:]}"
    for text in (f"CREATE SCHEMA IF NOT EXISTS {schema}", inline_user_types(gateway, sql)):
        sessions.execute(group, text, is_harmless=True).close()


def _macros(catalog: Catalog, names: set[str]) -> list[Definition]:
    """Return the macros with these case-folded names, each after the macros that it calls."""
    seen: set[Definition] = set()

    def visit(called: set[str]) -> Iterator[Definition]:
        for definition in catalog.definitions:
            if definition.kind == "MACRO" and fold(definition.name) in called and definition not in seen:
                seen.add(definition)
                yield from visit(_called_functions(definition.sql))
                yield definition

    return list(visit(names))


def _called_functions(*texts: str) -> set[str]:
    """Return the case-folded names of the functions that these statements call."""
    used = (reference for text in texts for reference in references_in(text).names)
    return {fold(reference.name[-1]) for reference in used if reference.sort is ReferenceKind.FUNCTION}
