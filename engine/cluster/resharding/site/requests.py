"""A site validates and serves a task's requests: `RESHARD STEP ?`, with serialized values.

    request     name of a `Site` method, task, epoch, arguments…
    response    result, CPU seconds used, whether clients are active, idle share of the CPU

It provides the guarantees in `protocol/steps.py`, and serves each task's requests one at a time. `sites.py` sends them,
`copies.py` moves the rows, and `shadows.py` manages files and the catalog.
"""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Hashable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from ....adapter import duck, settings
from ....catalog.codec import table_from_json
from ....catalog.resharding import Shadow, TableKey
from ....ddl.blueprints import Blueprint, declared_blueprint
from ....errors import Error, IntegrityError, LockTimeoutError, OperationalError, ProgrammingError
from ....gateway.results.result import Result
from ....gateway.schema import table_format
from ....gateway.services.access_control import EMBEDDED
from ....gateway.shards.aggregate_states import check_has_no_states
from ....gateway.shards.names import shard_table
from ....lazy import dataclass
from ....monitoring.host.cpu import CpuHeadroom
from ....transactions.lock_resources import CATALOG
from ....transactions.locks import Mode
from ....types import Column, Parameters
from ....wal.value_codec import read_value, write_value
from ..protocol.steps import Scope
from . import shadows
from .copies import Cursor, Piece, RowCopier
from .keys import have_literals
from .routes import Route, outdated_task_error

if TYPE_CHECKING:
    from ....catalog.objects import Table
    from ....executor.context import Context
    from ....gateway.gateway import Gateway
    from ....transactions.watches import Watch

STEP = "RESHARD STEP ?"
_CLIENT_ACTIVE_S = 1.0
"""A client counts as active for this long after its last statement."""
_MAX_WAL_BYTES = 1 << 20
"""Up to this much WAL is left for a later checkpoint, which takes at most 20 ms for it."""
_CPU_HEADROOM = CpuHeadroom()
_FOR_CLIENTS = ("describe", "count", "legacy")
"""A node may send these requests to a group on behalf of a client, to plan a statement."""
_ABOUT_ROWS = re.compile(
    r"\s*(?:select|from|with|insert|update|delete|merge\s+into|copy|execute|commit)\b", re.IGNORECASE
)


@dataclass(frozen=True, slots=True)
class _Claim:
    """This is an attempt's claim on a site. `versions` are those of the live tables at the time of the claim."""

    epoch: int
    route: Route
    watch: Watch
    versions: tuple[int, ...]


def packed(value: Any) -> bytes:
    """Serialize plain values to bytes."""
    parts: list[bytes] = []
    write_value(parts, value)
    return b"".join(parts)


def serve(context: Context, parameters: Parameters) -> Result:
    """Run RESHARD STEP: call the requested `Site` method, and return its answer with the CPU load.

    Raises errors.Error, also if a client has sent the statement.
    """
    request = parameters[0] if isinstance(parameters, Sequence) and parameters else None
    gateway, client = context.gateway, context.client
    is_group = gateway.cluster is not None and gateway.groups is None and bool(client.node)
    if not isinstance(request, bytes) or not (client.protocol == EMBEDDED or is_group):
        raise _not_for_clients()
    name, task, epoch, *arguments = read_value(request, 0)[0]
    if client.protocol != EMBEDDED and name not in _FOR_CLIENTS:
        raise _not_for_clients()
    site, begun_s = Site(context, task, epoch), time.thread_time()
    with context.gateway.transactions.watches.turn(task):
        answer = getattr(site, name)(*arguments)
    load = _has_active_clients(gateway), _CPU_HEADROOM.idle_share()
    rows = [(packed((answer, time.thread_time() - begun_s, *load)),)]
    return Result((Column("answer", "BLOB"),), "RESHARD", rows=rows, rowcount=1)


def _not_for_clients() -> ProgrammingError:
    """Return the permission error for a client that sends the internal statement RESHARD STEP."""
    return ProgrammingError(
        "RESHARD STEP is reserved for internal use by resharding tasks",
        sqlstate="42501",
        hint="See HELP ALTER TABLE for how to reshard a table.",
    )


def _has_active_clients(gateway: Gateway) -> bool:
    """Return whether any client has read or written table rows within the last second."""
    recent = time.time() - _CLIENT_ACTIVE_S
    return any(
        session.since > recent and session.client.protocol != "alerts" and _uses_rows(session.statement)
        for session in gateway.sessions.members()
    )


