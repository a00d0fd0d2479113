"""The catalog has the definition of each Kafka source. Its offsets are rows, so that they commit with its writes."""

from __future__ import annotations

from dataclasses import field, replace

from ..lazy import dataclass

INGEST_SCHEMA = "pg_ingest"
"""This schema has the offsets and rejects of sources, and the idempotency keys of the HTTP API."""

API = "api"
"""This is the protocol of the HTTP API's clients."""
CLAIM_REQUEST = f"INSERT OR IGNORE INTO {INGEST_SCHEMA}.requests (id, digest) VALUES ($1, $2)"
READ_REQUEST = f"SELECT digest, count FROM {INGEST_SCHEMA}.requests WHERE id = $1 FOR UPDATE"
ANSWER_REQUEST = f"UPDATE {INGEST_SCHEMA}.requests SET count = $2 WHERE id = $1 AND count IS NULL"
REQUEST_STATEMENTS = frozenset({CLAIM_REQUEST, READ_REQUEST, ANSWER_REQUEST})
"""API clients may run these without a privilege, on any node. Each needs an id, a digest of the role and its key."""


@dataclass(frozen=True, slots=True)
class KafkaSource:
    """A `KafkaSource` loads one topic into the table with the key `table`.

    `revision` is new after each statement on the source. `error` is why it has stopped, and is empty if a user has
    paused it. `topic_id` is Kafka's id of the topic that the offsets belong to, if that is known. `removes_rows` says
    that an update deletes the row that it moves to another key or out of the query's filter, which sources of earlier
    releases do not until they are altered.
    """

    name: str
    table: tuple[str, str]
    options: tuple[tuple[str, str], ...] = field(repr=False)
    format: str
    envelope: str = "INSERT"
    query: str = ""
    revision: str = ""
    is_paused: bool = False
    error: str = ""
    topic_id: str = ""
    removes_rows: bool = False

    def option(self, name: str, default: str = "") -> str:
        """Return the value of an option."""
        return dict(self.options).get(name, default)

    def without_passwords(self) -> KafkaSource:
        """Return the source as an archive stores it."""
        return replace(self, options=tuple(pair for pair in self.options if not pair[0].endswith("password")))


def paused_for_copy(sources: tuple[KafkaSource, ...]) -> tuple[KafkaSource, ...]:
    """Return the sources of a copied or restored database, which must not leave its point in time unasked."""
    error = "the database is a copy; set the source's passwords again, and resume it"
    return tuple(replace(source.without_passwords(), is_paused=True, error=error) for source in sources)
