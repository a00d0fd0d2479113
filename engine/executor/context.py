"""This module holds the state that the statements of one session share."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import AbstractContextManager, ExitStack
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Protocol

from ..cache import BoundedCache
from ..gateway.binder import GatewayBinder
from ..gateway.collations import Collations
from ..gateway.connections import SessionConnections
from ..gateway.connections.parse_cache import ParseCache
from ..gateway.connections.transaction_limits import TransactionLimits
from ..gateway.gateway import Gateway
from ..gateway.services.sessions import Client
from ..monitoring.execution import Execution
from ..node_requests import Execute, Hint, Request
from ..parser.dialect import Dialect
from ..parser.isolation import Isolation
from ..parser.statement import Statement
from ..parser.text_cache import cached_by_text
from ..settings import REVOCABLE_READS
from ..transactions.locks import Resource
from . import layout_changes
from .catalog_names import CatalogNames
from .remote.primary_session import PrimaryConnection
from .remote.read_consistency import ReadConsistency
from .settings.security_settings import SecuritySettings

if TYPE_CHECKING:
    from ..catalog.model import Table
    from ..gateway.global_settings import Value
    from ..gateway.results.query_start import WantsArrow
    from ..gateway.results.result import Result
    from ..parser.search_path import SearchPath
    from ..planner.cache import PlanCache
    from ..planner.plan import Plan
    from ..planner.tier import Tier
    from ..storage.row_buffer import RowBuffer
    from ..transactions.commit_pauses import CommitPause
    from ..transactions.transaction import Transaction
    from ..types import Parameters
    from .prepared_statements import Prepared
    from .remote.group_sessions import GroupSessions
    from .translations import Translated


Handler = Callable[["Context", Statement, "Parameters"], "Result"]
"""A handler runs one statement of a session, and raises errors.Error."""

_BOUND_PLANS = 128
_statement = cached_by_text(Statement)


class GroupDdl(Protocol):
    """`GroupDdl` carries out the replication groups' part of a DDL statement. Both methods raise errors.Error."""

    def locked(self) -> AbstractContextManager[None]:
        """Lock the catalog, here and in the groups, while the statement runs."""

    def alter(self, table: Table, sql: str) -> None:
        """Run DDL in all groups of a table or in none, and update its definition in the catalog."""


