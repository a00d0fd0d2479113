"""Admin commands are parsed with the registry's grammars, and run through the Python API's methods."""

from __future__ import annotations

from ..dml.table_names import resolve_table
from ..errors import ProgrammingError
from ..executor.context import Context
from ..gateway.results.result import Result
from ..parser.statement import Statement
from ..types import Parameters
from . import databases

_UNKNOWN = ("42601", "42P01")
"""DuckDB raises these SQLSTATEs for an unknown first word and for an unknown SHOW."""


def administer(context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Parse an administrative command by the registry, run it and return its result. Raises errors.Error."""
    sql = statement.text
    if statement.object_kind == "DATABASE":
        return databases.run(context, sql, parameters)
    from ..admin import registry  # Imported lazily: no other statement needs it.
    from ..admin.command import Call

    command = registry.command_of(sql)
    if command is None or command.run is None:
        raise registry.incomplete_command_error(sql)
    if parameters is not None:
        raise ProgrammingError(f"{' '.join(command.words)} takes no parameters", sqlstate="42P02")
    try:
        arguments = command.grammar.parse(sql)
    except ProgrammingError as error:
        if statement.object_kind not in ("SUBSCRIPTION", "SOURCE"):
            raise
        # The word at which it fails may be the connection string, or a part of it.
        raise ProgrammingError(
            "syntax error", sqlstate="42601", position=error.position, hint=error.hint
        ) from None
    own = context.connections.transactions
    context = context.with_format(
        None
    )  # The command's internal queries and its own result use Python values.
    call = Call(
        context.gateway,
        own.session,
        context.run,
        arguments,
        lambda name: resolve_table(context, name),
        text=sql,
        add_notices=context.notices.extend,
        in_transaction=own.explicit is not None,
        is_read_only=own.default_read_only,
    )
    return command.run(call)


def suggest_command(sql: str, error: BaseException) -> ProgrammingError | None:
    """Return a more helpful error if a statement that DuckDB rejected resembles an admin command, or else None."""
    if not isinstance(error, ProgrammingError) or error.sqlstate not in _UNKNOWN or error.hint is not None:
        return None
    from ..admin import registry

    return registry.unknown(sql)
