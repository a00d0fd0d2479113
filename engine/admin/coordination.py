"""`db.coordination`: advisory locks, settings of the whole database and of its cluster, members.

An advisory lock is a name that programs agree on; it locks no data. Those that this takes and those of LOCK RESOURCE
are the same locks. One without a time to live ends with its owner's session, or when another node becomes the primary.
"""

from __future__ import annotations

import itertools
import time
from collections.abc import Callable, Iterator
from dataclasses import field
from enum import StrEnum
from typing import TYPE_CHECKING

from ..access.rights import Right
from ..consensus.coordination import locks as leased
from ..consensus.coordination.cluster_settings import setting_named
from ..consensus.coordination.store import TTL_MAX_S, Store
from ..errors import LockTimeoutError, NotSupportedError, ProgrammingError, StoreUnavailableError
from ..gateway.gateway import Gateway
from ..gateway.results.result import Result
from ..gateway.services.sessions import Client
from ..lazy import dataclass
from ..parser.lexer import Kind, significant
from ..retry import attempts
from ..transactions.locks import Mode
from ..types import Parameters, quote_string
from .clustered import cluster_of

if TYPE_CHECKING:
    from ..gateway.services.cluster import Cluster, NodeState

_OWNERS = itertools.count(1)

_TTL_MIN_S = 1.0
_STEP_S = 0.05
"""How long who waits for a lock with a time to live looks elsewhere at a time."""
_LOOK_S = 60.0
"""How long the cluster is asked for a change at a time by who would wait for ever."""


class LockMode(StrEnum):
    """How a lock is held: by one owner, or together with others that share it."""

    EXCLUSIVE = "exclusive"
    SHARED = "shared"


@dataclass(frozen=True, slots=True)
class AdvisoryLock:
    """A lock that was taken; as a context manager, it is given back at the end.

    name: of the resource. owner: who has it, as SHOW LOCKS says. token: of a lock with a time to live, higher than
    those of all who had it before.
    """

    name: str
    owner: str
    mode: LockMode
    locks: ResourceLocks = field(repr=False)
    token: int | None = None

    def release(self) -> None:
        """Give it back. Raises ProgrammingError (55000) if it was given back already, or its time is over."""
        self.locks.release(self.name, owner=self.owner, mode=self.mode, token=self.token)

    def __enter__(self) -> AdvisoryLock:
        return self

    def __exit__(self, *_: object) -> None:
        self.release()


