"""A `Topic` is a connection to one Kafka topic. It alone uses `confluent_kafka`, and raises only errors.Error."""

from __future__ import annotations

import logging
import re
from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager, suppress
from datetime import UTC, datetime
from importlib import import_module
from typing import Any, Protocol

from ...catalog.sources import KafkaSource
from ...errors import NotSupportedError, OperationalError, ProgrammingError
from ...threads import start_thread
from .options import check_security, connection_properties, consumer_properties

log = logging.getLogger("duckraft.sources.librdkafka")
log.setLevel(logging.CRITICAL)  # It repeats each error many times a second, and the status has that.

TIMEOUT_S = 5.0
_IDLE_S, _LINGER_S, _CLOSE_S = 0.25, 0.1, 1.0
_LATEST, _EARLIEST = -1, -2
"""Kafka takes these for times when it is asked for offsets."""
_GROUP_ERRORS = frozenset({"GROUP_AUTHORIZATION_FAILED", "INVALID_GROUP_ID", "GROUP_ID_NOT_FOUND"})
"""Only lag monitors need the consumer group, so a source reads without it."""


class Message(Protocol):
    """This is what a source uses of the client's messages."""

    def key(self) -> bytes | None:
        """Return the key."""

    def value(self) -> bytes | None:
        """Return the value, which is None for a tombstone."""

    def partition(self) -> int:
        """Return the number of the partition."""

    def offset(self) -> int:
        """Return the offset."""

    def timestamp(self) -> tuple[int, int]:
        """Return the kind of the message's time, which is 0 if it has none, and that time in milliseconds."""

    def headers(self) -> list[tuple[str, bytes | None]] | None:
        """Return the names and values of the headers."""

    def __len__(self) -> int:
        """Return the size of the value."""


class StopError(OperationalError):
    """The source must stop, because going on would skip or misread messages."""

    sqlstate = "55000"


def import_extra(name: str) -> Any:
    """Import a package of the extra `kafka`. Raises NotSupportedError."""
    try:
        return import_module(name)
    except ImportError:
        raise NotSupportedError(
            f"sources require the package {name}",
            hint="Install duckraft with the extra `kafka`, on every node.",
        ) from None


