"""What the statements of one session share."""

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
from ..gateway.connections.parsed import ParsedTexts
from ..gateway.connections.transaction_limits import TransactionLimits
from ..gateway.gateway import Gateway
from ..gateway.services.sessions import Client
from ..monitoring.execution import Execution
from ..node_requests import Execute, Hint, Request
from ..parser.dialect import Dialect
from ..parser.isolation import Isolation
from ..parser.statement import Statement
from ..parser.text_cache import by_text
from ..settings import REVOCABLE_READS
from ..transactions.locks import Resource
from . import layout_changes
from .catalog_names import CatalogNames
from .remote.primary_session import AtPrimary
from .remote.read_consistency import ReadConsistency
from .settings.security_settings import SecuritySettings

if TYPE_CHECKING:
    from ..catalog.model import Table
    from ..gateway.results.query_start import WantsArrow
    from ..gateway.results.result import Result
    from ..parser.search_path import SearchPath
    from ..planner.cache import PlanCache
    from ..planner.plan import Plan
    from ..planner.tier import Tier
    from ..storage.buffered import RowBuffer
    from ..transactions.commit_holds import Hold
    from ..transactions.transaction import Transaction
    from ..types import Parameters
    from .prepared_statements import Prepared
    from .remote.group_sessions import GroupSessions
    from .settings.emulated_settings import Value
    from .translations import Translated


Handler = Callable[["Context", Statement, "Parameters"], "Result"]
"""A handler runs one statement of a session, and raises errors.Error."""

_BOUND_PLANS = 128
_statement = by_text(Statement)


class GroupDdl(Protocol):
    """The replication groups' part in one DDL statement. Both methods raise errors.Error."""

    def locked(self) -> AbstractContextManager[None]:
        """Lock the catalog, here and in the groups, while the statement runs."""

    def alter(self, table: Table, sql: str) -> None:
        """Run DDL in all groups of a table or in none, and update its definition in the catalog."""


