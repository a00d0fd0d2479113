"""Detects translated SQL that is stale, because the table definitions that it was translated for have changed.

The translation of PostgreSQL's SQL depends on the catalog: operand types select operators, and lengths and identity
columns become checks. DDL can commit after the translation and before the statement has its locks. Such a statement is
rejected before it has any effect, and the caller translates it again.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from ..gateway.connections.referenced_names import reachable_tables

if TYPE_CHECKING:
    from ..catalog.model import Catalog
    from ..parser.statement import Statement
    from .statement_state import Translated


def has_same_definitions(before: Catalog, now: Catalog) -> bool:
    """Return whether no DDL separates two catalogs. A change of an identity column keeps the catalog version."""
    return before is now or (before.version == now.version and _identities(before) == _identities(now))


def is_outdated(translated: Translated | None, now: Catalog, statement: Statement) -> bool:
    """Return whether DDL has changed a statement's tables since it was translated from PostgreSQL's dialect."""
    if translated is None or has_same_definitions(translated.catalog, now):
        return False
    before = translated.catalog
    owners = {owner for owner, *_ in _identities(before) ^ _identities(now)}
    changed = [
        table
        for table in now.listed_tables()
        if table.key in owners or table != before.listed_table(*table.key)
    ]
    return statement.written == translated.text and bool(reachable_tables(translated.text, now, changed))


def _identities(catalog: Catalog) -> set[tuple[object, ...]]:
    """Return the owning table, sequence key and identity kind of each identity column."""
    return {
        (sequence.owner, sequence.key, sequence.identity)
        for sequence in catalog.sequences
        if sequence.identity
    }