class Topic:
    """One thread uses a `Topic`, and must close it."""

    def __init__(self, source: KafkaSource) -> None:
        self._kafka, self._name, self._source = (
            import_extra("confluent_kafka"),
            source.option("topic"),
            source,
        )
        self._cause = ""
        self._admin: Any = None
        check_security(source)
        with self._errors():
            self._consumer = self._kafka.Consumer(
                consumer_properties(source) | {"error_cb": self._note, "logger": log}
            )

    def partitions(self) -> list[int]:
        """Return the numbers of the topic's partitions."""
        with self._errors():
            found = self._consumer.list_topics(self._name, TIMEOUT_S).topics[self._name]
            if found.error is not None:
                raise self._kafka.KafkaException(found.error)
        self._cause = ""
        return sorted(found.partitions)

    def identity(self) -> str:
        """Return the id that Kafka gave the topic when it was created, or "" if the brokers have none."""
        with self._errors():
            cluster = self._consumer.list_topics(self._name, TIMEOUT_S)
            if cluster.controller_id not in cluster.brokers:  # The client would wait for a controller.
                return ""
            if self._admin is None:
                properties = connection_properties(self._source) | {"logger": log}
                self._admin = import_extra("confluent_kafka.admin").AdminClient(properties)
            self._admin.poll(0)  # Its log would grow otherwise.
            asked = self._kafka.TopicCollection([self._name])
            id_ = self._admin.describe_topics(asked, request_timeout=TIMEOUT_S)[self._name].result().topic_id
        return str(id_) if id_.get_most_significant_bits() or id_.get_least_significant_bits() else ""

    def check_identity(self) -> None:
        """Raise StopError if the source's offsets are those of another topic with this name."""
        if self._source.topic_id and self.identity() not in ("", self._source.topic_id):
            seek = f"ALTER SOURCE {self._source.name} SEEK TO"
            raise StopError(
                f'topic "{self._name}" was recreated, so the offsets are no longer valid; if it was refilled with'
                f" messages that the table has, run {seek} 'latest' or to the time of the first new one; if all its"
                f" messages are new, run {seek} 'earliest'; then resume the source"
            )

    def offsets_at(self, start: str, partitions: Collection[int]) -> dict[int, int]:
        """Return the offsets that a value of the option `start` means."""
        if re.fullmatch("[0-9]{1,18}", start):
            return dict.fromkeys(partitions, int(start))
        time_ms = {"earliest": _EARLIEST, "latest": _LATEST}.get(start.lower()) or _milliseconds(start)
        # The ends come first, or a message that arrives in between would be skipped.
        ends = self._offsets_for(_LATEST, partitions) if time_ms >= 0 else {}
        found = self._offsets_for(time_ms, partitions)
        return {
            partition: ends.get(partition, 0) if offset < 0 else offset for partition, offset in found.items()
        }

    def assign(self, offsets: Mapping[int, int]) -> None:
        """Start to read some partitions at these offsets."""
        with self._errors():
            self._consumer.assign(self._listed(offsets))

    def poll(self, count: int) -> tuple[list[Message], dict[int, int]]:
        """Wait briefly for up to so many messages. Also return the end of each partition that they have reached.

        Transaction markers, aborted transactions and compaction leave gaps, also before such an end.
        """
        with self._errors():
            if (first := self._consumer.poll(_IDLE_S)) is None:
                return [], {}
            events, ends = [first, *self._consumer.consume(count - 1, _LINGER_S)], {}
            errors, codes = [*filter(self._kafka.Message.error, events)], self._kafka.KafkaError
            for event in errors:
                if event.error().code() == codes._PARTITION_EOF:
                    ends[event.partition()] = event.offset()
                elif event.error().code() in (codes._AUTO_OFFSET_RESET, codes._LOG_TRUNCATION):
                    self.check_identity()
                    raise self._missing_offset_error(event.partition(), event.offset())
                elif event.error().name() not in _GROUP_ERRORS:
                    raise self._kafka.KafkaException(event.error())
        return [event for event in events if event.error() is None] if errors else events, ends

    def known_end(self, partition: int) -> int:
        """Return a partition's end as of the last fetch, without a request. It is negative before the first."""
        with self._errors():
            return int(self._consumer.get_watermark_offsets(self._listed({partition: 0})[0], cached=True)[1])

    def publish(self, offsets: Mapping[int, int]) -> None:
        """Show offsets to Kafka's lag monitors. Nothing depends on them, so this neither waits nor raises."""
        with suppress(self._kafka.KafkaException):
            self._consumer.commit(offsets=self._listed(offsets), asynchronous=True)

    def close(self) -> None:
        """Close the connection, without waiting long for a broker."""
        start_thread(self._consumer.close, name="duckraft-source-close", daemon=True).join(_CLOSE_S)

    def _missing_offset_error(self, partition: int, offset: int) -> StopError:
        """Return the error for an offset that Kafka has deleted, or has lost with the end of its log."""
        seek = f"ALTER SOURCE {self._source.name} SEEK PARTITION {partition} TO"
        missing = f"Kafka does not have offset {offset} of partition {partition}"
        if 0 <= offset < self._offsets_for(_EARLIEST, [partition])[partition]:
            return StopError(
                f"{missing}, so messages may be lost; to go on, run {seek} 'earliest', and resume it"
            )
        end = self._offsets_for(_LATEST, [partition])[partition]
        return StopError(
            f"{missing}, which was truncated or recreated, and ends at {end}; to load no message twice, run"
            f" {seek} '{min(end, offset) if offset >= 0 else end}' or to the time of its first new message, and"
            " resume it"
        )

    def _offsets_for(self, time_ms: int, partitions: Collection[int]) -> dict[int, int]:
        """Ask for the first offset at or after a time in each partition."""
        with self._errors():
            asked = self._listed(dict.fromkeys(partitions, time_ms))
            answers = self._consumer.offsets_for_times(asked, TIMEOUT_S) if asked else []
            for error in filter(None, (answer.error for answer in answers)):
                raise self._kafka.KafkaException(error)
        return {answer.partition: answer.offset for answer in answers}

    def _listed(self, offsets: Mapping[int, int]) -> list[Any]:
        """Return offsets in the client's form."""
        return [self._kafka.TopicPartition(self._name, *position) for position in offsets.items()]

    def _note(self, error: Any) -> None:
        """Keep the reason why a connection has failed, which the error of a request lacks."""
        if error.code() != self._kafka.KafkaError._ALL_BROKERS_DOWN:
            self._cause = error.str()

    @contextmanager
    def _errors(self) -> Iterator[None]:
        """Translate the client's errors. The connection must not be read afterwards."""
        try:
            yield
        except self._kafka.KafkaException as error:
            with suppress(AttributeError, self._kafka.KafkaException):
                self._consumer.poll(0.01)  # This calls `_note`.
            raise OperationalError(
                f'cannot read Kafka topic "{self._name}": {error.args[0].str()}{self._cause and f" ({self._cause})"}',
                sqlstate="08001",
                hint="Check the brokers, the topic, and the TLS and SASL parameters.",
            ) from None


def _milliseconds(text: str) -> int:
    """Parse a time in ISO 8601, which is in UTC unless it has an offset. Raises ProgrammingError."""
    try:
        time = datetime.fromisoformat(text)
    except ValueError:
        raise ProgrammingError(
            "a position must be 'earliest', 'latest', an offset, or a time such as '2026-01-31 23:00Z'",
            sqlstate="22023",
        ) from None
    return max(round(1000 * time.replace(tzinfo=time.tzinfo or UTC).timestamp()), 0)
