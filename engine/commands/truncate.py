"""TRUNCATE empties tables, and restarts their sequences if RESTART IDENTITY is given."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress

from ..catalog import objects
from ..catalog.objects import Table
from ..ddl.definitions import locked_for_ddl
from ..dml import changes
from ..errors import Error
from ..executor.context import Context
from ..gateway.gateway import Gateway
from ..gateway.results.result import Result
from ..parser.statement import Statement
from ..types import Parameters, quote_identifier


def truncate(context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Run TRUNCATE and, for RESTART IDENTITY, restart the tables' sequences.

    In a transaction, the next statement sees the restarted sequences, and ROLLBACK undoes that.
    """
    if not statement.restarts_identity:
        return changes.run_write(context, statement, parameters)
    from ..dml.dml import truncated_tables  # Imported lazily: it needs the planner.

    gateway = context.gateway
    tables = truncated_tables(gateway, statement)
    if context.connections.transactions.explicit is None:
        result = changes.run_write(context, statement, parameters)
        # A sequence that cannot be restarted continues, which only leaves a gap.
        with gateway.write_lock, suppress(Error):
            _restart_identity(context, tables)
        return result
    with gateway.write_lock:
        sequences = restarted_sequences(gateway, tables)
    if sequences:  # Do this first: DDL after the delete would have to copy the rows.
        with locked_for_ddl(
            context, Statement(f"ALTER SEQUENCE {quote_identifier(sequences[0].name)} RESTART")
        ):
            _restart_identity(context, tables)
    return changes.run_write(context, statement, parameters)


def _restart_identity(context: Context, tables: Sequence[Table]) -> None:
    """Restart the sequences that these tables use. The caller holds the write lock."""
    from ..ddl.sequence_options import change_options

    gateway = context.gateway
    for sequence in restarted_sequences(gateway, tables):
        change_options(gateway, context.connections, sequence, [("RESTART", None)])


def restarted_sequences(gateway: Gateway, tables: Sequence[Table]) -> list[objects.Sequence]:
    """Return the sequences that `tables` use, except those owned by another table, whose rows have their values."""
    from ..ddl.sequences import sequences_used_by

    owners = {None, *(table.key for table in tables)}
    return [sequence for sequence in sequences_used_by(gateway, tables) if sequence.owner in owners]