def _uses_rows(statement: str) -> bool:
    """Return whether a statement uses table rows. Monitoring or waiting for a task must not throttle it."""
    return _ABOUT_ROWS.match(statement) is not None and "duckraft." not in statement


class Site:
    """A `Site` serves one request of a task in this database. All methods raise errors.Error."""

    def __init__(self, context: Context, task: int, epoch: int) -> None:
        self._context = context
        self._gateway = context.gateway
        self._claims: dict[int, _Claim] = context.gateway.transactions.watches.claims
        self._task = task
        self._epoch = epoch

    def describe(self, names: Sequence[TableKey]) -> list[tuple[Any, ...]]:
        """Return the serialized definitions of tables, with their keys and indexes, to create copies from."""
        with self._gateway.internal_connection() as connection:
            tables = self._tables(names)
            for table in tables:
                check_has_no_states(connection, table, shard_table(table, 0))
            return [declared_blueprint(connection, table).packed() for table in tables]

    def legacy(self, names: Sequence[TableKey]) -> list[TableKey]:
        """Return those of the named tables whose shards are in the old format, with DuckDB's own keys and indexes.

        Raises OperationalError unless all nodes are upgraded to support the new format.
        """
        table_format.check_upgraded(self._gateway)
        return [table.key for table in self._tables(names) if not table.has_bare_shards]

    def count(
        self, names: Sequence[TableKey], places: Sequence[str]
    ) -> list[tuple[int, int | None, int, int]]:
        """Count tables' rows by destination, and return (current shard, new shard or group, rows, bytes) tuples.

        `places` holds each table's SQL expression for a row's destination.
        """
        found = []
        statistics = self._gateway.statistics
        with self._context.connections.reader(None) as connection:
            settings.apply_baseline(connection)
            self._gateway.transactions.flush_memtables()
            for table, place_sql in zip(self._tables(names), places, strict=True):
                for shard in range(len(table.placements)):
                    width = statistics.bytes(table, shard) / max(statistics.rows(table, shard), 1)
                    query = f"SELECT {place_sql}, count(*) FROM {shard_table(table, shard)} GROUP BY 1"
                    found += [
                        (shard, place, rows, round(rows * width))
                        for place, rows in duck.rows(connection, query)
                    ]
        return found

    def make(
        self,
        names: tuple[TableKey, ...],
        tables: Sequence[Any],
        kept: Mapping[int, int],
        blueprints: Sequence[Any],
        is_group: bool,
    ) -> None:
        """Create a task's empty shadow tables from `tables` (JSON), choosing files if they have none.

        `kept` maps a shadow shard to the live shard whose file it retains.
        """
        gateway, made = self._gateway, [table_from_json(table) for table in tables]
        with shadows.changing_catalog(gateway):
            self._check_may_create()
            files = (made[0].placements or shadows.choose_files(gateway.catalog, made, kept)) if made else ()
            wanted = [
                replace(Blueprint.unpacked(packed), table=replace(table, placements=files))
                for packed, table in zip(blueprints, made, strict=False)
            ]
            stored = shadows.as_stored(gateway, wanted, keeps_shards=bool(kept))
            shadow = Shadow(self._task, names, tuple(blueprint.table for blueprint in stored), self._epoch)
            shadows.make(self._context, shadow, stored, is_group=is_group)

    def keep(self, names: tuple[TableKey, ...]) -> None:
        """Record in the catalog that this group takes part in a resharding task, but keeps its tables in place."""
        with shadows.changing_catalog(self._gateway):
            self._check_may_create()
            self._save_shadow(Shadow(self._task, names, tuple(self._tables(names)), self._epoch))

    def claim(self, packed_route: tuple[Any, ...]) -> None:
        """Begin a resharding attempt here: record its epoch, unblock the tables and start tracking written keys.

        An epoch that is not newer than the recorded one is refused (`steps.Claim`).
        """
        route = Route.unpacked(packed_route)
        with shadows.changing_catalog(self._gateway):
            shadow = self._shadow()
            if self._epoch <= shadow.epoch:
                raise _superseded()
            self._release()
            families = {
                route.legs[leg].table.key: number
                for number, legs in enumerate(route.families)
                for leg in legs
            }
            # Begin the watch first: if this process loses leadership, either the catalog is not saved or the watch
            # ends.
            watch = self._gateway.transactions.watches.begin(families if route.stays else {})
            self._claims[self._task] = _Claim(self._epoch, route, watch, self._versions())
            self._save_shadow(replace(shadow, epoch=self._epoch, is_closed=False))

    def take(self) -> dict[int, list[Hashable] | None]:
        """Return the shard keys written since the last call, per set of linked tables; None where they are unknown."""
        claim = self.check()
        tables = [claim.route.legs[legs[0]].table for legs in claim.route.families]
        return {
            family: list(keys) if keys is not None and have_literals(tables[family], keys) else None
            for family, keys in claim.watch.take().items()
        }

    def fill(
        self, leg: int, shards: Sequence[int], at: tuple[int, int, int], rows: int
    ) -> tuple[tuple[int, ...], list[tuple[Any, ...]]]:
        """Read the next rows of a resharding backfill; return the new cursor and the rows, batched by destination."""
        following, pieces = self._copier().fill(leg, shards, Cursor(*at), rows)
        return tuple(following), list(map(tuple, pieces))

    def add(self, pieces: Sequence[tuple[Any, ...]]) -> None:
        """Insert batches of backfilled rows into the shadow tables, ignoring a constraint violation.

        The later checksum comparison finds missing and duplicate rows.
        """
        with suppress(IntegrityError):
            self._copier().write(None, [Piece(*piece) for piece in pieces])

    def checkpoint(self) -> None:
        """Checkpoint shadow files that have much WAL, so that commits need not wait for that after the switch."""
        self.check()
        for file in shadows.own_files(self._gateway.catalog, self._shadow().tables[0]).values():
            store = self._gateway.transactions.stores[file]
            if store.log is not None and store.log.size_bytes > _MAX_WAL_BYTES:
                with suppress(Error):  # The rows are still in the WAL.
                    store.checkpoint()

    def digests(self, scope: tuple[Any, ...], bits: int, of_shadows: bool) -> list[bytes]:
        """Return row counts and checksums per hash bucket, for the rows to move or for their resharded copies."""
        return self._copier().digests(Scope(*scope), bits, of_shadows=of_shadows)

    def read(self, scope: tuple[Any, ...], max_rows: int | None) -> list[tuple[Any, ...]] | None:
        """Return the rows with given keys or hashes that resharding moves, serialized, or None if too many."""
        pieces = self._copier().read(Scope(*scope), max_rows)
        return None if pieces is None else list(map(tuple, pieces))

    def write(self, scope: tuple[Any, ...], pieces: Sequence[tuple[Any, ...]]) -> None:
        """Replace the shadow tables' rows that have given keys or hashes with these batches of rows."""
        self._copier().write(Scope(*scope), [Piece(*piece) for piece in pieces])

    def fence(self, timeout_s: float) -> str:
        """Wait for open transactions, and then block new statements on the tables for a resharding cutover.

        Return "" on success, or else a description of the blocker (`steps.Fence`).
        """
        with shadows.changing_catalog(self._gateway):
            if self._gateway.catalog.uncommitted is not None:
                return "a transaction has uncommitted DDL"
            return self._run_exclusively(timeout_s, self.close)

    def drain(self, timeout_s: float) -> str:
        """Wait for the open transactions to end. Return "", or on a timeout a description of the blocker."""
        return self._run_exclusively(timeout_s, lambda: None)

    def _run_exclusively(self, timeout_s: float, work: Callable[[], None]) -> str:
        """Call `work` under the exclusive catalog lock. Return "", or on a timeout the blocker's description."""
        locks, session = self._gateway.transactions.locks, self._context.connections.transactions.session
        try:
            locks.acquire(session, CATALOG, Mode.EXCLUSIVE, timeout_s=timeout_s)
        except LockTimeoutError as error:
            return error.detail or error.message
        try:
            work()
        finally:
            locks.release(session, CATALOG)
        return ""

    def close(self) -> None:
        """Mark the tables being resharded as closed in the catalog, so that new statements on them wait."""
        with shadows.changing_catalog(self._gateway):
            self.check()
            self._save_shadow(replace(self._shadow(), is_closed=True))

    def unfence(self) -> None:
        """Let statements use the tables again after an abandoned cutover. A superseded attempt is refused."""
        with shadows.changing_catalog(self._gateway):
            shadow = self._shadow()
            if shadow.epoch != self._epoch:
                raise _superseded()
            self._save_shadow(replace(shadow, is_closed=False))

    def swap(self, switch: int, trims: Sequence[tuple[int | None, Sequence[str]]]) -> None:
        """Replace this database's live tables with their resharded copies, delete moved rows, and unblock them.

        This happens once for the cutover numbered `switch` (`steps.Swap`). See `shadows.open_swapped` for `trims`.
        """
        gateway = self._gateway
        with shadows.changing_catalog(gateway):
            before = gateway.catalog
            shadow = before.resharding.shadow(self._task)
            if shadow is None or shadow.switch > switch:
                return
            if shadow.switch < switch:
                self._release()
                has_more = bool(trims) or any(table.is_reference for table in shadow.tables)
                gateway.catalogs.publish(shadows.swapped(before, shadow, switch, is_closed=has_more))
                shadows.update_views(gateway, before, shadow)
                if not has_more:
                    return
            elif not shadow.is_closed or shadow.epoch > self._epoch:  # This fence may belong to a reversal.
                return
        shadows.open_swapped(self._context, self._task, trims)

    def drop(self) -> None:
        """Drop a resharding task's shadow tables here, and refuse to create any for this attempt or an older one."""
        shadow = self._gateway.catalog.resharding.shadow(self._task)
        if shadow is not None and shadow.epoch > self._epoch:
            raise _superseded()
        self._release()
        shadows.drop(self._context, self._task, self._epoch)

    def check(self) -> _Claim:
        """Return this resharding attempt's routing and write tracking, after checking that they are still valid.

        Raise an error if the attempt was superseded, may have missed writes, or predates DDL.
        """
        claim = self._claims.get(self._task)
        if claim is None or claim.epoch != self._epoch or not claim.watch.is_whole:
            raise _superseded()
        if claim.versions != self._versions():
            raise outdated_task_error("the schema has changed")
        return claim

    def _check_may_create(self) -> None:
        """Refuse to create shadow tables if the task already has some here, or this attempt has been cleaned up."""
        resharding = self._gateway.catalog.resharding
        if self._epoch <= resharding.dropped_epoch or resharding.shadow(self._task) is not None:
            raise _superseded()

    def _copier(self) -> RowCopier:
        """Check that this resharding attempt is current, and return the object that reads and writes its rows."""
        route, catalog, shadow = self.check().route, self._gateway.catalog, self._shadow()
        files = shadows.own_files(catalog, shadow.tables[0]) if shadow.tables else {}
        return RowCopier(
            self._context, route, shadows.live_tables(catalog, shadow), shadow.tables, files, self.check
        )

    def _versions(self) -> tuple[int, ...]:
        """Return the schema versions of the task's live tables, by which a claim detects DDL."""
        return tuple(table.version for table in shadows.live_tables(self._gateway.catalog, self._shadow()))

    def _shadow(self) -> Shadow:
        """Return the catalog's record of the task's shadows. If it is gone, raise an error that replans the task."""
        shadow = self._gateway.catalog.resharding.shadow(self._task)
        if shadow is None:
            raise outdated_task_error("its shadow tables no longer exist")
        return shadow

    def _tables(self, names: Sequence[TableKey]) -> list[Table]:
        """Look up this database's tables by name. If one is gone, raise an error that replans the resharding task."""
        tables = [table for name in names if (table := self._gateway.catalog.table(*name)) is not None]
        if len(tables) < len(names):
            raise outdated_task_error("a table no longer exists")
        return tables

    def _save_shadow(self, shadow: Shadow) -> None:
        """Save in the catalog a task's shadow tables, its attempt number, and whether its tables are blocked."""
        shadows.update_resharding(self._gateway, lambda resharding: resharding.with_shadow(shadow))

    def _release(self) -> None:
        """Forget the task's current resharding attempt here, if any, and stop tracking the keys that commits write."""
        claim = self._claims.pop(self._task, None)
        if claim is not None:
            self._gateway.transactions.watches.end(claim.watch)


def _superseded() -> OperationalError:
    """Return the retryable error for a request from an attempt that a failover or newer epoch has ended."""
    return OperationalError(
        "the primary has changed since this attempt of the task began",
        sqlstate="40001",
        retryable=True,
    )
