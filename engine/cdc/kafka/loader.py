"""A `Loader` commits messages with their rejects and offsets. It writes their net effect (`net_writes.py`).

Screening finds most bad messages in advance. If a batch still fails because of its data, its halves are loaded in turn,
down to the one message that is rejected.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from datetime import UTC, datetime

import pyarrow as pa

from ... import crashpoints
from ...catalog.sources import KafkaSource
from ...dml.batch_writes import BatchAction, BatchWrite
from ...errors import Error, SerializationError, invariant
from ..ingest.formats import Faults
from ..ingest.screening import KEY_VIOLATIONS, find_bad_keys, find_bad_values
from ..ingest.state import transaction
from ..ingest.targets import Presence, Target, target_of, without_records
from ..sessions import LocalSession
from . import offsets
from .debezium import ends_within_key_change
from .envelopes import Decoder
from .net_writes import NetWrites, Write
from .offsets import Position
from .options import max_rejects
from .topic import Message, StopError

_DATA_ERRORS = ("21", "22", "23", "P0")
"""Only these SQLSTATE classes blame a message."""
_VALUES, _KEYS, _SCREENED_BATCHES = "values", "keys", 20
_MAX_BYTES, _MAX_REASON_CHARS = 8 << 20, 1000
_REJECT = pa.struct(
    {
        "source": pa.string(),
        "partition": pa.int32(),
        "slot": pa.int64(),
        "offset": pa.int64(),
        "sqlstate": pa.string(),
        "reason": pa.string(),
        "key": pa.binary(),
        "value": pa.binary(),
        "rejected_at": pa.timestamp("us", "UTC"),
    }
)


class Loader:
    """A `Loader` keeps the claimed `positions` up to date. After an error it must not be used again."""

    def __init__(self, session: LocalSession, source: KafkaSource, positions: Mapping[int, Position]) -> None:
        self.positions = dict(positions)
        self._session, self._source, self._decoder = session, source, Decoder(source)
        self._screenings = Counter[str]()
        """So many more batches are screened for bad values or keys. That is cheaper than a failure, but not free."""

    def load(self, messages: Sequence[Message]) -> None:
        """Commit the next messages of the partitions. Raises errors.Error, perhaps after committing the first ones."""
        is_small = len(messages) < 2 or sum(map(len, messages)) <= _MAX_BYTES
        if not messages or (is_small and (error := self._try_load(messages)) is None):
            return
        if len(messages) > 1:
            middle = len(messages) // 2
            whole = (at for at in range(middle, len(messages)) if not ends_within_key_change(messages[:at]))
            middle = next(whole, middle)
            self.load(messages[:middle])
            self.load(messages[middle:])
        elif error is not None:
            self._commit(messages, [], {0: error})

    def skip_to(self, ends: Mapping[int, int]) -> None:
        """Move past offsets without messages, which Kafka may delete before the next one comes. Raises errors.Error."""
        old = self.positions
        if new := {
            at: old[at]._replace(next_offset=end) for at, end in ends.items() if end > old[at].next_offset
        }:
            with transaction(self._session):
                offsets.advance(self._session, self._source.name, old, new)
            self.positions |= new

    def _try_load(self, messages: Sequence[Message]) -> Error | None:
        """Commit messages in one transaction, or return the error of a bad one without an effect."""
        context, faults, screened = self._session.context, Faults(), set(self._screenings)
        self._screenings -= Counter(screened)
        context.nodes.catch_up()  # A producer may already send a column that was just added.
        target = target_of(context, self._source.table)
        try:
            writes = self._writes(target, messages, faults, screened)
            if faults and self._source.option("on_error") == "stop":
                return faults[min(faults)]
            self._commit(messages, writes, faults)
        except Error as error:
            if not (error.sqlstate.startswith(_DATA_ERRORS) and error.outcome_known):
                raise
            context.nodes.catch_up()
            if target_of(context, self._source.table).table.version != target.table.version:
                raise SerializationError("the table was altered concurrently") from None
            kind = _KEYS if error.sqlstate in KEY_VIOLATIONS else _VALUES
            self._screenings[kind] = _SCREENED_BATCHES
            if kind in screened:
                return error
            return self._try_load(messages)
        return None

    def _writes(
        self, target: Target, messages: Sequence[Message], faults: Faults, screened: set[str]
    ) -> list[Write]:
        """Return the writes of the good messages, and add the others to `faults`."""
        session, source, options = self._session, self._source, self._decoder.options
        if source.envelope != "INSERT":
            target.check_has_key(f"ENVELOPE {source.envelope}")
        changes = self._decoder.decode(session, target, messages, faults)
        if not changes.fields.columns:
            return []
        if source.envelope != "INSERT":
            # The keys of several sources may overlap.
            tables = [other.table for other in session.context.gateway.catalog.sources]
            is_alone = tables.count(source.table) == 1
            net = NetWrites(
                session, target, changes, options, faults, may_match_by_key=source.removes_rows and is_alone
            )
            if _KEYS in screened:
                with self._screening(_KEYS, faults):
                    find_bad_keys(session, target, net.rows, faults, inserts=False)
            return list(net.writes())
        rows = target.stage(session.context, changes.fields, options, presence := Presence(), faults)
        if screened:  # No row of a bad message may make another row a duplicate.
            with self._screening(_VALUES, faults):
                find_bad_values(session, target, rows, faults)
        if _KEYS in screened:
            with self._screening(_KEYS, faults):
                find_bad_keys(session, target, rows, faults, inserts=True)
        rows = without_records(rows, faults)
        return [(target.write(rows.schema, presence, BatchAction.INSERT).sql(), rows)] if len(rows) else []

    @contextmanager
    def _screening(self, kind: str, faults: Faults) -> Iterator[None]:
        """Go on with a kind of screening if the block finds a fault."""
        count = len(faults)
        yield
        if len(faults) > count:
            self._screenings[kind] = _SCREENED_BATCHES

    def _commit(self, messages: Sequence[Message], writes: Sequence[Write], faults: Faults) -> None:
        """Commit the writes and rejects of some messages, with the offsets that follow them."""
        last = {message.partition(): message for message in messages}
        new = {
            at: self.positions[at]._replace(next_offset=message.offset() + 1) for at, message in last.items()
        }
        if faults:
            rejection = BatchWrite(offsets.REJECTS, action=BatchAction.REPLACE).sql()
            writes = [*writes, (rejection, self._rejects(messages, faults, new))]
        with transaction(self._session):
            offsets.advance(self._session, self._source.name, self.positions, new)
            for sql, rows in writes:
                count = self._session.execute(sql, rows=rows, written=sql).rowcount
                invariant(count >= 0, "a batch is written or fails")
            crashpoints.reach("source-applied")
        crashpoints.reach("source-committed")
        self.positions |= new

    def _rejects(
        self, messages: Sequence[Message], faults: Faults, new: dict[int, Position]
    ) -> pa.RecordBatch:
        """Count bad messages in their positions, and return their rows, which replace the oldest. Raises StopError."""
        source, rows, now = self._source, {}, datetime.now(UTC)
        for at, error in sorted(faults.items()):
            message, reason = messages[at], error.message[:_MAX_REASON_CHARS]
            partition, offset = message.partition(), message.offset()
            if source.option("on_error") == "stop":
                raise StopError(f"offset {offset} of partition {partition}: {reason} ({error.sqlstate})")
            place = source.name, partition, new[partition].rejects % max_rejects(source)
            rows[place] = *place, offset, error.sqlstate, reason, message.key(), message.value(), now
            new[partition] = new[partition]._replace(rejects=new[partition].rejects + 1)
        return pa.RecordBatch.from_struct_array(pa.array(rows.values(), _REJECT))
