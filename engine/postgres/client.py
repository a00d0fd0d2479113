"""These interfaces are what PostgreSQL's statements need of their client. `proxy/postgres/state.py` implements them."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import AbstractContextManager
from typing import TYPE_CHECKING, Protocol

from ..commands.describe import Described
from ..errors import Notice
from ..executor.context import Context
from ..gateway.results.result import Result
from ..types import Parameters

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
        ...
    def resolution(self, sql: str, *, only_names: bool = False) -> Translation | None:
        ...
    def translation(self, sql: str) -> Translation | None:
        ...
    def use(self, path: SearchPath | None) -> None:
        ...
    def describe(self, sql: str, declared: Sequence[str | None]) -> Described:
        ...
    def catch_up(self) -> None:
        ...


class PostgresClient(Protocol):
    """This protocol is the subset of `ClientState` that PostgreSQL statements use."""

    uses_tables: bool
    takes_arrow: WantsArrow

    @property
    def session(self) -> ClientSession:
        ...
    @property
    def in_transaction(self) -> bool:
        ...
    @property
    def rounds_numeric(self) -> bool:
        ...
    def run(self, sql: str, parameters: Parameters = None) -> Result:
        ...
    def atomic(self) -> AbstractContextManager[None]:
        ...
    def tell(self, notice: Notice) -> None:
        ...
    def check_usable(self) -> None:
        ...


def engine_name_of(state: PostgresClient, name: tuple[str, ...]) -> tuple[str, ...]:
    """Return a qualified name as the engine knows it: without the database, and with `main` for `public`."""
    if len(name) == 2 and name[0].lower() == "pg_temp":
        return ("temp", name[1])
    if len(name) > 2 and name[0].lower() == state.session.context.gateway.name.lower():
        name = name[1:]
    if (
        len(name) > 1
        and name[-2].lower() == "public"
        and not state.session.context.gateway.has_schema("public")
    ):
        return ("main", name[-1])
    return name
