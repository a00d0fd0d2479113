"""A `Context` is all that a running statement sees: its session, its transaction, and the arguments of its call.

It is immutable, and passed down. A caller that wants other arguments for a nested statement derives another context.
The parts that it refers to change only through their own methods.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, NamedTuple, Protocol

from ..parser.statement import Statement
from ..parser.text_cache import cached_by_text
from .statement_state import Call

if TYPE_CHECKING:
    from collections import deque

    from ..errors import Notice
    from ..gateway.binder import GatewayBinder
    from ..gateway.connections import SessionConnections
    from ..gateway.connections.transaction_limits import TransactionLimits
    from ..gateway.gateway import Gateway
    from ..gateway.results.query_start import WantsArrow
    from ..gateway.results.result import Result
    from ..gateway.services.sessions import Client
    from ..monitoring.execution import Execution
    from ..types import Parameters
    from .remote.nodes import Nodes
    from .session_state import SessionState
    from .settings.security_settings import SecuritySettings
    from .settings.session_settings import SessionSettings
    from .statement_state import GroupDdl
    from .temporary_objects import TemporaryObjects
    from .transaction_state import TransactionState

Handler = Callable[["Context", Statement, "Parameters"], "Result"]
"""A handler runs one statement of a session, and raises errors.Error."""

parsed_statement = cached_by_text(Statement)


class Frontend(Protocol):
    """A `Frontend` lends statements the layers above the executor. Its methods raise errors.Error."""

    def run(self, context: Context, statement: Statement, parameters: Parameters, /) -> Result:
        """Run a statement through the pipeline."""

    def in_duckdb(self, sql: str) -> str:
        """Translate a client's statement to DuckDB's dialect, as its protocol does."""

    def resolved(self, sql: str) -> str:
        """Rewrite SQL so that it does not depend on the session's search path or settings."""

    def translate_nested(self, sql: str) -> str:
        """Translate SQL that is nested in a client's statement, and resolve its names."""

    def to_bind(self, sql: str) -> str:
        """Finish translating SQL whose types the dialect asks for, so that DuckDB can bind it."""


class Context(NamedTuple):
    """The first five fields are those parts of `session` that nearly every statement needs."""

    gateway: Gateway
    connections: SessionConnections
    settings: SessionSettings
    security: SecuritySettings
    temporaries: TemporaryObjects
    session: SessionState
    nodes: Nodes
    frontend: Frontend
    transaction: TransactionState
    limits: TransactionLimits
    call: Call = Call()

    @property
    def client(self) -> Client:
        """Return the client that the session serves, with the role of its SET ROLE."""
        return self.security.client

    @property
    def execution(self) -> Execution:
        """Return the monitor's record of the running statement."""
        return self.session.activity.execution

    @property
    def notices(self) -> deque[Notice]:
        """Return the notices for the client. Successful statements add theirs before their rows are read."""
        return self.connections.notices

    @property
    def binder(self) -> GatewayBinder:
        """Return the object that asks DuckDB for the types and names in the session's SQL."""
        return self.session.binder

    @property
    def timeout_s(self) -> float | None:
        """Return `statement_timeout`, capped by the STATEMENT LIMIT of the client's roles, or None for no limit."""
        own_s, client = self.settings.statement_timeout_s, self.security.client
        limit_s = self.gateway.access.statement_limit_s(client) if client.role or client.user else None
        return own_s if limit_s is None else min(own_s or limit_s, limit_s)

    @property
    def returning_as_arrow(self) -> WantsArrow | None:
        """Return the predicate that decides whether RETURNING rows are delivered as Arrow, or None for never."""
        return self.call.wants_arrow or self.settings.wants_exact

    @property
    def names_epoch(self) -> tuple[object, int]:
        """Return a value that changes whenever an object outside the catalog may have changed for this session."""
        return self.gateway.names_epoch, self.temporaries.revision

    @property
    def plans_are_shared(self) -> bool:
        """Return whether this session plans queries exactly as any other would."""
        settings = self.settings
        return (
            settings.allowed_tiers is None
            and not self.temporaries.has_macros
            and settings.binding in ("attached", "auto")
        )

    def run(self, sql: str, parameters: Parameters = None) -> Result:
        """Run a nested statement as part of the current one. Raises errors.Error."""
        return self.frontend.run(self, parsed_statement(sql), parameters)

    def with_call(self, call: Call) -> Context:
        """Return the context of a statement with these arguments."""
        return self if call is self.call else Context(*self[:-1], call)

    def with_format(self, wants_arrow: WantsArrow | None) -> Context:
        """Return a context whose queries have the caller's result format instead of the client's."""
        return self.with_call(self.call._replace(wants_arrow=wants_arrow))

    def secured(self) -> Context:
        """Return a context whose statements are neither checked for privileges nor rewritten for policies."""
        return self.with_call(self.call._replace(is_secured=True))

    def with_group_ddl(self, group_ddl: GroupDdl | None) -> Context:
        """Return a context whose DDL also changes the replication groups."""
        return self.with_call(self.call._replace(group_ddl=group_ddl))
