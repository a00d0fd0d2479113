"""The tables of `pg_ingest` record what has been loaded. They are ordinary tables, so that they commit with the rows.

Replication, backups and restores therefore keep them consistent with those rows. Each is created on first use.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from typing import TYPE_CHECKING

from ...catalog.sources import INGEST_SCHEMA
from ...errors import Error, SerializationError
from ...gateway.services.sessions import Client
from ..sessions import LocalSession

if TYPE_CHECKING:
    from ...gateway.gateway import Gateway

_PARTITION = "source VARCHAR, partition INTEGER"
_DEFINITIONS = {
    "offsets": f"({_PARTITION}, next_offset BIGINT NOT NULL, epoch BIGINT DEFAULT 0, rejects BIGINT DEFAULT 0,"
    " PRIMARY KEY (source, partition)) SHARD BY HASH (source)",
    "rejects": f'({_PARTITION}, "offset" BIGINT, sqlstate VARCHAR, reason VARCHAR, key BLOB, value BLOB,'
    " rejected_at TIMESTAMPTZ, slot BIGINT, PRIMARY KEY (source, partition, slot)) SHARD BY HASH (source)",
    "requests": "(id UUID PRIMARY KEY, digest UUID, count BIGINT, created TIMESTAMPTZ DEFAULT now())"
    " SHARD BY HASH (id)",
}


def create_table(gateway: Gateway, name: str) -> None:
    """Create one of the tables, unless it exists. Raises errors.Error."""
    needs_ttl = name == "requests" and (INGEST_SCHEMA, name) not in gateway.catalog.options
    if gateway.catalog.listed_table(INGEST_SCHEMA, name) is not None and not needs_ttl:
        return
    with closing(gateway.services.open_session(Client(application="ingestion"))) as session:
        session.execute(f"CREATE SCHEMA IF NOT EXISTS {INGEST_SCHEMA}")
        session.execute(
            f"CREATE TABLE IF NOT EXISTS {INGEST_SCHEMA}.{name} {_DEFINITIONS[name]} SHARDS 1 ON ALL NODES"
        )
        if needs_ttl:
            session.execute(
                f"ALTER TABLE {INGEST_SCHEMA}.{name} SET (ttl = '24 hours', ttl_column = 'created')"
            )


@contextmanager
def transaction(session: LocalSession) -> Iterator[None]:
    """Run the block in a transaction. Raises errors.Error, whose outcome may be unknown."""
    session.execute("BEGIN ISOLATION LEVEL READ COMMITTED")
    try:
        yield
    except BaseException:
        with suppress(Error):
            session.execute("ROLLBACK")
        raise
    if session.execute("COMMIT").tag != "COMMIT":
        raise SerializationError("the batch was rolled back")
