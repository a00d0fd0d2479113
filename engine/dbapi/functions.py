"""Functions of the calling program in SQL, for a database in this process.

DuckDB gets the function by a name that nobody writes, and the session a temporary macro that calls it. So the engine
treats it as any temporary macro: only this session knows it, no table can depend on it, and logs get the rows
that it made, never its call.
"""

from __future__ import annotations

import inspect
import secrets
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from ..errors import NotSupportedError
from ..session import Session
from ..sql.names import folded
from ..storage import duck
from ..types import quote_identifier
from .exceptions import InvalidInputException
from .sessions import AnySession


class Functions:
    """Those of one session. Its methods raise errors.Error."""

    def __init__(self, session: AnySession) -> None:
        self._session = session
        self._owners: dict[str, duck.Connection] = {}
        """By its folded name: DuckDB has a function as long as the connection by which it was made is open."""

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
                "create_function() is for a database in this process: a server cannot call into its client",
                hint="Write a macro (CREATE MACRO), or apply the function to a DataFrame, as by relation.map().",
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
        self._owners[folded(name)] = owner

    def remove(self, name: str) -> None:
        """Undo that."""
        if folded(name) not in self._owners:
            raise InvalidInputException(f'create_function() has made no function "{name}"')
        self._session.execute(f"DROP MACRO IF EXISTS temp.main.{quote_identifier(name)}")
        self._forget(name)

    def close(self) -> None:
        """Let go of them all, when the session has ended."""
        for name in list(self._owners):
            self._forget(name)

    def _forget(self, name: str) -> None:
        if (owner := self._owners.pop(folded(name), None)) is not None:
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
            f"it is not known how many arguments {function!r} takes",
            hint="Give their types as parameters.",
        )
    return len(found)
