"""`pg_replication.origins`: how far each subscription has come. It is a table so that it commits with the rows.

All functions raise errors.Error.
"""

from __future__ import annotations

from ..catalog.subscriptions import ORIGINS
from ..errors import ProgrammingError, SerializationError
from ..lazy import dataclass
from ..transactions.prepared import ON_MOST_NODES
from .sessions import LocalSession

_TABLE = ".".join(ORIGINS)


@dataclass(frozen=True, slots=True)
class Origin:
    """lsn: all transactions that committed before it are applied.

    generation: tables of this one and earlier ones are copied. as_of_us: a time, by the source's clock, up to which
    all its commits are applied.
    """

    lsn: int
    generation: int
    as_of_us: int


def create(session: LocalSession, name: str, lsn: int) -> None:
    """Begin one at its slot's LSN, in the place of any that a crash has left behind."""
    if session.context.gateway.catalog.table(*ORIGINS) is None:
        session.execute(f"CREATE SCHEMA IF NOT EXISTS {ORIGINS[0]}").close()
        session.execute(
            f"CREATE TABLE {_TABLE} (subscription VARCHAR PRIMARY KEY, lsn UBIGINT, generation BIGINT,"
            " as_of TIMESTAMPTZ) REFERENCE ON ALL NODES"
        ).close()
    session.execute(f"INSERT OR REPLACE INTO {_TABLE} VALUES (?, ?, 0, NULL)", [name, lsn]).close()


def drop(session: LocalSession, name: str) -> None:
    """Remove that of a subscription that is gone, and the table with the last one."""
    if session.context.gateway.catalog.subscriptions:
        session.execute(f"DELETE FROM {_TABLE} WHERE subscription = ?", [name]).close()
    else:
        session.execute(f"DROP SCHEMA IF EXISTS {ORIGINS[0]} CASCADE").close()


def read(session: LocalSession, name: str) -> Origin:
    """It locks the row, and so waits for a batch whose outcome a failover has left open."""
    query = f"SELECT lsn, generation, coalesce(epoch_us(as_of), 0) FROM {_TABLE} WHERE subscription = ? FOR UPDATE"
    has_table = session.context.gateway.catalog.table(*ORIGINS) is not None
    for row in session.execute(query, [name]).fetchall() if has_table else ():
        return Origin(*row)
    raise ProgrammingError(
        "CREATE SUBSCRIPTION was interrupted",
        sqlstate="42704",
        hint="Drop the subscription, and create it again.",
    )


def begin(session: LocalSession, name: str, expected: Origin) -> None:
    """Begin the transaction of a batch, unless another worker has applied one since."""
    session.execute("BEGIN").close()
    if read(session, name) != expected:
        raise SerializationError("another node has advanced the subscription")


def commit(session: LocalSession, name: str, origin: Origin) -> None:
    """Commit that transaction, durably enough to confirm the slot: on a majority, even in an asynchronous cluster."""
    session.execute(
        f"UPDATE {_TABLE} SET lsn = $2, generation = $3, as_of = make_timestamp($4::BIGINT) AT TIME ZONE 'UTC'"
        " WHERE subscription = $1",
        [name, origin.lsn, origin.generation, origin.as_of_us],
    ).close()
    if (transaction := session.context.connections.transactions.explicit) is not None:
        transaction.modes.add(ON_MOST_NODES)
    if session.execute("COMMIT").tag != "COMMIT":
        raise SerializationError("the batch was rolled back")
