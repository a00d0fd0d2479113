"""What the catalog says of a table over groups whose name another table wants, or that is dropped.

Leaves to others: what the groups do about it (`running/distributed`).
"""

from __future__ import annotations

from ...catalog.model import Catalog, GroupedTable, Stray, Table
from ...errors import ProgrammingError
from ...gateway.gateway import Gateway
from ...gateway.names import check_name
from ...sql.clauses import CreateTable


def is_wanted(gateway: Gateway, create: CreateTable) -> bool:
    """Whether a table is to be made: not if IF NOT EXISTS finds one, over groups or not.

    Raises ProgrammingError or NotSupportedError for a name that it cannot have.
    """
    schema, name = gateway.schema_and_name(create.name)
    is_over_groups = (schema.lower(), name.lower()) in gateway.catalog.grouped
    if create.if_not_exists and (is_over_groups or gateway.catalog.table(schema, name) is not None):
        return False
    if is_over_groups and not create.or_replace:
        raise ProgrammingError(
            f'Table with name "{name}" already exists!',
            sqlstate="42P07",
            hint="DROP it first, or use CREATE OR REPLACE TABLE or CREATE TABLE IF NOT EXISTS.",
        )
    check_name(gateway, schema, name, or_replace=create.or_replace)
    return True


def aside_name(table: Table) -> str:
    """What groups call a table while they still have the one that it replaces."""
    return f"duckraft replacement {table.version}"


def given_up(catalog: Catalog, one: GroupedTable) -> Catalog:
    """The catalog without a table over groups, and with the note that these are to drop it."""
    names = [one.table.name] if one.change is None else [one.table.name, aside_name(one.table)]
    left = {Stray(group, one.table.schema, name) for group in one.groups for name in names}
    return catalog.without_grouped(one).with_strays(catalog.strays | left)
