"""What a task asks of a database, and whether it may: `RESHARD STEP ?`, whose parameter and answer are packed values.

    asked       name of a method of `Site`, task, epoch, its arguments…
    answered    what it gives, the seconds of processor time that it has taken, whether clients are at work, the
                share of its processors that is idle

Promises: as `protocol/steps.py` says of sites. The requests of one task are served one at a time.
Leaves to others: sending them (`sites.py`), rows (`copies.py`), files and the catalog (`shadows.py`).
"""

from __future__ import annotations

import re
import threading
import time
from collections.abc import Callable, Hashable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from ....catalog.codec import table_from_json
from ....catalog.resharding import Shadow, TableKey
from ....commands.ddl.blueprints import Blueprint, declared_blueprint
from ....errors import Error, IntegrityError, LockTimeoutError, OperationalError, ProgrammingError
from ....gateway import table_format
from ....gateway.results.result import Result
from ....gateway.services.access_control import EMBEDDED
from ....gateway.shards.aggregate_states import check_has_no_states
from ....gateway.shards.names import shard_table
from ....lazy import dataclass
from ....monitoring.host.cpu import ProcessorRoom
from ....storage import duck, settings
from ....storage.value_codec import read_value, write_value
from ....transactions.locks import Mode
from ....transactions.transactions import CATALOG
from ....types import Column, Parameters
from ..protocol.steps import Scope
from . import shadows
from .copies import Copies, Cursor, Piece
from .keys import can_be_named
from .routes import Route, outdated

if TYPE_CHECKING:
    from ....catalog.model import Table
    from ....executor.context import Context
    from ....gateway.gateway import Gateway
    from ....transactions.watches import Watch

STEP = "RESHARD STEP ?"
_AT_WORK_S = 1.0
"""A client whose last statement is younger counts as being at work."""
_LEFT_BYTES = 1 << 20
"""A checkpoint takes up to 20 ms for so much."""
_PROCESSORS = ProcessorRoom()
_FOR_CLIENTS = ("describe", "count", "legacy")
"""What a node asks a group in the name of a client, to find out what a statement means."""
_ABOUT_ROWS = re.compile(
    r"\s*(?:select|from|with|insert|update|delete|merge\s+into|copy|execute|commit)\b", re.IGNORECASE
)


@dataclass(frozen=True, slots=True)
class _Claim:
    """versions: of the tables in use when it was made."""

    epoch: int
    route: Route
    watch: Watch
    versions: tuple[int, ...]


class Claims:
    """Those that this process has taken for a database, by task."""

    def __init__(self, _gateway: Gateway) -> None:
        self.by_task: dict[int, _Claim] = {}
        self.turns: dict[int, threading.RLock] = {}


def packed(value: Any) -> bytes:
    """Plain values as bytes."""
    parts: list[bytes] = []
    write_value(parts, value)
    return b"".join(parts)


def serve(context: Context, parameters: Parameters) -> Result:
    """Run the statement. Raises errors.Error."""
    request = parameters[0] if isinstance(parameters, Sequence) and parameters else None
    gateway, client = context.gateway, context.client
    is_group = gateway.cluster is not None and gateway.groups is None and bool(client.node)
    if not isinstance(request, bytes) or not (client.protocol == EMBEDDED or is_group):
        raise _not_for_clients()
    name, task, epoch, *arguments = read_value(request, 0)[0]
    if client.protocol != EMBEDDED and name not in _FOR_CLIENTS:
        raise _not_for_clients()
    site, begun_s = Site(context, task, epoch), time.thread_time()
    with context.gateway.shared(Claims).turns.setdefault(task, threading.RLock()):
        answer = getattr(site, name)(*arguments)
    load = _has_clients_at_work(gateway), _PROCESSORS.idle_share()
    rows = [(packed((answer, time.thread_time() - begun_s, *load)),)]
    return Result((Column("answer", "BLOB"),), "RESHARD", rows=rows, rowcount=1)


def _not_for_clients() -> ProgrammingError:
    return ProgrammingError(
        "RESHARD STEP is reserved for internal use by resharding tasks",
        sqlstate="42501",
        hint="See HELP ALTER TABLE for how to reshard a table.",
    )


def _has_clients_at_work(gateway: Gateway) -> bool:
    recent = time.time() - _AT_WORK_S
    return any(
        session.since > recent and session.client.protocol != "alerts" and _is_work(session.statement)
        for session in gateway.sessions.members()
    )


