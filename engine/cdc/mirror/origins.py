"""`pg_replication.origins` stores each subscription's position. It is a table so that it commits with the rows.

All functions raise errors.Error.
"""

from __future__ import annotations

from ...catalog.subscriptions import ORIGINS
from ...errors import ProgrammingError, SerializationError
from ...lazy import dataclass
from ...transactions.prepared import MAJORITY_MODE
from ..sessions import LocalSession
from .pgoutput import Begin

_TABLE = ".".join(ORIGINS)


@dataclass(frozen=True, slots=True)
class Origin:
    """An origin is a subscription's position: all transactions that committed before `lsn` are applied.

    Tables of `generation` or earlier are copied. All source commits up to `as_of_us`, by the source's clock, are
    applied.
    """

    lsn: int
    generation: int
    as_of_us: int
    last_commit: Begin | None = None
    """This is the last transaction that the publisher has sent before the LSN, if that is known."""


def create(session: LocalSession, name: str, lsn: int) -> None:
    """Store a new subscription's start LSN in `pg_replication.origins`, creating that table if necessary.

    A row left by a crash is replaced.
    """
    if session.context.gateway.catalog.table(*ORIGINS) is None:
        session.execute(f"CREATE SCHEMA IF NOT EXISTS {ORIGINS[0]}").close()
        session.execute(
            f"CREATE TABLE {_TABLE} (subscription VARCHAR PRIMARY KEY, lsn BIGINT, generation BIGINT,"
            " as_of_us BIGINT, last_commit VARCHAR) SHARD BY HASH (subscription) SHARDS 1 ON ALL NODES"
        ).close()
    session.execute(
        f"INSERT OR REPLACE INTO {_TABLE} (subscription, lsn, generation, as_of_us) VALUES (?, ?, 0, 0)",
        [name, lsn],
    ).close()


def drop(session: LocalSession, name: str) -> None:
    """Delete a subscription's stored replication position, or the whole schema if no subscription remains."""
    if session.context.gateway.catalog.subscriptions:
        session.execute(f"DELETE FROM {_TABLE} WHERE subscription = ?", [name]).close()
    else:
        session.execute(f"DROP SCHEMA IF EXISTS {ORIGINS[0]} CASCADE").close()


def read(session: LocalSession, name: str) -> Origin:
    """Return a subscription's stored replication position. Raises ProgrammingError (42704) if it has none.

    It is read under a row lock, which waits for any batch that a failover has left in doubt.
    """
    table = session.context.gateway.catalog.table(*ORIGINS)
    if table is not None and table.columns[-1].name != "last_commit":
        session.execute(f"ALTER TABLE {_TABLE} ADD COLUMN IF NOT EXISTS last_commit VARCHAR").close()
    query = f"SELECT lsn, generation, as_of_us, last_commit FROM {_TABLE} WHERE subscription = ? FOR UPDATE"
    for lsn, number, as_of_us, text in session.execute(query, [name]).fetchall() if table else ():
        # The text begins with its row's LSN, since a node of an earlier release would advance only that.
        of_lsn, *commit = map(int, (text or "0").split())
        return Origin(lsn, number, as_of_us, Begin(*commit) if commit and of_lsn == lsn else None)
    raise ProgrammingError(
        "CREATE SUBSCRIPTION was interrupted",
        sqlstate="42704",
        hint="Drop the subscription, and create it again.",
    )


def generation(session: LocalSession, name: str) -> int:
    """Return the counter of completed table copies from a subscription's position row, without locking it."""
    return int(
        session.execute(f"SELECT generation FROM {_TABLE} WHERE subscription = ?", [name]).fetchall()[0][0]
    )


def advance(session: LocalSession, name: str, expected: Origin, new: Origin) -> None:
    """Update a subscription's stored replication position. Raises SerializationError unless it was `expected`."""
    commit = " ".join(map(str, (new.lsn, *(new.last_commit or ()))))
    result = session.execute(
        f"UPDATE {_TABLE} SET lsn = ?, generation = ?, as_of_us = ?, last_commit = ?"
        " WHERE subscription = ? AND lsn = ? AND generation = ?",
        [new.lsn, new.generation, new.as_of_us, commit, name, expected.lsn, expected.generation],
    )
    if result.rowcount != 1:
        raise SerializationError("another node has advanced the subscription")


def commit(session: LocalSession) -> None:
    """Commit the batch durably enough to confirm the slot: on a majority, even in an asynchronous cluster."""
    if (transaction := session.context.connections.transactions.explicit) is not None:
        transaction.modes.add(MAJORITY_MODE)
    if session.execute("COMMIT").tag != "COMMIT":
        raise SerializationError("the batch was rolled back")
