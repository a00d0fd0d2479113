"""Admin commands: read by the registry's grammars, done by the methods that the Python API has too."""

from __future__ import annotations

from ..errors import ProgrammingError
from ..executor.context import Context
from ..gateway.results.result import Result
from ..parser.statement import Statement
from ..types import Parameters
from . import databases

_UNKNOWN = ("42601", "42P01")
"""What DuckDB says of a first word that it does not know, and of a SHOW."""


def administer(context: Context, statement: Statement, parameters: Parameters) -> Result:
    """A statement whose kind is ADMIN. Raises errors.Error."""
    sql = statement.text
    if statement.object_kind == "DATABASE":
        return databases.run(context, sql, parameters)
    from ..admin import registry  # Late: no other statement needs it.
    from ..admin.command import Call

    command = registry.command_of(sql)
    if command is None or command.run is None:
        raise registry.incomplete(sql)
    if parameters is not None:
        raise ProgrammingError(f"{' '.join(command.words)} takes no parameters", sqlstate="42P02")
    try:
        arguments = command.grammar.parse(sql)
    except ProgrammingError as error:
        if statement.object_kind != "SUBSCRIPTION":
            raise
        # The word at which it fails may be the connection string, or a part of it.
        raise ProgrammingError(
            "syntax error", sqlstate="42601", position=error.position, hint=error.hint
        ) from None
    own = context.connections.transactions
    context.wants_arrow = None  # What the command asks is for itself, and its own rows are values.
    call = Call(
        context.gateway,
        own.session,
        context.run,
        arguments,
        text=sql,
        tell=context.notices.extend,
        in_transaction=own.explicit is not None,
        is_read_only=own.default_read_only,
    )
    return command.run(call)


def better(sql: str, error: BaseException) -> ProgrammingError | None:
    """A better error for a statement that DuckDB does not know, where it is nearly an admin command."""
    if not isinstance(error, ProgrammingError) or error.sqlstate not in _UNKNOWN or error.hint is not None:
        return None
    from ..admin import registry

    return registry.unknown(sql)