class Context:
    """A session as its statements see it.

    session: its name. plans: gives the plan cache that all sessions share. run: what runs its statements. at_primary:
    its session there, on another node of a cluster. reads: what they wait for on such a node. allowed_tiers: those that
    queries may use besides gather; None for all. has_own_macros: whether the session has made macros that no other
    knows. has_own_state: whether it has made something on its connection to the gateway that another one would lack,
    such as temporary tables. own_settings: those of duckraft's settings that were set, as text. prepared: its prepared
    statements, by folded name. binding: how fragments reach the merge SQL, as `gateway/setting_macros.py` has it.
    initial_settings: those that it began with, to which RESET goes back. statement_timeout_s: how long a statement may
    run; None for as long as it takes. default_isolation: of transactions that do not name one. dialect: of the texts
    that its client sends; what its statements get is DuckDB's. limits: what ends its transactions from outside.
    search_path: of its client's names, if one is set; what its statements get means the same without. kept: the
    settings that it has set and that duckraft keeps in DuckDB's place. has_named: whether its open transaction may have
    made or dropped something outside of the catalog. on_commit: by the name of a temporary table, what is done to it
    when a transaction ends, and the one in which it was seen last. client: who it works for. execution: what is noted
    of the statement that runs. temporaries: the folded names of its temporary tables and views; borrowed: those that
    are frames of the program. group_sessions: what it has on the databases of groups, once it has used a table over
    groups. held_commits: what it has had commits wait for. partitions: by name, what ends the partitions and sinks that
    it has open. as_meant: makes of a text that its client sends inside of a statement what statements get.
    """

    subscribe: Handler
    """Runs SUBSCRIBE, which needs higher layers; set by the session."""
    in_duckdb: Callable[[str], str]
    """Translates a statement of the client; set by the session, or by a protocol that translates for it."""
    _names: CatalogNames | None = None
    rerun_for_arrow: tuple[int, ...] = ()
    """The hashes of the latest queries that had to run again for Arrow. A routed one starts as Arrow next time."""
    request: Request = Execute("")
    """This is what another node has asked for, while the pipeline runs it."""
    may_queue = False
    """The session sets this until its statement has passed admission control (`admission.py`)."""
    is_secured = False
    """Whether the running statement has been rewritten for row-level security."""
    resolved: Callable[[str], str]
    """Applies the search path to a text; set by the session."""
    group_ddl: GroupDdl | None = None
    """Set by the coordinator while DDL that affects distributed tables runs."""
    translated: Translated | None = None
    """Set during a statement by a caller that can translate it again."""
    last_drawn: int | None = None
    """The value that the session drew from a sequence most recently, if that is known (`last_value.py`)."""
    moved_rows: tuple[Transaction | None, RowBuffer] | None = None
    """In a group: the last transaction that has received rows of a move, and its memory for them."""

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
            settings_version=lambda: gateway.settings_version,
        )
        self.at_primary = AtPrimary()
        self.group_sessions: GroupSessions | None = None
        self.held_commits: Hold | None = None
        self.reads = ReadConsistency()
        self.limits = TransactionLimits(self.connections.transactions, self._give_up)
        self.parsed = ParsedTexts(gateway)
        self.collations = Collations(partial(self.connections.reader, None), lambda: gateway.catalog.grouped)
        self.binder = GatewayBinder(
            lambda: self.connections.gateway,
            self.connections.trying,
            self.collations.has,
            lambda: gateway.catalog.definitions,
            self._has_more_functions,
            gateway.statistics.estimates,
        )
        self.bound_plans: BoundedCache[str, Plan] = BoundedCache(_BOUND_PLANS)
        """By query, the plans whose SQL DuckDB has accepted."""
        self.allowed_tiers: frozenset[Tier] | None = None
        self.has_own_macros = False
        self._has_own_state = False
        self.borrowed: frozenset[str] = frozenset()
        self.temporaries: frozenset[str] = frozenset()
        self.on_commit: dict[str, tuple[str, Transaction | None]] = {}
        self.noted_in: Transaction | None = None
        """The transaction that was open when these were noted."""
        self.binding = "auto"
        self.catalog_version: int | None = None
        """On which its client relies; None for any."""
        self.switches: range | None = None
        """Of which the last one made here must be one; None for any."""
        self.begun: tuple[int, Statement] | None = None
        """The statement that runs, behind the number of the layout with which it began."""
        self._follow_transactions()
        self.statement_timeout_s: float | None = None
        self.default_isolation = Isolation.READ_COMMITTED
        self.dialect = Dialect.DUCKDB
        self.search_path: SearchPath | None = None
        self.kept: dict[str, Value] = {}
        self.has_named = False
        self.own_settings: dict[str, str] = {}
        self.initial_settings: dict[str, str] = {}
        self.prepared: dict[str, Prepared] = {}
        self.lock_tokens: dict[str, int] = {}
        """Of the locks with a time to live that it took, by the resource."""
        self.client = Client()
        self.security = SecuritySettings(self)
        self.may_read_files = False
        """Whether the statement of a remote client that was checked last may: DuckDB keeps all others from them."""
        self.execution = Execution("", session, 0.0)
        self.notices = self.connections.notices
        """What its user is still to be told of statements that have succeeded. A statement adds to it before its rows
        are read; `Session.take_notices` empties it."""
        self.file_copies: list[Path] = []
        """The directories of copies that it has made of files to read them; see `commands/files/input_files.py`."""
        self.partitions: dict[str, ExitStack] = {}
        self.as_meant: Callable[[str], str] = str
        self.to_bind: Callable[[str], str] = str
        """Finishes the translation of a text whose types the dialect asks for; set by the session."""
        self.wants_arrow: WantsArrow | None = None
        """Which queries of the statement that runs give their rows as Arrow."""
        self.wants_exact: WantsArrow | None = None
        """Which rows of RETURNING come as Arrow in all statements of a client that needs every value exactly."""
        self._plans = plans
        self._run = run

    def _follow_transactions(self) -> None:
        self.connections.transactions.check_layout = partial(layout_changes.check, self)
        self.connections.transactions.check_version = partial(layout_changes.check_version, self)
        self.connections.transactions.on_read_lock = self._note_read_lock

    def _give_up(self) -> None:
        """The transaction was ended from outside, wherever it is."""
        self.at_primary.give_up()
        if self.group_sessions is not None:
            self.group_sessions.give_up()

    def _note_read_lock(self, transaction: Transaction, resource: Resource, table: Table | None) -> None:
        """A user who may not write a table, or for the catalog any table, keeps writers waiting only for a while."""
        may_write = self.gateway.access.may_write(self.client, None if table is None else table.key)
        if not may_write or self.own_settings.get(REVOCABLE_READS) == "on":
            revoke = partial(self.limits.revoke, transaction)
            self.gateway.transactions.locks.make_revocable(transaction.id, resource, revoke)

    @property
    def timeout_s(self) -> float | None:
        """How long a statement may run: `statement_timeout`, within the STATEMENT LIMIT of the client's roles."""
        own_s = self.statement_timeout_s
        limit_s = self.gateway.access.statement_limit_s(self.client) if self.client.current_user else None
        return own_s if limit_s is None else min(own_s or limit_s, limit_s)

    @property
    def has_own_state(self) -> bool:
        """Once it has made something, for good; for what it has borrowed, until that is given back."""
        return self._has_own_state or bool(self.borrowed)

    @has_own_state.setter
    def has_own_state(self, value: bool) -> None:
        self._has_own_state = value

    @property
    def wants_returned(self) -> WantsArrow | None:
        """Which rows of RETURNING come as Arrow in the statement that runs."""
        return self.wants_arrow or self.wants_exact

    @property
    def names(self) -> CatalogNames:
        """The names in the current catalog."""
        catalog = self.gateway.catalog
        if self._names is None or self._names.version != catalog.version:
            self._names = CatalogNames.of(catalog)
        return self._names

    @property
    def plans(self) -> PlanCache:
        """The plan cache that the sessions share."""
        return self._plans()

    def hints_for(self, sql: str) -> Hint:
        """Return what a coordinator has said about exactly this text."""
        return self.request.hints if sql == self.request.sql else Hint.NONE

    def run(self, sql: str, parameters: Parameters = None) -> Result:
        """Run another statement of the session, as a part of the one that runs. Raises errors.Error."""
        return self._run(self, _statement(sql), parameters)

    def run_for(self, wants_arrow: WantsArrow | None, sql: str, parameters: Parameters = None) -> Result:
        """As `run`, with rows in the form that the caller needs instead of the client's. Raises errors.Error."""
        wanted, self.wants_arrow = self.wants_arrow, wants_arrow
        try:
            return self.run(sql, parameters)
        finally:
            self.wants_arrow = wanted

    def _has_more_functions(self) -> bool:
        """Whether there may be functions that did not come with DuckDB."""
        return self.has_own_macros or self.gateway.has_foreign_functions or self.gateway.has_macros

    @property
    def plans_are_shared(self) -> bool:
        """Whether this session's plans are those that any other would make."""
        return self.allowed_tiers is None and not self.has_own_macros and self.binding in ("attached", "auto")
