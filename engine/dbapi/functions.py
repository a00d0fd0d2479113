"""Functions of the calling program in SQL, for a database in this process.

DuckDB gets the function by a random name, and the session a temporary macro that calls it. So the engine treats it as
any temporary macro: no table can depend on it, and logs get the rows that it made, never its call.
Promises: only this session knows it by its name, no lasting view or macro calls it so, and a query that calls one with
side effects runs once. It is not kept from other sessions: DuckDB has functions for a whole instance, so they find the
random name in `duckdb_functions()`, and can call that.
"""

from __future__ import annotations

import inspect
import secrets
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Any

from ..errors import NotSupportedError
from ..gateway.results.result import Result
from ..parser.classify import StatementKind
from ..parser.lexer import significant
from ..parser.mentions import references_in
from ..parser.names import folded
from ..parser.references import Sort
from ..parser.statement import Statement
from ..parser.target import name_of_target
from ..session import Session
from ..storage import duck
from ..types import quote_identifier
from .exceptions import InvalidInputException
from .sessions import AnySession


class Functions:
    """Those of one session. Its methods raise errors.Error."""

    def __init__(self, session: AnySession) -> None:
        self._session = session
        self.owners: dict[str, duck.Connection] = {}
        """By its folded name: DuckDB has a function as long as the connection by which it was made is open."""
        self.with_effects: set[str] = set()
        """The folded names of those with side effects, and of what was ever defined or prepared over one."""

    def create(
        self,
        name: str,
        function: Callable[..., Any],
        parameters: Sequence[Any] | None,
        options: Mapping[str, Any],
    ) -> None:
        """Have a name mean a function. parameters, options: as DuckDB's `create_function` takes them."""
        if not isinstance(self._session, Session):
            raise NotSupportedError(
                "create_function() is only supported for an embedded database",
                hint="Use CREATE MACRO, or apply the function to a DataFrame, for example with relation.map().",
            )
        places = ", ".join(f"argument_{number}" for number in range(_count(function, parameters)))
        types = None if parameters is None else list(parameters)
        hidden = f"python_function_{secrets.token_hex(8)}"
        owner = duck.guarded(self._session.database.gateway.instance.cursor)
        try:
            duck.guarded(lambda: owner.create_function(hidden, function, types, **options))
            self._session.execute(
                f"CREATE TEMP MACRO {quote_identifier(name)}({places}) AS {hidden}({places})"
            )
        except BaseException:
            owner.close()
            raise
        self._forget(name)  # One whose macro a ROLLBACK has taken away.
        self.owners[folded(name)] = owner
        if options.get("side_effects"):
            self.with_effects.add(folded(name))

    def check_not_kept(self, sql: str) -> None:
        """Refuse a lasting definition that calls one."""
        statement = Statement(sql)
        if statement.kind is not StatementKind.CREATE_DEFINITION or statement.is_temporary:
            return
        for called in references_in(sql).names:
            name = called.name[-1]
            if called.sort is Sort.FUNCTION and folded(name) in self.owners:
                raise NotSupportedError(
                    f'cannot use Python function "{name}" in a permanent definition',
                    hint="Use CREATE TEMP VIEW or CREATE TEMP MACRO, or store its results with CREATE TABLE … AS.",
                )

    def run_once(self, sql: str, result: Result) -> None:
        """Keep a statement that may have called one with side effects from being run again for Arrow."""
        lexemes = significant(sql)
        if self.with_effects.isdisjoint(folded(lexeme.identifier) for lexeme in lexemes):
            return
        if lexemes[0].upper == "PREPARE":
            self.with_effects.add(folded(lexemes[1].identifier))
        elif Statement(sql).kind is StatementKind.CREATE_DEFINITION:
            self.with_effects.update(map(folded, (name_of_target(sql) or ())[-1:]))
        result.again, source = None, result.source
        if isinstance(source, duck.Connection) and duck.is_exporting(source):
            from ..gateway.results.arrow import waiting_rows  # Late: it needs Arrow.

            result.held_arrow = partial(waiting_rows, source, result.columns, sql)

    def remove(self, name: str) -> None:
        """Undo that."""
        if folded(name) not in self.owners:
            raise InvalidInputException(f'function "{name}" was not created with create_function()')
        self._session.execute(f"DROP MACRO IF EXISTS temp.main.{quote_identifier(name)}")
        self._forget(name)

    def close(self) -> None:
        """Let go of them all, when the session has ended."""
        for name in list(self.owners):
            self._forget(name)

    def _forget(self, name: str) -> None:
        if (owner := self.owners.pop(folded(name), None)) is not None:
            owner.close()


def _count(function: Callable[..., Any], parameters: Sequence[Any] | None) -> int:
    """How many arguments it is called with."""
    if parameters is not None:
        return len(parameters)
    try:
        found = inspect.signature(function).parameters.values()
    except (TypeError, ValueError):
        found = None
    if found is None or any(one.kind in (one.VAR_POSITIONAL, one.VAR_KEYWORD) for one in found):
        raise InvalidInputException(
            f"could not determine the number of arguments of {function!r}",
            hint="Specify the argument types in parameters.",
        )
    return len(found)
