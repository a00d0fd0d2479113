"""`db.coordination` provides advisory locks, database and cluster settings, and cluster membership.

An advisory lock is a name that programs agree on; it locks no data. This API and LOCK RESOURCE use the same locks. A
lock without a TTL is released when its owner's session ends, or on failover.
"""

from __future__ import annotations

import itertools
import time
from collections.abc import Callable, Iterator
from dataclasses import field
from enum import StrEnum
from typing import TYPE_CHECKING

from ..access.privileges import Privilege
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
from .cluster_lookup import cluster_of

if TYPE_CHECKING:
    from ..gateway.services.cluster import Cluster, NodeState

_OWNERS = itertools.count(1)

_TTL_MIN_S = 1.0
_POLL_S = 0.05
"""A waiter polls a lock with a TTL at this interval."""
_WATCH_TIMEOUT_S = 60.0
"""A watch without a timeout waits this long per request for the cluster settings to change."""


class LockMode(StrEnum):
    """A lock is either held by one owner or shared among several."""

    EXCLUSIVE = "exclusive"
    SHARED = "shared"


@dataclass(frozen=True, slots=True)
class AdvisoryLock:
    """This is an acquired advisory lock. As a context manager, it releases the lock on exit.

    `name` is the resource, and `owner` the holder as SHOW LOCKS lists it. A lock with a TTL has a fencing `token`,
    which is higher than those of all earlier holders.
    """

    name: str
    owner: str
    mode: LockMode
    locks: ResourceLocks = field(repr=False)
    token: int | None = None

    def release(self) -> None:
        """Release the lock. Raises ProgrammingError (55000) if it was already released or has expired."""
        self.locks.release(self.name, owner=self.owner, mode=self.mode, token=self.token)

    def __enter__(self) -> AdvisoryLock:
        return self

    def __exit__(self, *_: object) -> None:
        self.release()