class Context:
    """A `Context` is a session as its statements see it.

    `session` is its name, `plans` returns the plan cache that all sessions share, and `run` runs its statements.

    Client and statements:
    - `client` is the client that it serves, and `execution` the monitor's record of the running statement.
    - `dialect` and `search_path` (None if unset) apply to the client's SQL. Handlers get DuckDB SQL that depends on
      neither. `translate_nested` does the same conversion for SQL that is nested in a statement.
    - `prepared` has its prepared statements by folded name.
    - `partitions` has the cleanups of its open partitions and sinks by name.

    Settings:
    - `own_settings` has the duckraft settings that were set, as text. RESET restores `initial_settings`.
    - `emulated_settings` has the DuckDB settings that were set and that duckraft emulates.
    - `allowed_tiers` are the planner tiers allowed besides gather, or None for all.
    - `binding` says how fragments reach the merge SQL (`gateway/setting_macros.py`).
    - `statement_timeout_s` is None for no timeout. `default_isolation` applies to transactions that name none.

    Temporary objects:
    - `has_own_macros` means that it has created macros that no other session knows.
    - `has_own_state` means that its gateway connection has state that a new one would lack, such as temporary tables.
    - `temporaries` has the folded names of its temporary tables and views, and `borrowed` those that are frames.
    - `on_commit` maps a temporary table to its ON COMMIT action and the last transaction in which it was seen.
    - `has_changed_names` means that the open transaction may have created or dropped an object outside the catalog.

    Transactions and other nodes:
    - `limits` aborts its transactions from outside. `commit_pause` is its pause of commits, if any.
    - On a replica, `at_primary` is its session on the primary, and `reads` decides what a read waits for.
    - `group_sessions` are its sessions in replication groups, once it has used a distributed table.
    """

    subscribe: Handler
    """The session sets this handler for SUBSCRIBE, which needs higher layers."""
    in_duckdb: Callable[[str], str]
    """This translates a client's statement. The session sets it, or a protocol that does the translation."""
    _names: CatalogNames | None = None
    rerun_for_arrow: tuple[int, ...] = ()
    """These are hashes of recent queries that had to be rerun for Arrow. A routed one starts as Arrow next time."""
    request: Request = Execute("")
    """This is what another node has asked for, while the pipeline runs it."""
    may_queue = False
    """The session sets this until its statement has passed admission control (`admission.py`)."""
    is_secured = False
    """This is true if the running statement has been rewritten for row-level security."""
    resolved: Callable[[str], str]
    """The session sets this function, which applies the search path to SQL."""
    group_ddl: GroupDdl | None = None
    """The coordinator sets this while DDL that affects distributed tables runs."""
    translated: Translated | None = None
    """A caller that can translate the running statement again sets this."""
    last_drawn: int | None = None
    """This is the session's most recent sequence value, or None if unknown (`last_value.py`)."""
    moved_rows: tuple[Transaction | None, RowBuffer] | None = None
    """In a group, this is the last transaction that has received rows of an exchange, with its buffer for them."""

    def __init__(
        self,
        gateway: Gateway,
        plans: Callable[[], PlanCache],
        run: Handler,
        session: str = "",
    ) -> None:
        self.gateway = gateway
        self.connections = SessionConnections(
            gateway.instance,
            gateway.transactions,
            session,
            before_commit=gateway.sequences.settle,
            settings_version=lambda: gateway.settings.version,
        )
        self.at_primary = PrimaryConnection()
        self.group_sessions: GroupSessions | None = None
        self.commit_pause: CommitPause | None = None
        self.reads = ReadConsistency()
        self.limits = TransactionLimits(self.connections.transactions, self._abandon_remote)
        self.parsed = ParseCache(gateway)
        self.collations = Collations(partial(self.connections.reader, None), lambda: gateway.catalog.grouped)
        self.binder = GatewayBinder(
            lambda: self.connections.gateway,
            self.connections.probe_connection,
            self.collations.has,
            lambda: gateway.catalog.definitions,
            self._has_custom_functions,
            gateway.statistics.estimates,
        )
        self.bound_plans: BoundedCache[str, Plan] = BoundedCache(_BOUND_PLANS)
        """This caches, by query, the plans whose SQL DuckDB has accepted."""
        self.allowed_tiers: frozenset[Tier] | None = None
        self.has_own_macros = False
        self._has_own_state = False
        self.borrowed: dict[str, bool] = {}  # This says for each data frame whether it can be read again.
        self.temporaries: frozenset[str] = frozenset()
        self.on_commit: dict[str, tuple[str, Transaction | None]] = {}
        self.temporaries_recorded_in: Transaction | None = None
        """This transaction was open when the temporary objects were last recorded."""
        self.binding = "auto"
        self.catalog_version: int | None = None
        """The client relies on this catalog version. None accepts any."""
        self.switches: range | None = None
        """The client requires this node's latest layout switch to be in this range. None accepts any."""
        self.begun: tuple[int, Statement] | None = None
        """This pairs the layout number at the start of the running statement with that statement."""
        self._install_transaction_hooks()
        self.statement_timeout_s: float | None = None
        self.default_isolation = Isolation.READ_COMMITTED
        self.dialect = Dialect.DUCKDB
        self.date_order: Callable[[], str] = lambda: "MDY"
        """This returns the order of a date's fields. PostgreSQL's protocol takes it from `DateStyle`."""
        self.search_path: SearchPath | None = None
        self.emulated_settings: dict[str, Value] = {}
        self.has_changed_names = False
        self.own_settings: dict[str, str] = {}
        self.initial_settings: dict[str, str] = {}
        self.prepared: dict[str, Prepared] = {}
        self.lock_tokens: dict[str, int] = {}
        """These are the tokens of the TTL locks that the session has acquired, by resource."""
        self.client = Client()
        self.security = SecuritySettings(self)
        self.may_read_files = False
        """This says whether DuckDB may let a remote client's last checked statement read files."""
        self.execution = Execution("", session, 0.0)
        self.notices = self.connections.notices
        """Successful statements add notices here before their rows are read. `Session.take_notices` clears them."""
        self.file_copies: list[Path] = []
        """These directories hold the session's copies of input files; see `commands/files/input_files.py`."""
        self.partitions: dict[str, ExitStack] = {}
        self.translate_nested: Callable[[str], str] = str
        self.to_bind: Callable[[str], str] = str
        """The session sets this function, which finishes translating SQL whose types the dialect asks for."""
        self.wants_arrow: WantsArrow | None = None
        """This selects the queries of the running statement that return Arrow."""
        self.wants_exact: WantsArrow | None = None
        """For a client that needs exact values, this selects the RETURNING results that always come as Arrow."""
        self._plans = plans
        self._run = run

    def _install_transaction_hooks(self) -> None:
        """Give the session's transactions callbacks that detect resharding and DDL, and make read locks revocable."""
        self.connections.transactions.check_layout = partial(layout_changes.check, self)
        self.connections.transactions.check_version = partial(layout_changes.check_version, self)
        self.connections.transactions.on_read_lock = self._on_read_lock

    def _abandon_remote(self) -> None:
        """Abandon the remote parts of a transaction that was aborted from outside."""
        self.at_primary.give_up()
        if self.group_sessions is not None:
            self.group_sessions.give_up()

    def _on_read_lock(self, transaction: Transaction, resource: Resource, table: Table | None) -> None:
        """Mark a read lock as revocable if the session's settings ask for that, or if the user may not write the table.

        For a lock on the catalog, the latter means that the user may write no table.
        """
        may_write = self.gateway.access.may_write(self.client, None if table is None else table.key)
        if not may_write or self.own_settings.get(REVOCABLE_READS) == "on":
            revoke = partial(self.limits.revoke, transaction)
            self.gateway.transactions.locks.make_revocable(transaction.id, resource, revoke)

    @property
    def timeout_s(self) -> float | None:
        """Return `statement_timeout`, capped by the STATEMENT LIMIT of the client's roles, or None for no limit."""
        own_s = self.statement_timeout_s
        limit_s = self.gateway.access.statement_limit_s(self.client) if self.client.current_user else None
        return own_s if limit_s is None else min(own_s or limit_s, limit_s)

    @property
    def has_own_state(self) -> bool:
        """Return whether the session's DuckDB connection may have state, such as temporary tables or DataFrames."""
        return self._has_own_state or bool(self.borrowed)

    @has_own_state.setter
    def has_own_state(self, value: bool) -> None:
        """Set whether the session's DuckDB connection has state that a new one would lack, such as temporary tables."""
        self._has_own_state = value

    @property
    def returning_as_arrow(self) -> WantsArrow | None:
        """Return the predicate that decides whether RETURNING rows are delivered as Arrow, or None for never."""
        return self.wants_arrow or self.wants_exact

    @property
    def names(self) -> CatalogNames:
        """Return the names of the catalog's tables, views and macros, cached for each catalog version."""
        catalog = self.gateway.catalog
        if self._names is None or self._names.version != catalog.version:
            self._names = CatalogNames.of(catalog)
        return self._names

    @property
    def plans(self) -> PlanCache:
        """Return the plan cache that all sessions share."""
        return self._plans()

    def hints_for(self, sql: str) -> Hint:
        """Return the hints that a coordinator has sent for exactly this SQL."""
        return self.request.hints if sql == self.request.sql else Hint.NONE

    def run(self, sql: str, parameters: Parameters = None) -> Result:
        """Run a nested statement as part of the current one. Raises errors.Error."""
        return self._run(self, _statement(sql), parameters)

    def run_with_format(
        self, wants_arrow: WantsArrow | None, sql: str, parameters: Parameters = None
    ) -> Result:
        """Run a nested statement with the caller's result format instead of the client's. Raises errors.Error."""
        wanted, self.wants_arrow = self.wants_arrow, wants_arrow
        try:
            return self.run(sql, parameters)
        finally:
            self.wants_arrow = wanted

    def _has_custom_functions(self) -> bool:
        """Return whether functions other than DuckDB's built-ins may exist."""
        return self.has_own_macros or self.gateway.has_foreign_functions or self.gateway.has_macros

    @property
    def plans_are_shared(self) -> bool:
        """Return whether this session plans queries exactly as any other would."""
        return self.allowed_tiers is None and not self.has_own_macros and self.binding in ("attached", "auto")
