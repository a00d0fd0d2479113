"""These interfaces are what PostgreSQL's statements need of their client. `proxy/postgres/state.py` implements them."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager
from typing import TYPE_CHECKING, Protocol

from ..catalog.model import Catalog
from ..commands.describe import Described
from ..errors import Notice
from ..executor.context import Context
from ..executor.handles import Handle
from ..gateway.results.result import Result
from ..types import Parameters, fold

if TYPE_CHECKING:
    import pyarrow as pa

    from ..gateway.results.query_start import WantsArrow
    from ..parser.search_path import SearchPath
    from .dialect.translation import Translation


class ClientSession(Protocol):
    """This protocol is the subset of `Session` that PostgreSQL statements use."""

    context: Context

    def execute(
        self,
        sql: str,
        parameters: Parameters = None,
        rows: pa.RecordBatchReader | None = None,
        *,
        arrow: WantsArrow | None = None,
        written: str | None = None,
    ) -> Result:
        """Run one statement and return its result. Raises errors.Error.

        The statement can read `rows` as a table. `arrow` decides whether the result is Arrow, and `written` is the
        client's original text if `sql` is already translated.
        """
        ...

    def prepare(
        self, sql: str, *, written: str | None = None, translated_for: Catalog | None = None
    ) -> Handle:
        """Return a handle for a statement."""
        ...

    def run(
        self, handle: Handle, parameters: Parameters = None, *, arrow: WantsArrow | None = None
    ) -> Result:
        """Run a statement that was prepared."""
        ...

    def stamp(self) -> object:
        """Return an object that is replaced when a definition, a privilege or a setting may have changed."""
        ...

    def translate_with(self, protocol: Callable[[str], str]) -> None:
        """Have the protocol translate the statements of PREPARE again."""
        ...

    def resolution(self, sql: str, *, only_names: bool = False) -> Translation | None:
        """Return SQL rewritten to be independent of this session and its search path, or None if it already is."""
        ...

    def translation(self, sql: str) -> Translation | None:
        """Translate SQL from the session's dialect to DuckDB's. Return None if nothing changes."""
        ...

    def use(self, path: SearchPath | None) -> None:
        """Set the session's search path, or restore the default for None."""
        ...

    def describe(self, sql: str, declared: Sequence[str | None]) -> Described:
        """Return a statement's parameter types and result columns, without running it."""
        ...

    def set_aside(self) -> None:
        """Detach the previous result, to free the DuckDB connections."""
        ...

    def catch_up(self) -> None:
        """Wait until this node's replica has applied every commit that the session must see."""
        ...


class PostgresClient(Protocol):
    """This protocol is the subset of `ClientState` that PostgreSQL statements use."""

    uses_tables: bool
    takes_arrow: WantsArrow

    @property
    def session(self) -> ClientSession:
        """Return the client's engine session, opening it on first use."""
        ...

    @property
    def in_transaction(self) -> bool:
        """Return whether the client has an explicit transaction open."""
        ...

    @property
    def rounds_numeric(self) -> bool:
        """Return whether a `numeric` without a precision rounds excess decimals instead of rejecting the value."""
        ...

    def run(self, sql: str, parameters: Parameters = None) -> Result:
        """Translate the client's SQL to DuckDB's, run it and return its result. Raises errors.Error."""
        ...

    def atomic(self) -> AbstractContextManager[None]:
        """Return a context manager that runs its block in the open transaction, or else in a new one."""
        ...

    def add_notice(self, notice: Notice) -> None:
        """Queue a notice or warning to be sent to the client."""
        ...

    def check_usable(self) -> None:
        """Raise OperationalError (25P02) if an earlier statement has aborted the open transaction."""
        ...


def engine_name_of(state: PostgresClient, name: tuple[str, ...]) -> tuple[str, ...]:
    """Return a qualified name as the engine knows it: without the database, and with `main` for `public`."""
    if len(name) == 2 and fold(name[0]) == "pg_temp":
        return ("temp", name[1])
    if len(name) > 2 and name[0].lower() == state.session.context.gateway.name.lower():
        name = name[1:]
    if (
        len(name) > 1
        and fold(name[-2]) == "public"
        and not state.session.context.gateway.has_schema("public")
    ):
        return ("main", name[-1])
    return name
