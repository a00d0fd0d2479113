"""The `SourceService` implements the statements on sources, and keeps a reader for each source on this node.

A statement changes the catalog first, and then fences the readers. Offsets exist before their source, and outlive it.
"""

from __future__ import annotations

import threading
import uuid
from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing, contextmanager, suppress
from dataclasses import replace
from functools import partial

from ... import interruption
from ...adapter.composed_sql import at_position
from ...catalog.sources import INGEST_SCHEMA, KafkaSource
from ...catalog.standby import standby_write_error
from ...catalog.store import source_format
from ...errors import OperationalError, ProgrammingError
from ...executor.derived_tables import check_write
from ...gateway.gateway import Gateway
from ...gateway.schema.table_format import check_upgraded
from ...gateway.services.sources import PartitionStatus
from ..ingest.state import create_table
from ..ingest.targets import target_of
from ..sessions import LocalSession, OpenSession, source_session
from . import offsets
from .envelopes import Decoder
from .options import check_options, max_rejects, record_options
from .reader import Reader
from .topic import Topic


class SourceService:
    """This is the thread-safe implementation of `SourceControl`."""

    def __init__(self, gateway: Gateway, open_session: OpenSession) -> None:
        self._gateway, self._open_session = gateway, open_session
        self._statement = interruption.CancellableLock()
        self._readers_lock = threading.Lock()
        self._readers: dict[str, Reader] = {}
        self._is_closed = False

    def create(self, source: KafkaSource) -> None:
        """Check a source against its table and its topic, and start it."""
        source = self._checked("create", source)
        with self._changing(source.name, source) as (session, _):
            target = target_of(session.context, source.table)
            check_write(session.context, target.table, "")
            if source.table[0] == INGEST_SCHEMA:
                raise ProgrammingError(f"a source cannot load a table of {INGEST_SCHEMA}", sqlstate="42809")
            if source.envelope != "INSERT":
                target.check_has_key(f"ENVELOPE {source.envelope}")
            target.version_position(record_options(source))
            with at_position(None):
                Decoder(source).decode(session, target, [], {})
            with closing(Topic(source)) as topic:
                first = topic.offsets_at(source.option("start", "earliest"), topic.partitions())
                source = replace(source, topic_id=_identity_of(topic))
            for name in ("offsets", "rejects"):
                create_table(self._gateway, name)
            offsets.forget(session, source.name)
            offsets.move(session, source.name, first)
            self._publish(source.name, source)

    def set_options(self, name: str, options: Mapping[str, str]) -> None:
        """Change some options. An empty value removes one."""
        if fixed := options.keys() & {"topic", "start"}:
            raise ProgrammingError(
                f"cannot change the {min(fixed)} of a source",
                sqlstate="22023",
                hint="Use SEEK, or create another source.",
            )
        with self._changing(name) as (session, source):
            source = replace(
                source, options=tuple(pair for pair in {**dict(source.options), **options}.items() if pair[1])
            )
            source = self._checked("alter", source)
            target_of(session.context, source.table).version_position(record_options(source))
            self._publish(name, source)
            offsets.fence(session, name)
            session.execute(
                f"DELETE FROM {offsets.REJECTS} WHERE source = $1 AND slot >= $2", [name, max_rejects(source)]
            )

    def set_paused(self, name: str, *, is_paused: bool, error: str = "") -> None:
        """Pause or resume a source."""
        with self._changing(name) as (session, source):
            self._publish(name, replace(source, is_paused=is_paused, error=error))
            if is_paused:
                offsets.fence(session, name)

    def seek(self, name: str, start: str, partition: int | None) -> None:
        """Move one partition, or all, to a position in the form of the option `start`."""
        with self._changing(name) as (session, source), closing(Topic(source)) as topic:
            if not (partitions := [at for at in topic.partitions() if partition in (None, at)]):
                raise ProgrammingError(f"the topic has no partition {partition}", sqlstate="22023")
            moved, topic_id = topic.offsets_at(start, partitions), _identity_of(topic) or source.topic_id
            if source.topic_id not in ("", topic_id):  # No offset of the former topic may remain.
                moved = dict.fromkeys(offsets.read(session, name), 0) | (
                    topic.offsets_at("earliest", topic.partitions()) | moved
                )
            offsets.move(session, name, moved)
            # An idle reader would not notice that it is fenced.
            self._publish(name, replace(source, topic_id=topic_id))

    def drop(self, name: str) -> None:
        """Drop a source with its offsets and rejects."""
        with self._changing(name) as (session, _):
            self._publish(name, None)
            offsets.forget(session, name)

    def partitions(self) -> Sequence[PartitionStatus]:
        """Return the status of the partitions that this node reads."""
        readers = filter(None, (self._readers.get(source.name) for source in self._gateway.catalog.sources))
        return [status for reader in readers for status in reader.partitions()]

    def wake(self) -> None:
        """Start the readers that this node lacks."""
        with self._readers_lock:
            catalog = self._gateway.catalog
            for name in {source.name for source in catalog.sources} - self._readers.keys():
                if not self._is_closed and catalog.standby is None:
                    self._readers[name] = Reader(
                        self._gateway, self._open_session, name, partial(self._keeps, name)
                    )

    def close(self) -> None:
        """Stop all readers and wait for them, and let no new ones start."""
        with self._readers_lock:
            self._is_closed, readers = True, list(self._readers.values())
        for reader in readers:
            reader.stop()

    def _checked(self, verb: str, source: KafkaSource) -> KafkaSource:
        """Return a new or altered source with the current behaviour, if all nodes have that. Raises errors.Error."""
        check_options(source)
        can_remove = source.envelope == "DEBEZIUM" or (source.envelope == "UPSERT" and bool(source.query))
        source = replace(source, removes_rows=can_remove)
        check_upgraded(self._gateway, verb, "sources", source_format(source))
        return source

    def _keeps(self, name: str) -> bool:
        """Return whether a reader is still needed, and forget it otherwise."""
        with self._readers_lock:
            if self._gateway.catalog.source(name) is None:
                del self._readers[name]
            return name in self._readers

    @contextmanager
    def _changing(
        self, name: str, new: KafkaSource | None = None
    ) -> Iterator[tuple[LocalSession, KafkaSource]]:
        """Serialize the statements, and yield a session and the existing or `new` source. Raises errors.Error."""
        if self._gateway.catalog.standby is not None:
            raise standby_write_error()
        with self._statement:
            known = self._gateway.catalog.source(name)
            if known and new:
                raise ProgrammingError(f'source "{name}" already exists', sqlstate="42710")
            if (source := known or new) is None:
                raise ProgrammingError(
                    f'source "{name}" does not exist', sqlstate="42704", hint="SHOW SOURCES lists them."
                )
            with source_session(self._open_session, source) as session:
                yield session, source
        self.wake()

    def _publish(self, name: str, source: KafkaSource | None) -> None:
        """Store a new revision of a source in the catalog, or remove it for None."""
        with self._gateway.write_lock:
            catalog = self._gateway.catalog
            sources = [other for other in catalog.sources if other.name != name]
            sources += [replace(source, revision=uuid.uuid4().hex)] if source else []
            self._gateway.catalogs.publish(
                replace(catalog, sources=tuple(sorted(sources, key=lambda other: other.name)))
            )


def _identity_of(topic: Topic) -> str:
    """Return the id of a topic, or "" if the brokers do not tell it, as some that only imitate Kafka."""
    with suppress(OperationalError):
        return topic.identity()
    return ""
