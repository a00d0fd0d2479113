"""A `Decoder` turns messages into the fields of rows, by a source's format, envelope and query.

What becomes of a message does not depend on the others in its batch.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from decimal import Decimal

import msgspec
import pyarrow as pa

from ...catalog.sources import KafkaSource
from ...errors import DataError, NotSupportedError
from ...gateway.results.query_start import always
from ...types import fold, quote_identifier
from ...wal.rows import INPUT_ROWS
from ..ingest.formats import (
    Faults,
    Fields,
    Record,
    csv_fields,
    distinct_names,
    in_slices,
    json_fields,
    json_record,
    json_records,
)
from ..ingest.targets import Target
from ..sessions import LocalSession
from .avro import AvroDecoder
from .debezium import change_of
from .options import csv_names
from .topic import Message

_MESSAGE = pa.schema(
    {
        "number": pa.int64(),
        "value": pa.string(),
        "key": pa.string(),
        "partition": pa.int32(),
        "offset": pa.int64(),
        "timestamp": pa.timestamp("us", "UTC"),
        "deleted": pa.bool_(),
    }
)
_MANY_DIGITS = re.compile(rb"[\d.]{17}")
_STRING_OR_NUMBER = re.compile(rb'"[^"\\]*(?:\\.[^"\\]*)*"|-?\d+(\.\d+)?(?:[eE][-+]?\d+)?')
_EACH = '"each message"'
_MAX_TIME_MS = 1 << 52


class Decoder:
    """One thread uses a `Decoder`. The number of a record is the position of its message in the batch."""

    def __init__(self, source: KafkaSource) -> None:
        self._source = source
        self._avro = AvroDecoder(source) if source.format == "AVRO" else None
        self.has_json_in_strings = source.format != "JSON" or source.envelope == "DEBEZIUM"

    def decode(
        self, session: LocalSession, target: Target, messages: Sequence[Message], faults: Faults
    ) -> tuple[Fields, list[int]]:
        """Return the fields of the rows, and the numbers of the messages that delete theirs. Raises errors.Error."""
        deleted = list[int]()
        slices = (self._unwrapped(target, some, deleted, faults) for some in in_slices(enumerate(messages)))
        if not self._source.query:
            return json_fields(slices, target.positions, faults, is_strict=False), deleted
        records = {at: record for some in slices for at, record in some.items()}
        try:
            return self._reshaped(session, target, messages, records, set(deleted)), deleted
        except NotSupportedError as error:
            # DuckDB reports some bad values so, such as an unknown time zone.
            self._reshaped(session, target, [], {}, set())
            raise DataError(error.message, sqlstate="22023") from None

    def _unwrapped(
        self, target: Target, messages: Mapping[int, Message], deleted: list[int], faults: Faults
    ) -> dict[int, Record]:
        """Return the rows in the envelopes of the good messages, and add the deletions among them to `deleted`."""
        values = {at: value for at, message in messages.items() if (value := message.value()) is not None}
        records = self._records(values, faults)
        tombstones = [at for at in messages if at not in values] if len(values) < len(messages) else []
        if self._source.envelope == "INSERT":
            faults |= dict.fromkeys(
                tombstones, DataError("a null value requires ENVELOPE UPSERT", sqlstate="22004")
            )
        elif self._source.envelope == "UPSERT":
            deleted += tombstones
            records = self._with_keys(target, messages, records | {at: {} for at in tombstones}, faults)
        else:  # A tombstone follows the event of its deletion.
            for at, event in list(records.items()):
                try:
                    records[at], is_deleted = change_of(event)
                    deleted += [at] * is_deleted
                except (DataError, NotSupportedError) as error:
                    faults[at] = error
        for at in faults.keys() & records.keys():
            del records[at]
        return records

    def _records(self, values: Mapping[int, bytes], faults: Faults) -> dict[int, Record]:
        """Decode the values that are valid in the source's format."""
        if self._source.format == "CSV":
            return self._csv_records(values, csv_names(self._source), faults)
        if self._avro is None:
            return json_records(values, faults)
        records = {}
        for at, value in values.items():
            try:
                records[at] = json_record(self._avro.json_of(value))
            except DataError as error:
                faults[at] = error
        return records

    def _csv_records(
        self, values: Mapping[int, bytes], names: Sequence[str], faults: Faults
    ) -> dict[int, Record]:
        """Decode CSV rows into records of strings."""
        fields = csv_fields(values, names, self._source.option("delimiter", ","), faults)
        columns = (map(msgspec.json.encode, column.to_pylist()) for column in fields.columns.values())
        return {
            at: dict(zip(names, row, strict=True)) for at, *row in zip(fields.numbers, *columns, strict=True)
        }

    def _with_keys(
        self, target: Target, messages: Mapping[int, Message], records: dict[int, Record], faults: Faults
    ) -> dict[int, Record]:
        """Return records in order, with the fields of the message's key where they lack a column of the table's."""
        names = [*map(fold, target.table.primary_key)]
        needed = set(names)
        for at, record in records.items():
            if record.keys() >= needed:
                continue
            # With its key, an unrelated value would replace the row by defaults.
            is_related = (
                self._source.query or not record or not target.positions.keys().isdisjoint(map(fold, record))
            )
            if is_related and (key := self._key_text(messages[at])) is not None:
                records[at] = self._key_record(key, names) | record
            if not (records[at] or self._source.query):
                faults[at] = DataError(
                    f"the message's key does not give {', '.join(names)}", sqlstate="22P04"
                )
        return {at: records[at] for at in sorted(records)}

    def _key_record(self, key: str, names: Sequence[str]) -> Record:
        """Decode a key that is a record, or the bare value of the only key column. Any other has no fields."""
        if key.startswith("{"):
            with suppress(DataError, RecursionError):
                record = json_record(key.encode())
                is_wrapped = (
                    record.keys() == {"schema", "payload"} and "payload" not in names
                )  # By Kafka Connect.
                return self._key_record(bytes(record["payload"]).decode(), names) if is_wrapped else record
        if self._source.format == "CSV" and (rows := self._csv_records({0: key.encode()}, names, {})):
            return rows[0]
        with suppress(msgspec.DecodeError):
            key = msgspec.json.decode(key, type=str)
        return {} if names[1:] else {names[0]: msgspec.json.encode(key)}

    def _key_text(self, message: Message) -> str | None:
        """Return a message's key as text, an Avro key as JSON, and None for any other."""
        with suppress(DataError, UnicodeDecodeError):
            if (key := message.key()) is not None:
                return (self._avro.json_of(key) if self._avro and key[:1] == b"\0" else key).decode()
        return None

    def _reshaped(
        self,
        session: LocalSession,
        target: Target,
        messages: Sequence[Message],
        records: Mapping[int, Record],
        deleted: set[int],
    ) -> Fields:
        """Return the result of the source's query for each record alone, as one lateral join."""
        rows = []
        for at, record in records.items():
            message, value = messages[at], {name: msgspec.Raw(text) for name, text in record.items()}
            time_us = 1000 * time_ms if 0 <= (time_ms := message.timestamp()[1]) < _MAX_TIME_MS else None
            position = message.partition(), message.offset(), time_us
            rows.append(
                (
                    at,
                    _with_exact_numbers(msgspec.json.encode(value)),
                    self._key_text(message),
                    *position,
                    at in deleted,
                )
            )
        batch = pa.RecordBatch.from_struct_array(pa.array(rows, pa.struct(_MESSAGE)))
        listed = ", ".join(f'{_EACH}."{name}"' for name in _MESSAGE.names[2:])
        sql = (
            f'SELECT {_EACH}.number AS "message number", reshaped.* FROM {quote_identifier(INPUT_ROWS)} AS {_EACH},'
            f" LATERAL (WITH messages AS NOT MATERIALIZED (SELECT CAST({_EACH}.value AS JSON) AS value, {listed})"
            f" FROM ({self._source.query}\n)) AS reshaped ORDER BY 1 ASC"
        )
        result = session.execute(sql, rows=batch, arrow=always)
        names = distinct_names(column.name for column in result.columns[1:])
        numbers, *columns = (column.combine_chunks() for column in result.fetch_arrow_table().columns)
        target.check_names(names)
        json = {fold(column.name) for column in result.columns if column.type == "JSON"}
        named = {
            name: column.fill_null("") if name in json else column
            for name, column in zip(names, columns, strict=True)
        }
        return Fields(numbers.to_pylist(), named, json)


def _with_exact_numbers(json: bytes) -> bytes:
    """Quote the fractions that DuckDB's JSON functions would change, since they read them as DOUBLE."""

    def exact(token: re.Match[bytes]) -> bytes:
        with suppress(ArithmeticError):
            if token[1] is not None and Decimal(token[0].decode()) != Decimal(repr(float(token[0]))):
                return b'"%b"' % token[0]
        return token[0]

    return _STRING_OR_NUMBER.sub(exact, json) if _MANY_DIGITS.search(json) else json
