"""VERIFY SUBSCRIPTION compares counts and checksums with the publisher's, at one LSN.

The worker pauses only until the mirror has reached the LSN of the publisher's snapshot, and has a snapshot of its own.
Both checksums are computed here, since the two systems write some values differently.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import closing

from ... import interruption
from ...catalog.subscriptions import MirroredTable, Subscription
from ...errors import OperationalError, SerializationError
from ...gateway.services.subscriptions import VerifiedTable
from ..sessions import LocalSession
from . import copy_text, origins, pgoutput, records, source
from .applier import Applier
from .apply_loop import Stream
from .connection import Connection
from .failures import RestartError
from .migrations import Migrations
from .progress import Progress

_CHUNK_BYTES = 32 << 20


def align(
    session: LocalSession, snapshot: Connection, subscription: Subscription
) -> tuple[int, Subscription]:
    """Advance the mirror to a new snapshot of the publisher, and begin a local snapshot there.

    Return that LSN and the current subscription. No worker may run meanwhile. Raises errors.Error.
    """
    name = subscription.name
    if not subscription.is_active:
        raise OperationalError(
            f'subscription "{name}" is not running', sqlstate="55000", hint=subscription.hint or None
        )
    lsn, progress = source.begin_snapshot(snapshot), Progress()
    with (
        closing(Connection(subscription.conninfo, interruption.check)) as control,
        closing(Connection(subscription.conninfo, interruption.check, is_replication=True)) as connection,
    ):
        origin = origins.read(session, name)
        progress.as_of_us, subscription = origin.as_of_us, subscription.at_generation(origin.generation)
        stream = Stream(
            session,
            control,
            subscription,
            origin,
            progress,
            Migrations(session, control, name, progress, tuple),
        )
        for table in subscription.tables:
            if table.is_streamed:
                source.lock(snapshot, table.source)
        try:
            stream.advance(connection, lsn)
        except RestartError as error:
            raise SerializationError(error.message, hint="Retry the statement.") from None
    session.execute("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY").close()
    origins.generation(session, name)
    return lsn, records.find(session.context.gateway, name)


def compare(
    session: LocalSession, snapshot: Connection, lsn: int, subscription: Subscription
) -> Sequence[VerifiedTable]:
    """Compare each mirror table's row count and checksum with PostgreSQL's, and return a verdict per table.

    This uses the snapshots that `align` has begun, and ends the local one. Raises errors.Error.
    """
    appliers = {
        table.key: Applier(session, subscription.name, table)
        for table in subscription.tables
        if not table.stale
    }
    local = {key: applier.checksum() for key, applier in appliers.items()}
    session.execute("COMMIT").close()
    found = []
    for table in subscription.tables:
        if table.stale:
            found.append(VerifiedTable(table.schema, table.name, "stale", None, None, None))
            continue
        parts = list(_checksums(snapshot, table, appliers[table.key]))
        remote = sum(count for count, _ in parts), sum(checksum for _, checksum in parts)
        may_differ = table.keeps_rows or table.key in session.context.gateway.catalog.options
        result = "equal" if local[table.key] == remote else "not comparable" if may_differ else "different"
        found.append(
            VerifiedTable(
                table.schema, table.name, result, local[table.key][0], remote[0], pgoutput.lsn_text(lsn)
            )
        )
    return found


def _checksums(snapshot: Connection, table: MirroredTable, applier: Applier) -> Iterator[tuple[int, int]]:
    """Read a table from the publisher, and yield each chunk's row count and checksum in local types."""
    for chunk in copy_text.chunks(source.copy_rows(snapshot, table.source, None), _CHUNK_BYTES):
        yield applier.checksum(copy_text.columns(chunk, len(table.source.columns)))