def _is_work(statement: str) -> bool:
    """Whether it is about rows. Who watches a task, or waits for it, must not make it rest."""
    return _ABOUT_ROWS.match(statement) is not None and "duckraft." not in statement


class Site:
    """A database, for one request of a task. All methods raise errors.Error."""

    def __init__(self, context: Context, task: int, epoch: int) -> None:
        self._context = context
        self._gateway = context.gateway
        self._claims = context.gateway.shared(Claims).by_task
        self._task = task
        self._epoch = epoch

    def describe(self, names: Sequence[TableKey]) -> list[tuple[Any, ...]]:
        """The blueprints of tables, packed."""
        with self._gateway.asking(about_rows=False) as connection:
            tables = self._tables(names)
            for table in tables:
                check_has_no_states(connection, table, shard_table(table, 0))
            return [declared_blueprint(connection, table).packed() for table in tables]

    def legacy(self, names: Sequence[TableKey]) -> list[TableKey]:
        """Return those of the tables that have no bare shards. Raises OperationalError if they cannot get any yet."""
        table_format.check_upgraded(self._gateway)
        return [table.key for table in self._tables(names) if not table.has_bare_shards]

    def count(
        self, names: Sequence[TableKey], places: Sequence[str]
    ) -> list[tuple[int, int | None, int, int]]:
        """(shard here, place, rows, bytes) for the rows of tables. places: for each table, the expression."""
        found = []
        statistics = self._gateway.statistics
        with self._context.connections.reader(None) as connection:
            settings.settle(connection)
            self._gateway.transactions.show()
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
        """Make shadows. tables: as JSON; this database finds files for those without. kept: as `shadows.placed`."""
        gateway, made = self._gateway, [table_from_json(table) for table in tables]
        with shadows.changing_catalog(gateway):
            self._check_may_make()
            files = (made[0].placements or shadows.placed(gateway.catalog, made, kept)) if made else ()
            wanted = [
                replace(Blueprint.unpacked(one), table=replace(table, placements=files))
                for one, table in zip(blueprints, made, strict=False)
            ]
            stored = shadows.as_stored(gateway, wanted, keeps_shards=bool(kept))
            shadow = Shadow(self._task, names, tuple(one.table for one in stored), self._epoch)
            shadows.make(self._context, shadow, stored, is_group=is_group)

    def keep(self, names: tuple[TableKey, ...]) -> None:
        """Take part with tables that are their own shadows: a group that is kept."""
        with shadows.changing_catalog(self._gateway):
            self._check_may_make()
            self._keep(Shadow(self._task, names, tuple(self._tables(names)), self._epoch))

    def claim(self, packed_route: tuple[Any, ...]) -> None:
        """As `steps.Claim`."""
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
            # First: if this process is not the primary all along, the catalog is not saved or the watch is ended.
            watch = self._gateway.transactions.watches.begin(families if route.stays else {})
            self._claims[self._task] = _Claim(self._epoch, route, watch, self._versions())
            self._keep(replace(shadow, epoch=self._epoch, is_closed=False))

    def take(self) -> dict[int, list[Hashable] | None]:
        """As `steps.Take`."""
        claim = self.check()
        tables = [claim.route.legs[legs[0]].table for legs in claim.route.families]
        return {
            family: list(keys) if keys is not None and can_be_named(tables[family], keys) else None
            for family, keys in claim.watch.take().items()
        }

    def fill(
        self, leg: int, shards: Sequence[int], at: tuple[int, int, int], rows: int
    ) -> tuple[tuple[int, ...], list[tuple[Any, ...]]]:
        """As `Copies.fill`."""
        following, pieces = self._copies().fill(leg, shards, Cursor(*at), rows)
        return tuple(following), list(map(tuple, pieces))

    def add(self, pieces: Sequence[tuple[Any, ...]]) -> None:
        """Write what `fill` has given, unless a legacy key refuses it. Comparing finds missing and repeated rows."""
        with suppress(IntegrityError):
            self._copies().write(None, [Piece(*piece) for piece in pieces])

    def checkpoint(self) -> None:
        """Bring what was added into the files, if it is much: behind the switch, commits would wait for that."""
        self.check()
        for file in shadows.own_files(self._gateway.catalog, self._shadow().tables[0]).values():
            store = self._gateway.transactions.stores[file]
            if store.log is not None and store.log.size_bytes > _LEFT_BYTES:
                with suppress(Error):  # The log has it all the same.
                    store.checkpoint()

    def digests(self, scope: tuple[Any, ...], bits: int, of_shadows: bool) -> list[bytes]:
        """As `Copies.digests`."""
        return self._copies().digests(Scope(*scope), bits, of_shadows=of_shadows)

    def read(self, scope: tuple[Any, ...], most_rows: int | None) -> list[tuple[Any, ...]] | None:
        """As `steps.Read`."""
        pieces = self._copies().read(Scope(*scope), most_rows)
        return None if pieces is None else list(map(tuple, pieces))

    def write(self, scope: tuple[Any, ...], pieces: Sequence[tuple[Any, ...]]) -> None:
        """As `steps.Write`."""
        self._copies().write(Scope(*scope), [Piece(*piece) for piece in pieces])

    def fence(self, timeout_s: float) -> str:
        """As `steps.Fence`; gives who was in the way, or an empty text."""
        with shadows.changing_catalog(self._gateway):
            if self._gateway.catalog.uncommitted is not None:
                return "a transaction has uncommitted DDL"
            return self._alone(timeout_s, self.close)

    def drain(self, timeout_s: float) -> str:
        """Wait for the transactions that are open now, and set no fence. Gives the same as `fence`."""
        return self._alone(timeout_s, lambda: None)

    def _alone(self, timeout_s: float, work: Callable[[], None]) -> str:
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
        """Have statements about the tables wait that begin from now on."""
        with shadows.changing_catalog(self._gateway):
            self.check()
            self._keep(replace(self._shadow(), is_closed=True))

    def unfence(self) -> None:
        """As `steps.Unfence`."""
        with shadows.changing_catalog(self._gateway):
            shadow = self._shadow()
            if shadow.epoch != self._epoch:
                raise _superseded()
            self._keep(replace(shadow, is_closed=False))

    def swap(self, switch: int, trims: Sequence[tuple[int | None, Sequence[str]]]) -> None:
        """As `steps.Swap`. switch: the number of the decision. trims: as `shadows.open_swapped`."""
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
                shadows.show(gateway, before, shadow)
                if not has_more:
                    return
            elif not shadow.is_closed or shadow.epoch > self._epoch:  # That may be the fence of the way back.
                return
        shadows.open_swapped(self._context, self._task, trims)

    def drop(self) -> None:
        """Take the shadows away, and make none for this epoch or an older one."""
        shadow = self._gateway.catalog.resharding.shadow(self._task)
        if shadow is not None and shadow.epoch > self._epoch:
            raise _superseded()
        self._release()
        shadows.drop(self._context, self._task, self._epoch)

    def check(self) -> _Claim:
        """The claim of this epoch, if nothing can have passed it by."""
        claim = self._claims.get(self._task)
        if claim is None or claim.epoch != self._epoch or not claim.watch.is_whole:
            raise _superseded()
        if claim.versions != self._versions():
            raise outdated("the schema has changed")
        return claim

    def _check_may_make(self) -> None:
        resharding = self._gateway.catalog.resharding
        if self._epoch <= resharding.dropped_epoch or resharding.shadow(self._task) is not None:
            raise _superseded()

    def _copies(self) -> Copies:
        route, catalog, shadow = self.check().route, self._gateway.catalog, self._shadow()
        files = shadows.own_files(catalog, shadow.tables[0]) if shadow.tables else {}
        return Copies(
            self._context, route, shadows.live_tables(catalog, shadow), shadow.tables, files, self.check
        )

    def _versions(self) -> tuple[int, ...]:
        return tuple(table.version for table in shadows.live_tables(self._gateway.catalog, self._shadow()))

    def _shadow(self) -> Shadow:
        shadow = self._gateway.catalog.resharding.shadow(self._task)
        if shadow is None:
            raise outdated("its shadow tables no longer exist")
        return shadow

    def _tables(self, names: Sequence[TableKey]) -> list[Table]:
        tables = [table for name in names if (table := self._gateway.catalog.table(*name)) is not None]
        if len(tables) < len(names):
            raise outdated("a table no longer exists")
        return tables

    def _keep(self, shadow: Shadow) -> None:
        shadows.amend(self._gateway, lambda resharding: resharding.with_shadow(shadow))

    def _release(self) -> None:
        claim = self._claims.pop(self._task, None)
        if claim is not None:
            self._gateway.transactions.watches.end(claim.watch)


def _superseded() -> OperationalError:
    return OperationalError(
        "the primary has changed since this attempt of the task began",
        sqlstate="40001",
        retryable=True,
    )
