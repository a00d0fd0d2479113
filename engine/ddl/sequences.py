"""CREATE, DROP and ALTER SEQUENCE manage sequences. Each is a DuckDB sequence at the gateway plus a catalog entry.

A sequence cannot be dropped before a table that uses or owns it. `gateway/sequences/blocks.py` tracks its position, and
`dml/insert.py` evaluates the defaults that use it.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

from ..adapter import duck
from ..catalog.model import Catalog
from ..catalog.objects import Sequence, Table
from ..errors import ProgrammingError
from ..gateway.connections import SessionConnections
from ..gateway.gateway import Gateway
from ..gateway.results.result import Result
from ..gateway.shards.definitions import defaults_of
from ..parser.sequences import sequence_names, unmask_nextval
from ..parser.statement import Statement
from ..types import fold
from .objects import run_and_publish
from .sequence_options import change_options
from .tables import drop_tables

_Key = tuple[str, str]


def create_sequence(gateway: Gateway, connections: SessionConnections, statement: Statement) -> Result:
    """Run a CREATE SEQUENCE. The caller holds the write lock. Raises errors.Error."""
    sql = statement.text
    name = statement.name
    if statement.is_temporary or gateway.is_elsewhere(name):
        duck.execute(connections.gateway, sql)
        return Result((), "CREATE SEQUENCE")
    sequence = Sequence(*gateway.schema_and_name(name), sql)
    existing = gateway.catalog.sequence(sequence.schema, sequence.name)
    if existing is not None and statement.if_exists:
        return Result((), "CREATE SEQUENCE")
    if existing is not None and statement.or_replace:
        _check_dependents(existing, dependents_of(gateway, existing))
    catalog = gateway.catalog
    if existing is not None:
        catalog = catalog.without_sequence(sequence.schema, sequence.name)
    run_and_publish(gateway, connections, sql, None, lambda: catalog.with_sequence(sequence))
    gateway.sequences.forget(sequence)
    return Result((), "CREATE SEQUENCE")


def drop_sequence(gateway: Gateway, connections: SessionConnections, statement: Statement) -> Result:
    """Run DROP SEQUENCE. CASCADE also drops the tables that use it, as in DuckDB.

    The caller holds the write lock. Raises errors.Error.
    """
    sql = statement.text
    name = statement.name
    sequence = (
        None if gateway.is_elsewhere(name) else gateway.catalog.sequence(*gateway.schema_and_name(name))
    )
    if sequence is None:
        duck.execute(connections.gateway, sql)
        return Result((), "DROP SEQUENCE")
    dependents = dependents_of(gateway, sequence)
    changed = gateway.catalog.without_sequence(sequence.schema, sequence.name)
    if dependents and statement.cascades:
        drop_tables(gateway, dependents, changed)
        gateway.sequences.drop(sequence)
    else:
        _check_dependents(sequence, dependents)
        run_and_publish(gateway, connections, sql, None, lambda: changed)
        gateway.sequences.forget(sequence)
    return Result((), "DROP SEQUENCE")


def alter_sequence(gateway: Gateway, connections: SessionConnections, statement: Statement) -> Result:
    """Run an ALTER SEQUENCE: OWNED BY, or new options. The caller holds the write lock. Raises errors.Error."""
    parsed = statement.sequence_change
    name = parsed.name
    sequence = (
        None if gateway.is_elsewhere(name) else gateway.catalog.sequence(*gateway.schema_and_name(name))
    )
    if not parsed.options and (sequence is None or parsed.owner is None):
        duck.execute(connections.gateway, statement.text)  # DuckDB reports any error.
    elif sequence is None:
        if not parsed.if_exists:
            raise ProgrammingError(
                f'Sequence with name "{name[-1]}" does not exist!',
                sqlstate="42P01",
                hint="Only the owner can be changed for a temporary sequence or a sequence in another database.",
            )
    elif parsed.options:
        change_options(gateway, connections, sequence, parsed.options)
    else:
        owner = _owner(gateway, parsed.owner) if parsed.owner else None
        owned = replace(sequence, owner=owner, identity=parsed.identity)
        gateway.catalogs.publish(gateway.catalog.with_sequence(owned).next_version())
    return Result((), "ALTER SEQUENCE")


def _owner(gateway: Gateway, name: tuple[str, ...]) -> _Key:
    """Resolve OWNED BY to a table. As in PostgreSQL, the name may include a column. Raises ProgrammingError."""
    for meant in filter(None, (name, name[:-1])):
        if (table := gateway.find_listed(meant)) is not None:
            return table.key
    raise ProgrammingError(f'Table with name "{name[0]}" does not exist!', sqlstate="42P01")


def with_owner_renamed(catalog: Catalog, table: Table, renamed: Table) -> Catalog:
    """Return the catalog with a table's sequences owned by the table under its new name."""
    for sequence in catalog.sequences:
        if sequence.owner == table.key:
            catalog = catalog.with_sequence(replace(sequence, owner=renamed.key))
    return catalog


def dependents_of(gateway: Gateway, sequence: Sequence, among: Iterable[Table] | None = None) -> list[Table]:
    """Return the tables that own a sequence or use it in a default.

    Searching tables that are not distributed needs the write lock.
    """
    return [
        table
        for table in (gateway.catalog.listed_tables() if among is None else among)
        if table.key == sequence.owner or sequence.key in _sequences_in_defaults(gateway, table)
    ]


def sequences_used_by(gateway: Gateway, tables: Iterable[Table]) -> list[Sequence]:
    """Return the sequences that the defaults of these tables use."""
    keys = {key for table in tables for key in _sequences_in_defaults(gateway, table)}
    return [sequence for sequence in gateway.catalog.sequences if sequence.key in keys]


def _sequences_in_defaults(gateway: Gateway, table: Table) -> set[_Key]:
    """Return the keys of the sequences that a table's column defaults use."""
    grouped = gateway.catalog.grouped.get(table.key)
    found = defaults_of(gateway.instance, table) if grouped is None else grouped.made_by[:1]
    calls = [(unmask_nextval(default), function) for default in found for function in ("nextval", "currval")]
    return _resolve_names(gateway, [name for call in calls for name in sequence_names(*call)])


def _resolve_names(gateway: Gateway, names: Iterable[tuple[str, ...]]) -> set[_Key]:
    """Resolve possibly unqualified names to case-folded (schema, name) keys."""
    placed = [gateway.schema_and_name(name) for name in names]
    return {(fold(schema), fold(name)) for schema, name in placed}


def _check_dependents(sequence: Sequence, tables: list[Table]) -> None:
    """Refuse to drop or replace a sequence if any tables depend on it, and list them in the error."""
    if tables:
        raise ProgrammingError(
            f'Cannot drop entry "{sequence.name}" because there are entries that depend on it.',
            sqlstate="2BP01",
            detail="\n".join(
                f'table "{table.name}" depends on sequence "{sequence.name}".' for table in tables
            ),
            hint="Use DROP … CASCADE to drop the tables too, or ALTER TABLE … ALTER … DROP DEFAULT first.",
        )