class ResourceLocks:
    """This thread-safe API manages advisory locks for `client`, or for the embedding program if that is None."""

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
        """Acquire a lock, waiting while another owner holds it. Raises LockTimeoutError (55P03) and DeadlockError.

        - `timeout_s` limits the wait: 0 does not wait, and None waits forever.
        - `owner` is any text, or the name of a session whose end releases the lock. None generates a unique owner. An
          owner may acquire a lock repeatedly, and must release it as often.
        - With `ttl_s`, the lock gets a token and lasts that long, whatever happens to its owner or the node.
        - `token` identifies such a lock, which is renewed for `ttl_s` if it has not expired.
        """
        mode = LockMode(mode)
        if ttl_s is not None:
            _check_ttl(mode, ttl_s)
        holder = f"program {next(_OWNERS)}" if owner is None else owner
        self._check_may_use(name, token)
        if ttl_s is not None and token is not None:
            renewed = leased.renew(self._gateway.coordination, name, token, ttl_s)
            if renewed is not None:
                return AdvisoryLock(name, holder, mode, self, token)
        deadline_s = None if timeout_s is None else time.monotonic() + timeout_s
        # A waiter for a lock with a TTL holds the local lock meanwhile, so that waiters are served in order.
        self._gateway.transactions.locks.acquire(
            holder,
            _resource(name),
            _MODES[mode],
            timeout_s=timeout_s,
            wait="nowait" if timeout_s == 0 else "wait",
        )
        taken: int | None = None
        try:
            taken = self._acquire_leased(name, holder, ttl_s, token, deadline_s)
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
        """Acquire and return an advisory lock without waiting, or return None if another owner holds it."""
        try:
            return self.acquire(name, timeout_s=0, mode=mode, owner=owner, ttl_s=ttl_s)
        except LockTimeoutError:
            return None

    def release(
        self, name: str, *, owner: str, mode: LockMode | str | None = None, token: int | None = None
    ) -> None:
        """Undo one `acquire` of this owner. Without a mode, an exclusive lock is released first.

        `token` releases a lock with a TTL, whichever session acquired it. Raises ProgrammingError: 55000 if the lock is
        not held, 42501 if it belongs to another role.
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
        if token is None or not access.has_users or access.is_unrestricted(client):
            return
        held = leased.holder(self._gateway.coordination, name)
        is_foreign = held is not None and held.token == token and held.role not in (None, client.identity)
        if is_foreign and not access.rules.may(client.user, Privilege.OPERATE):
            raise ProgrammingError(
                f"permission denied: the lock on resource '{name}' belongs to another role",
                sqlstate="42501",
                hint="Only the role that acquired the lock, or one with the OPERATE privilege, can renew or "
                "release it.",
            )

    def _acquire_leased(
        self, name: str, holder: str, ttl_s: float | None, token: int | None, deadline_s: float | None
    ) -> int:
        """Acquire the lock in the coordination store, and return its token. Raises LockTimeoutError.

        Without `ttl_s`, only wait until the lock is free or held under `token`, and return 0.
        """
        store, cluster = self._gateway.coordination, self._gateway.cluster
        owner = holder if cluster is None else f"{holder} on {cluster.node}"
        for _ in attempts(None if deadline_s is None else deadline_s - time.monotonic(), _POLL_S):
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
    """Return the holder of a lock with a TTL, or None. If the store is unreachable, the answer may be stale."""
    try:
        return leased.holder(store, name)
    except StoreUnavailableError:
        return leased.holder(store, name, serializable=True)


def _check_ttl(mode: LockMode, ttl_s: float) -> None:
    """Raise an error if a lock with a TTL is requested in shared mode, or its TTL is out of range."""
    if mode is LockMode.SHARED:
        raise NotSupportedError("a lock with a TTL cannot be shared")
    if not _TTL_MIN_S <= ttl_s <= TTL_MAX_S:
        raise ProgrammingError(
            f"lock TTL of {ttl_s:g} s is out of range",
            sqlstate="22023",
            hint=f"Use a value from {_TTL_MIN_S:g} s to {TTL_MAX_S / 3600:g} hours, such as TTL '30s'.",
        )


class Coordination(ResourceLocks):
    """This thread-safe API adds settings and membership to the advisory locks. `execute` runs its statements."""

    def __init__(self, gateway: Gateway, execute: Callable[[str, Parameters], Result]) -> None:
        super().__init__(gateway)
        self._execute = execute

    def setting(self, name: str) -> str:
        """Return a setting's value in a new session. Raises ProgrammingError (42704) for an unknown setting."""
        query = "SELECT value FROM duckraft.settings WHERE system.main.lower(name) = system.main.lower(?)"
        found = self._execute(query, [name])
        rows = found.fetchall()
        if not rows:
            raise ProgrammingError(
                f'setting "{name}" does not exist', sqlstate="42704", hint="SHOW SETTINGS lists the settings."
            )
        return str(rows[0][0])

    def settings(self) -> dict[str, str]:
        """Return all settings with their values in a new session."""
        found = self._execute("SELECT name, value FROM duckraft.settings ORDER BY name", None)
        return dict(found.fetchall())

    def set_setting(self, name: str, value: str | float | bool) -> None:
        """Change a DuckDB setting for the whole database, as SET GLOBAL does.

        Raises ProgrammingError, or NotSupportedError for a session-level setting.
        """
        lexemes = significant(name)
        if len(lexemes) != 1 or lexemes[0].kind is not Kind.WORD:
            raise ProgrammingError(f'invalid setting name "{name}"', sqlstate="42704")
        given = quote_string(value) if isinstance(value, str) else str(value).lower()
        self._execute(f"SET GLOBAL {name} = {given}", None)

    # The following methods raise OperationalError (55000) without a cluster.

    def members(self) -> list[NodeState]:
        """Return the cluster's nodes, sorted by name."""
        return list(cluster_of(self._gateway).nodes())

    def leader(self) -> str | None:
        """Return the leader of the coordination store, or None if there is none."""
        return next((node.name for node in self.members() if node.is_leader), None)

    def cluster_settings(self) -> dict[str, str]:
        """Return all cluster settings with their values, which apply to every node."""
        return cluster_of(self._gateway).configuration()

    def cluster_setting(self, name: str) -> str:
        """Return the value of a cluster setting. Raises ProgrammingError (42704) for an unknown setting."""
        return self.cluster_settings()[setting_named(name).name]

    def set_cluster_setting(self, name: str, value: str | float | None) -> None:
        """Change a cluster setting on all nodes. None restores its default.

        Raises ProgrammingError: 42704 for an unknown setting, 22023 for an invalid value.
        """
        cluster_of(self._gateway).configure(name, None if value is None else str(value))

    def watch_cluster_settings(self, *, timeout_s: float | None = None) -> Iterator[dict[str, str]]:
        """Yield the current cluster settings, and again after every change.

        The iteration ends after `timeout_s` without a change, or never if that is None.
        """
        return _watch_settings(cluster_of(self._gateway), timeout_s)


def _watch_settings(cluster: Cluster, timeout_s: float | None) -> Iterator[dict[str, str]]:
    """Yield the cluster settings now and after each change, until `timeout_s` passes without one."""
    known = cluster.configuration()
    yield known
    while True:
        changed = cluster.wait_for_configuration_change(
            known, _WATCH_TIMEOUT_S if timeout_s is None else timeout_s
        )
        if changed is not None:
            known = changed
            yield known
        elif timeout_s is not None:
            return


_MODES = {LockMode.EXCLUSIVE: Mode.EXCLUSIVE, LockMode.SHARED: Mode.SHARED}


def _resource(name: str) -> tuple[str, str]:
    """Return the lock manager's key for the advisory lock of this name."""
    return ("advisory", name)