class ResourceLocks:
    """The advisory locks of a database. Safe for threads. client: who uses them; None for the embedding program."""

    def __init__(self, gateway: Gateway, client: Client | None = None) -> None:
        self._gateway = gateway
        self._client = client or Client()

    def acquire(
        self,
        name: str,
        *,
        timeout_s: float | None = None,
        mode: LockMode | str = LockMode.EXCLUSIVE,
        owner: str | None = None,
        ttl_s: float | None = None,
        token: int | None = None,
    ) -> AdvisoryLock:
        """Take a lock, waiting for it if others have it.

        timeout_s: how long to wait; 0 for not at all, None for as long as it takes. owner: who it belongs to: the name
        of a session, whose end gives it back, or any text; the same owner may take a lock several times, and gives it
        back as often. None for an owner of its own. ttl_s: it lives for so long, whatever becomes of its owner and of
        the node, and has a token. token: of such a lock that the owner has: if it still lives, it does so for `ttl_s`
        from now on. Raises LockTimeoutError (55P03) and DeadlockError.
        """
        mode = LockMode(mode)
        if ttl_s is not None:
            _check_leased(mode, ttl_s)
        holder = f"program {next(_OWNERS)}" if owner is None else owner
        self._check_may_use(name, token)
        if ttl_s is not None and token is not None:
            renewed = leased.renew(self._gateway.coordination, name, token, ttl_s)
            if renewed is not None:
                return AdvisoryLock(name, holder, mode, self, token)
        ends_at = None if timeout_s is None else time.monotonic() + timeout_s
        # First come, first served: whoever waits for a lock with a time to live has this one meanwhile.
        self._gateway.transactions.locks.acquire(
            holder,
            _resource(name),
            _MODES[mode],
            timeout_s=timeout_s,
            wait="nowait" if timeout_s == 0 else "wait",
        )
        taken: int | None = None
        try:
            taken = self._take_leased(name, holder, ttl_s, token, ends_at)
        finally:
            if taken is None or ttl_s is not None:
                self._gateway.transactions.locks.release(holder, _resource(name), _MODES[mode])
        return AdvisoryLock(name, holder, mode, self, taken if ttl_s is not None else None)

    def try_acquire(
        self,
        name: str,
        *,
        mode: LockMode | str = LockMode.EXCLUSIVE,
        owner: str | None = None,
        ttl_s: float | None = None,
    ) -> AdvisoryLock | None:
        """Take a lock if it is to be had at once; None if others have it."""
        try:
            return self.acquire(name, timeout_s=0, mode=mode, owner=owner, ttl_s=ttl_s)
        except LockTimeoutError:
            return None

    def release(
        self, name: str, *, owner: str, mode: LockMode | str | None = None, token: int | None = None
    ) -> None:
        """Give back what one `acquire` of this owner took; without a mode, an exclusive lock first.

        token: of a lock with a time to live, whichever session took it. Raises ProgrammingError: 55000 if there is no
        such lock, 42501 if it is another role's.
        """
        self._check_may_use(name, token)
        if token is not None:
            if leased.give_back(self._gateway.coordination, name, token):
                return
            raise ProgrammingError(
                f"lock on resource '{name}' with token {token} is no longer held",
                sqlstate="55000",
                hint="The lock was released or has expired. Another client may have acquired it since.",
            )
        for wanted in (LockMode.EXCLUSIVE, LockMode.SHARED) if mode is None else (LockMode(mode),):
            if self._gateway.transactions.locks.release(owner, _resource(name), _MODES[wanted]):
                return
        raise ProgrammingError(
            f"this session does not hold a lock on resource '{name}'",
            sqlstate="55000",
            hint="Release a lock in the session that acquired it, once per acquisition. See SHOW LOCKS.",
        )

    def _check_may_use(self, name: str, token: int | None) -> None:
        """Raise ProgrammingError (42501) for the token of another role's lock, unless the client may OPERATE."""
        access, client = self._gateway.access, self._client
        if token is None or not access.has_users or access.may_everything(client):
            return
        held = leased.holder(self._gateway.coordination, name)
        is_foreign = held is not None and held.token == token and held.role not in (None, client.identity)
        if is_foreign and not access.rules.may(client.user, Right.OPERATE):
            raise ProgrammingError(
                f"permission denied: the lock on resource '{name}' belongs to another role",
                sqlstate="42501",
                hint="Only the role that acquired the lock, or one with the OPERATE privilege, can renew or "
                "release it.",
            )

    def _take_leased(
        self, name: str, holder: str, ttl_s: float | None, token: int | None, ends_at: float | None
    ) -> int:
        """Take the lock in the coordination store, and return its token; without `ttl_s` wait until nobody has it.

        token: of a lock that is not in the way. Raises LockTimeoutError.
        """
        store, cluster = self._gateway.coordination, self._gateway.cluster
        owner = holder if cluster is None else f"{holder} on {cluster.node}"
        for _ in attempts(None if ends_at is None else ends_at - time.monotonic(), _STEP_S):
            if ttl_s is None:
                held = _holder(store, name)
                if held is None or held.token == token:
                    return 0
            else:
                taken = leased.take(store, name, owner, ttl_s, time.time(), self._client.identity)
                if taken is not None:
                    return taken.token
        raise LockTimeoutError(
            f"could not obtain lock on resource '{name}'", hint="SHOW LOCKS lists the holders."
        )


def _holder(store: Store, name: str) -> leased.LeasedLock | None:
    """Who has a lock with a time to live; if the store cannot be reached, as far as this process has heard."""
    try:
        return leased.holder(store, name)
    except StoreUnavailableError:
        return leased.holder(store, name, serializable=True)


