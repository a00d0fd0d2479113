"""A `Reader` is the thread that loads this node's partitions of one source, for as long as that exists.

Every attempt starts from the catalog and the committed offsets alone, so that an error, a crash and a failover are
recovered alike. A paused source is still watched, for its lag.
"""

from __future__ import annotations

import logging
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import closing
from zlib import crc32

from ...catalog.sources import KafkaSource
from ...errors import Error, as_error
from ...gateway.gateway import Gateway
from ...gateway.services.sources import PartitionStatus
from ...threads import join_canceling, start_thread
from ...types import quote_identifier, quote_string
from ..sessions import LocalSession, OpenSession, source_session
from . import offsets
from .debezium import ends_within_key_change
from .loader import Loader
from .offsets import Position
from .progress import Progress
from .topic import StopError, Topic

log = logging.getLogger("duckraft.sources")

MAX_MESSAGES = 30_000
SURVEY_S = 5.0
"""At this interval, a reader looks for new partitions and nodes, and notices that the brokers are unreachable."""
_MIN_MESSAGES = 100
_RETRY_MIN_S, _RETRY_MAX_S, _PAUSED_S = 0.05, 2.0, 0.25


class Reader:
    """A reader starts immediately. Any thread may call its public methods."""

    def __init__(
        self, gateway: Gateway, open_session: OpenSession, name: str, is_needed: Callable[[], bool]
    ) -> None:
        self._gateway, self._open_session, self._name, self._is_needed = (
            gateway,
            open_session,
            name,
            is_needed,
        )
        self._stopping = threading.Event()
        self._session: LocalSession | None = None
        self._progress: dict[int, Progress] = {}
        self._error: str | None = None
        self._batch_size = MAX_MESSAGES
        self._thread = start_thread(self._run, name=f"duckraft-source-{name}", daemon=True)

    def stop(self) -> None:
        """Stop the reader and wait for it. An uncommitted batch is rolled back."""
        self._stopping.set()
        join_canceling(self._thread, lambda: None if (session := self._session) is None else session.cancel())

    def partitions(self) -> list[PartitionStatus]:
        """Return the status of the reader's partitions."""
        now_s, error = time.monotonic(), self._error
        known = [progress.status(self._name, at, now_s, error) for at, progress in self._progress.items()]
        return known or [PartitionStatus(self._name, error=error)] * bool(error)

    def _run(self) -> None:
        """Repeat attempts, with a growing delay and smaller batches while they fail."""
        delay_s = _RETRY_MIN_S
        while not self._stopping.is_set() and self._is_needed():
            try:
                if (source := self._gateway.catalog.source(self._name)) is not None:
                    self._attempt(source)
            except offsets.FencedError:
                self._stopping.wait(_PAUSED_S)
            except Exception as cause:  # A bug must show in the status, rather than end the thread.
                error = as_error(cause)
                if self._error is None and not self._stopping.is_set():
                    log.warning(
                        "source %s: %s", self._name, error.message, exc_info=not isinstance(cause, Error)
                    )
                delay_s = min(2 * delay_s, _RETRY_MAX_S) if self._error else _RETRY_MIN_S
                self._error, self._batch_size = error.message, max(self._batch_size // 2, _MIN_MESSAGES)
                self._stopping.wait(delay_s)

    def _attempt(self, source: KafkaSource) -> None:
        """Read until the source's definition or this node's share of it has changed. Raises errors.Error."""
        with closing(Topic(source)) as topic, source_session(self._open_session, source) as session:
            self._session, partitions = session, self._share(topic.partitions())
            if source.is_paused or not partitions:
                self._watch(session, source, topic, partitions)
                return
            loader = Loader(session, source, offsets.claim(session, source.name, partitions))
            session.context.nodes.catch_up()  # A statement that has fenced before this claim is now in the catalog.
            try:
                self._stream(source, topic, loader)
            except StopError as error:
                session.context.nodes.catch_up()
                if (
                    self._is_current(source)
                    and loader.positions.items() <= offsets.read(session, source.name).items()
                ):
                    log.error("source %s has stopped: %s", source.name, error.message)
                    reason = quote_string(error.message.replace("\0", ""))
                    session.execute(f"ALTER SOURCE {quote_identifier(source.name)} PAUSE {reason}")

    def _stream(self, source: KafkaSource, topic: Topic, loader: Loader) -> None:
        """Load batch after batch."""
        partitions, published = sorted(loader.positions), dict[int, int]()
        ends, surveyed_s = topic.offsets_at("latest", partitions), time.monotonic()
        self._note(loader.positions, ends)
        topic.check_identity()
        topic.assign({at: position.next_offset for at, position in loader.positions.items()})
        while self._is_current(source):
            messages, reached = topic.poll(self._batch_size)
            if source.envelope == "DEBEZIUM" and ends_within_key_change(messages):
                more, further = topic.poll(2)  # The tombstone and the creation complete it.
                messages, reached = messages + more, reached | further
            if messages or reached:
                # The known end includes open transactions, which cannot be read yet.
                behind = {at for at in partitions if ends[at] > loader.positions[at].next_offset}
                for at in behind.union(message.partition() for message in messages):
                    ends[at] = max(ends[at], topic.known_end(at))
                self._note(loader.positions, ends := ends | reached)
                loader.load(messages)
                loader.skip_to(reached)
                self._note(loader.positions, ends)
                if messages or all(ends[at] <= loader.positions[at].next_offset for at in partitions):
                    self._error, self._batch_size = None, min(2 * self._batch_size, MAX_MESSAGES)
            if time.monotonic() - surveyed_s >= SURVEY_S:
                committed = {at: position.next_offset for at, position in loader.positions.items()}
                if committed != published:
                    topic.publish(published := committed)
                if self._share(topic.partitions()) != partitions:
                    return
                topic.check_identity()
                surveyed_s = time.monotonic()

    def _watch(
        self, session: LocalSession, source: KafkaSource, topic: Topic, partitions: Sequence[int]
    ) -> None:
        """Measure the lag of partitions that are not read."""
        while self._is_current(source) and self._share(topic.partitions()) == partitions:
            stored = offsets.read(session, source.name) if partitions else {}
            positions = {at: stored.get(at, Position(0, 0, 0)) for at in partitions}
            self._note(positions, topic.offsets_at("latest", partitions))
            self._error, due_s = source.error or None, time.monotonic() + SURVEY_S
            while self._is_current(source) and time.monotonic() < due_s:
                topic.poll(1)  # This serves the client's events.

    def _is_current(self, source: KafkaSource) -> bool:
        """Return whether the reader should go on with this definition."""
        return not self._stopping.is_set() and self._gateway.catalog.source(self._name) == source

    def _share(self, partitions: Sequence[int]) -> list[int]:
        """Return the partitions that fall to this node, by its own view of which nodes are up."""
        if (cluster := self._gateway.cluster) is None:
            return list(partitions)
        nodes = [node.name for node in cluster.nodes() if node.is_present and node.state == "active"]
        first = crc32(self._name.encode())
        return [at for at in partitions if nodes and nodes[(first + at) % len(nodes)] == cluster.node]

    def _note(self, positions: Mapping[int, Position], ends: Mapping[int, int]) -> None:
        """Update the status."""
        progress = {at: self._progress.get(at) or Progress(position) for at, position in positions.items()}
        for at, position in positions.items():
            progress[at].note(position, ends[at], time.monotonic())
        self._progress = progress
