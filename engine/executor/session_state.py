"""Session state lasts as long as a session on its own node. `remote/nodes.py` has its sessions on other nodes."""

from __future__ import annotations

from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from ..cache import BoundedCache
from ..gateway.binder import GatewayBinder
from ..gateway.connections import SessionConnections
from ..gateway.connections.parse_cache import ParseCache
from ..gateway.connections.session_connections import setting_key
from ..gateway.gateway import Gateway
from ..gateway.schema.collations import Collations
from ..gateway.services.sessions import Client
from ..lazy import dataclass
from ..parser.dialect import Dialect
from .settings.security_settings import SecuritySettings
from .settings.session_settings import SessionSettings
from .settings.setting_variables import SettingVariables
from .statement_state import Activity
from .temporary_objects import TemporaryObjects

if TYPE_CHECKING:
    from ..catalog.model import Catalog
    from ..planner.plan import Plan

_BOUND_PLANS = 128
_MAX_RERUNS = 32


@dataclass(frozen=True, slots=True)
class Prepared:
    """A `Prepared` is a statement with numbered or named parameters. `result_types` is None if it has no result."""

    name: str
    sql: str
    parameters: tuple[str, ...]
    result_types: tuple[str, ...] | None
    written: str = ""
    """This is `sql` before the search path was applied, or empty if none was."""
    source: str = ""
    """This is the PREPARE statement as the client wrote it."""
    dialect: Dialect = Dialect.DUCKDB
    catalog: Catalog | None = None
    """`source` was translated for this catalog."""
    time_zone_settings: object = None
    """`source` was translated for the time zone that these gave the session."""


class SessionState:
    """A `SessionState` belongs to the session `name`. No attribute is ever assigned from outside."""

    def __init__(self, gateway: Gateway, name: str, client: Client) -> None:
        self.gateway = gateway
        self.connections = connections = SessionConnections(
            gateway.instance,
            gateway.transactions,
            name,
            before_commit=gateway.sequences.settle,
            global_settings=gateway.settings,
        )
        self.settings = SessionSettings()
        self.temporaries = TemporaryObjects()
        self.security = SecuritySettings(gateway, connections, self.settings, client)
        self.variables = SettingVariables(
            gateway, connections, self.settings, self.security, self.temporaries
        )
        self.activity = Activity(name)
        self.parsed = ParseCache(connections)
        self.collations = Collations(partial(connections.reader, None), lambda: gateway.catalog.grouped)
        self.binder = GatewayBinder(
            lambda: connections.gateway,
            connections.probe_connection,
            self.collations.has,
            self.calls_macro,
            lambda: gateway.catalog.definitions,
            lambda: self.temporaries.has_macros or gateway.has_foreign_functions or gateway.has_macros,
            gateway.statistics.estimates,
        )
        self.bound_plans: BoundedCache[str, Plan] = BoundedCache(_BOUND_PLANS)
        """This caches, by query, the plans whose SQL DuckDB has accepted."""
        self.prepared: dict[str, Prepared] = {}
        """These are the statements of PREPARE, by folded name."""
        self.lock_tokens: dict[str, int] = {}
        """These are the tokens of the TTL locks that the session has acquired, by resource."""
        self.file_copies: list[Path] = []
        """These directories hold the session's copies of input files; see `commands/files/input_files.py`."""
        self.partitions: dict[str, ExitStack] = {}
        """These are the cleanups of its open partitions and sinks, by name."""
        self.last_drawn: int | None = None
        """This is the session's most recent sequence value, or None if unknown (`last_value.py`)."""
        self._reruns: tuple[int, ...] = ()

    @property
    def client(self) -> Client:
        """Return the client that the session serves, with the role of its SET ROLE."""
        return self.security.client

    @property
    def time_zone_settings(self) -> object:
        """Return the session's and the global setting of the time zone, for comparison. This runs no query."""
        own = self.connections.settings.get(setting_key("timezone"))
        return own, self.gateway.settings.duckdb.get("timezone")

    def calls_macro(self, sql: str) -> bool:
        """Return whether SQL may call a scalar macro of the catalog or of this session."""
        return self.temporaries.has_macros or self.gateway.calls_macro(sql)

    def note_drawn(self, value: int | None) -> None:
        """Record the session's most recent sequence value, or None if that is no longer known."""
        self.last_drawn = value

    def note_rerun(self, sql: str) -> None:
        """Record that a query had to run again to give Arrow."""
        self._reruns = (hash(sql), *self._reruns)[:_MAX_RERUNS]

    def was_rerun(self, sql: str) -> bool:
        """Return whether a query has recently had to run again for Arrow, and should thus start as Arrow."""
        return hash(sql) in self._reruns