def _check_leased(mode: LockMode, ttl_s: float) -> None:
    if mode is LockMode.SHARED:
        raise NotSupportedError("a lock with a TTL cannot be shared")
    if not _TTL_MIN_S <= ttl_s <= TTL_MAX_S:
        raise ProgrammingError(
            f"lock TTL of {ttl_s:g} s is out of range",
            sqlstate="22023",
            hint=f"Use a value from {_TTL_MIN_S:g} s to {TTL_MAX_S / 3600:g} hours, such as TTL '30s'.",
        )


class Coordination(ResourceLocks):
    """What programs agree on. Safe for threads. execute: runs a statement."""

    def __init__(self, gateway: Gateway, execute: Callable[[str, Parameters], Result]) -> None:
        super().__init__(gateway)
        self._execute = execute

    def setting(self, name: str) -> str:
        """The value that a new session finds for a setting. Raises ProgrammingError (42704) if there is none."""
        query = "SELECT value FROM duckraft.settings WHERE system.main.lower(name) = system.main.lower(?)"
        found = self._execute(query, [name])
        rows = found.fetchall()
        if not rows:
            raise ProgrammingError(
                f'setting "{name}" does not exist', sqlstate="42704", hint="SHOW SETTINGS lists the settings."
            )
        return str(rows[0][0])

    def settings(self) -> dict[str, str]:
        """All settings with the values that a new session finds."""
        found = self._execute("SELECT name, value FROM duckraft.settings ORDER BY name", None)
        return dict(found.fetchall())

    def set_setting(self, name: str, value: str | float | bool) -> None:
        """Give a setting of DuckDB's a value for the whole database, as SET GLOBAL does.

        Raises ProgrammingError, and NotSupportedError for settings that belong to a session, as duckraft's own do.
        """
        lexemes = significant(name)
        if len(lexemes) != 1 or lexemes[0].kind is not Kind.WORD:
            raise ProgrammingError(f'invalid setting name "{name}"', sqlstate="42704")
        given = quote_string(value) if isinstance(value, str) else str(value).lower()
        self._execute(f"SET GLOBAL {name} = {given}", None)

    # The cluster. Without one, these raise OperationalError (55000).

    def members(self) -> list[NodeState]:
        """The nodes that belong to the cluster, by name."""
        return list(cluster_of(self._gateway).nodes())

    def leader(self) -> str | None:
        """The node that leads the coordination store; None while there is none."""
        return next((node.name for node in self.members() if node.is_leader), None)

    def cluster_settings(self) -> dict[str, str]:
        """All settings of the cluster with their values, which hold on every node."""
        return cluster_of(self._gateway).configuration()

    def cluster_setting(self, name: str) -> str:
        """The value of one of them. Raises ProgrammingError (42704) if there is none."""
        return self.cluster_settings()[setting_named(name).name]

    def set_cluster_setting(self, name: str, value: str | float | None) -> None:
        """Give a setting of the cluster a value, on all nodes; None for its default.

        Raises ProgrammingError: 42704 for no such setting, 22023 for what it cannot be.
        """
        cluster_of(self._gateway).configure(name, None if value is None else str(value))

    def watch_cluster_settings(self, *, timeout_s: float | None = None) -> Iterator[dict[str, str]]:
        """The settings of the cluster as they are, then anew whenever they have changed.

        timeout_s: after so long without a change it ends; None: it never does.
        """
        return _changes(cluster_of(self._gateway), timeout_s)


def _changes(cluster: Cluster, timeout_s: float | None) -> Iterator[dict[str, str]]:
    known = cluster.configuration()
    yield known
    while True:
        changed = cluster.changed_configuration(known, _LOOK_S if timeout_s is None else timeout_s)
        if changed is not None:
            known = changed
            yield known
        elif timeout_s is not None:
            return


_MODES = {LockMode.EXCLUSIVE: Mode.EXCLUSIVE, LockMode.SHARED: Mode.SHARED}


def _resource(name: str) -> tuple[str, str]:
    return ("advisory", name)
