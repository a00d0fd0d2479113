"""User-given constraint names, which DuckDB discards, are tracked by their position in the table."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from itertools import repeat

from ..adapter import duck
from ..catalog.objects import Table
from ..gateway.gateway import Gateway
from ..gateway.shards.declarations import local_constraints
from ..gateway.shards.definitions import constraints_of
from ..parser.alter import Alteration
from ..parser.constraints import constraint_names_in


def stored_names(names: Iterable[str]) -> tuple[str, ...]:
    """Return constraint names as the catalog stores them: as a tuple, which is empty if all are unnamed."""
    found = tuple(names)
    return found if any(found) else ()


def names_after(
    gateway: Gateway, connection: duck.Connection, table: Table, alteration: Alteration
) -> tuple[str, ...]:
    """Return the constraint names after an ALTER TABLE. `connection` must see the altered table."""
    added = constraint_names_in(alteration.item) if alteration.item else []
    if not table.constraint_names and not any(added):
        return ()
    with gateway.internal_connection() as before:
        texts = [constraint.text for constraint in constraints_of(before, table)]
    now = [constraint.text for constraint in constraints_of(connection, table)]
    known = [*table.constraint_names, *repeat("", len(texts) - len(table.constraint_names))]
    if len(now) == len(texts) and not alteration.item:
        return stored_names(known)  # Renaming a column may have changed the constraints' SQL.
    named, new = dict(zip(texts, known, strict=True)), iter(added)
    return stored_names(named[text] if text in named else next(new, "") for text in now)


def with_key_positions_updated(gateway: Gateway, connection: duck.Connection, table: Table) -> Table:
    """Return a table with its unique keys' positions among its CHECK constraints updated after a DROP.

    This preserves the declared order of constraints. `connection` must see the uncommitted DROP.
    """
    if not any(declared.checks_before for _, declared in local_constraints(table)):
        return table
    left = {constraint.text for constraint in constraints_of(connection, table)}
    with gateway.internal_connection() as before:
        stays = [constraint.text in left for constraint in constraints_of(before, table)]
    keys = (
        replace(key, declaration=replace(declared, checks_before=sum(stays[: declared.checks_before])))
        if (declared := key.declaration)
        else key
        for key in table.unique_keys
    )
    return replace(table, unique_keys=tuple(keys))
