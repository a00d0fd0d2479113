"""In an embedded database, a Python function can be called from SQL.

The function is registered with DuckDB under a random name, and the session gets a temporary macro that calls it. As
with any temporary macro, no table can depend on it, and the WAL records the rows that it produced, never the call.

Only this session knows the given name, and no permanent view or macro may use it. A query that calls a function with
side effects runs only once. Other sessions are not shut out: DuckDB's functions are instance-wide, so they can find the
random name in `duckdb_functions()` and call it.
"""

from __future__ import annotations

import inspect
import secrets
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Any

from ..adapter import duck
from ..errors import NotSupportedError
from ..gateway.results.result import Result
from ..parser.classify import StatementKind
from ..parser.lexer import significant
from ..parser.mentions import references_in
from ..parser.references import ReferenceKind
from ..parser.statement import Statement
from ..parser.target import name_of_target
from ..session import Session
from ..types import fold, quote_identifier
from .exceptions import InvalidInputException
from .sessions import AnySession


class Functions:
    """`Functions` manages the Python functions of one session. Its methods raise errors.Error."""

    def __init__(self, session: AnySession) -> None:
        self._session = session
        self.owners: dict[str, duck.Connection] = {}
        """This maps each folded name to the connection that created the function. Closing that removes the function."""
        self.with_effects: set[str] = set()
        """These are the folded names of functions with side effects, and of objects ever defined or prepared on one."""

    def create(
        self,
        name: str,
        function: Callable[..., Any],
        parameters: Sequence[Any] | None,
        options: Mapping[str, Any],
    ) -> None:
        """Register a Python function with DuckDB, and create the temporary macro `name` that calls it.

        `parameters` and `options` are those of DuckDB's `create_function`.
        """
        if not isinstance(self._session, Session):
            raise NotSupportedError(
                "create_function() is only supported for an embedded database",
                hint="Use CREATE MACRO, or apply the function to a DataFrame, for example with relation.map().",
            )
        argument_list = ", ".join(
            f"argument_{number}" for number in range(_argument_count(function, parameters))
        )
        types = None if parameters is None else list(parameters)
        hidden = f"python_function_{secrets.token_hex(8)}"
        owner = duck.guarded(self._session.database.gateway.instance.cursor)
        try:
            duck.guarded(lambda: owner.create_function(hidden, function, types, **options))
            self._session.execute(
                f"CREATE TEMP MACRO {quote_identifier(name)}({argument_list}) AS {hidden}({argument_list})"
            )
        except BaseException:
            owner.close()
            raise
        self._forget(name)  # An earlier function may remain whose macro was rolled back.
        self.owners[fold(name)] = owner
        if options.get("side_effects"):
            self.with_effects.add(fold(name))

    def reject_permanent_use(self, sql: str) -> None:
        """Reject DDL for a permanent object that calls a Python function."""
        statement = Statement(sql)
        if statement.kind is not StatementKind.CREATE_DEFINITION or statement.is_temporary:
            return
        for called in references_in(sql).names:
            name = called.name[-1]
            if called.sort is ReferenceKind.FUNCTION and fold(name) in self.owners:
                raise NotSupportedError(
                    f'cannot use Python function "{name}" in a permanent definition',
                    hint="Use CREATE TEMP VIEW or CREATE TEMP MACRO, or store its results with CREATE TABLE … AS.",
                )

    def prevent_rerun(self, sql: str, result: Result) -> None:
        """Prevent a statement that may have called a function with side effects from being rerun to produce Arrow."""
        lexemes = significant(sql)
        if self.with_effects.isdisjoint(fold(lexeme.identifier) for lexeme in lexemes):
            return
        if lexemes[0].upper == "PREPARE":
            self.with_effects.add(fold(lexemes[1].identifier))
        elif Statement(sql).kind is StatementKind.CREATE_DEFINITION:
            self.with_effects.update(map(fold, (name_of_target(sql) or ())[-1:]))
        result.again, source = None, result.source
        if isinstance(source, duck.Connection) and duck.uses_client_arrow_format(source):
            from ..gateway.results.arrow import export_pending_rows  # Imported lazily: it needs Arrow.

            result.held_arrow = partial(export_pending_rows, source, result.columns, sql)

    def remove(self, name: str) -> None:
        """Unregister a function and drop its macro."""
        if fold(name) not in self.owners:
            raise InvalidInputException(f'function "{name}" was not created with create_function()')
        self._session.execute(f"DROP MACRO IF EXISTS temp.main.{quote_identifier(name)}")
        self._forget(name)

    def close(self) -> None:
        """Remove all of the session's Python functions from DuckDB, after the session has ended."""
        for name in list(self.owners):
            self._forget(name)

    def _forget(self, name: str) -> None:
        """Remove a Python function from DuckDB by closing the connection that owns it. Its macro stays."""
        if (owner := self.owners.pop(fold(name), None)) is not None:
            owner.close()


def _argument_count(function: Callable[..., Any], parameters: Sequence[Any] | None) -> int:
    """Return the number of arguments that `function` takes."""
    if parameters is not None:
        return len(parameters)
    try:
        found = inspect.signature(function).parameters.values()
    except TypeError, ValueError:
        found = None
    if found is None or any(
        parameter.kind in (parameter.VAR_POSITIONAL, parameter.VAR_KEYWORD) for parameter in found
    ):
        raise InvalidInputException(
            f"could not determine the number of arguments of {function!r}",
            hint="Specify the argument types in parameters.",
        )
    return len(found)
