"""DROP SCHEMA removes a schema.

CASCADE drops the contents in the same catalog change, so after a crash the schema is either intact or entirely gone.
"""

from __future__ import annotations

from ..adapter import duck
from ..catalog.model import Catalog
from ..catalog.objects import Table
from ..errors import ProgrammingError
from ..gateway.connections import SessionConnections
from ..gateway.gateway import Gateway
from ..gateway.results.result import Result
from ..gateway.shards.names import schema_on
from ..parser.statement import Statement
from ..types import fold
from .foreign_keys import check_is_not_parent
from .objects import checkpoint_before_drop, is_elsewhere, run_and_publish
from .sequences import dependents_of
from .tables import finish_drop, without_tables


def drop_schema(gateway: Gateway, connections: SessionConnections, statement: Statement) -> Result:
    """Run a DROP SCHEMA. The caller holds the write lock. Raises errors.Error."""
    sql = statement.text
    name = statement.name
    schema = fold(name[-1])
    if schema == "main" or is_elsewhere(gateway, "SCHEMA", name):
        duck.execute(connections.gateway, sql)
        return Result((), "DROP SCHEMA")
    tables = _tables_of(gateway, schema)
    if tables and not statement.cascades:
        raise ProgrammingError(
            f'Cannot drop entry "{name[-1]}" because there are entries that depend on it.',
            sqlstate="2BP01",
            detail="\n".join(f'table "{table.name}" depends on schema "{name[-1]}".' for table in tables),
            hint="Drop the objects in the schema first, or use DROP SCHEMA … CASCADE.",
        )
    check_is_not_parent(gateway, tables, cascade=True)
    before = gateway.catalog
    checkpoint_before_drop(
        gateway, (known for known in gateway.catalog.definitions if fold(known.schema) == schema)
    )
    changed, owned = without_tables(_without_definitions(gateway, schema), tables)
    run_and_publish(gateway, connections, sql, None, lambda: changed)
    finish_drop(gateway, before, tables, owned)
    numbers = [known.number for known in gateway.catalog.shards]
    with gateway.writing() as transactions, transactions.atomic(numbers) as writers:
        for number, writer in writers.items():
            writer.execute(f"DROP SCHEMA IF EXISTS {schema_on(number, schema)} CASCADE")
    return Result((), "DROP SCHEMA")


def _tables_of(gateway: Gateway, schema: str) -> list[Table]:
    """Return the schema's tables, and tables in other schemas whose defaults use one of its sequences."""
    tables = {table.key: table for table in gateway.catalog.listed_tables() if fold(table.schema) == schema}
    for sequence in gateway.catalog.sequences:
        if fold(sequence.schema) == schema:
            tables |= {table.key: table for table in dependents_of(gateway, sequence)}
    return list(tables.values())


def _without_definitions(gateway: Gateway, schema: str) -> Catalog:
    """Return the catalog without a schema and its definitions and sequences, which the gateway forgets too."""
    changed = gateway.catalog.without_definition("SCHEMA", "main", schema)
    for definition in gateway.catalog.definitions:
        if fold(definition.schema) == schema:
            gateway.views.discard_deferred(definition.key)
            changed = changed.without_definition(definition.kind, definition.schema, definition.name)
    for sequence in gateway.catalog.sequences:
        if fold(sequence.schema) == schema:
            gateway.sequences.forget(sequence)
            changed = changed.without_sequence(sequence.schema, sequence.name)
    return changed
