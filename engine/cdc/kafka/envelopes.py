"""A `Decoder` turns messages into the changes of rows, by a source's envelope and query.

What a message means does not depend on the others in its batch, except that the two halves of a Debezium change of the
key are recognized only together.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from itertools import chain

from ...catalog.sources import KafkaSource
from ...errors import DataError, NotSupportedError
from ...parser.type_names import Type, parse_type
from ...postgres.values.inputs import element_type
from ...types import fold
from ..ingest.formats import Faults, Fields, Record, in_slices, json_fields
from ..ingest.targets import Target
from ..sessions import LocalSession
from . import debezium
from .options import record_options
from .payloads import PayloadReader, is_wrapped, unwrapped
from .query import Input, SourceQuery
from .schemas import Schema, convert_record, defaults_of
from .topic import Message


@dataclass(slots=True)
class Changes:
    """`Changes` are the rows of a batch. All numbers are positions of messages.

    - `fields` has the rows, which the messages in `deleted` delete.
    - `removals` have the keys and versions of rows that updates have left, for another key or by a filter.
    - `unchanged` has, by column, the messages that keep its stored value.
    - `keyed` has the messages whose old row is known only by their key, with the names of that key's columns.
    - `key_changes` has the deletion that precedes each creation which is a change of the key.
    """

    fields: Fields = field(default_factory=lambda: Fields([], {}))
    deleted: list[int] = field(default_factory=list)
    removals: list[Fields] = field(default_factory=list)
    unchanged: defaultdict[str, list[int]] = field(default_factory=lambda: defaultdict(list))
    keyed: dict[int, tuple[str, ...]] = field(default_factory=dict)
    key_changes: dict[int, int] = field(default_factory=dict)


class Decoder:
    """One thread uses a `Decoder`, which keeps what all batches of a source share."""

    def __init__(self, source: KafkaSource) -> None:
        self.source, self.options, self.payloads = source, record_options(source), PayloadReader(source)
        self.query = SourceQuery(source.query) if source.query else None

    def decode(
        self, session: LocalSession, target: Target, messages: Sequence[Message], faults: Faults
    ) -> Changes:
        """Return the changes of the good messages, and add the others to `faults`. Raises errors.Error."""
        return _Batch(self, target, messages, faults).decode(session)


class _Batch:
    """A `_Batch` collects the changes of some messages, a slice at a time."""

    def __init__(self, decoder: Decoder, target: Target, messages: Sequence[Message], faults: Faults) -> None:
        self._source, self._options = decoder.source, decoder.options
        self._payloads, self._query = decoder.payloads, decoder.query
        self._target, self._messages, self._faults = target, messages, faults
        self._key = [*map(fold, target.table.primary_key)]
        self._row = _row_type(target, has_json_in_strings=self._options.has_json_in_strings)
        self._changes = Changes()
        self._before: dict[int, Record] = {}
        self._updates: set[int] = set()
        """These messages may update a row without saying what it was."""
        self._identities: dict[tuple[str, ...], tuple[str, ...] | None] = {}
        self._schemaless: set[int] = set()
        self._opened_key_changes: dict[bytes, int] = {}
        """These deletions have begun a change of the key, by their position in the upstream log."""

    def decode(self, session: LocalSession) -> Changes:
        """Return the changes."""
        changes, target, faults = self._changes, self._target, self._faults
        slices = map(self._records, in_slices(enumerate(self._messages)))
        if self._query is not None:
            self._reshape(
                session, self._query, {at: record for some in slices for at, record in some.items()}
            )
        else:
            is_strict = not self._options.ignores_unknown
            changes.fields = json_fields(slices, target.positions, faults, is_strict=is_strict)
            if self._source.removes_rows and self._before:
                changes.removals.append(
                    json_fields([self._before], self._removal_columns(), {}, is_strict=False)
                )
        if self._schemaless:
            debezium.find_undecodable(changes.fields, self._schemaless, target, faults)
        return changes

    def _reshape(self, session: LocalSession, query: SourceQuery, records: Mapping[int, Record]) -> None:
        """Take the rows from the source's query, and the keys of those that updates have moved out of its result."""
        changes = self._changes
        changes.fields = query.rows(session, self._inputs(records), set(changes.deleted))
        self._target.check_names(changes.fields.columns)
        # A partial message may fail a filter only because it lacks the field.
        if not self._source.removes_rows or self._options.is_partial:
            return
        columns = [name for name in changes.fields.columns if name in self._removal_columns()]
        if columns and (before := {at: self._before[at] for at in records if at in self._before}):
            changes.removals.append(query.old_keys(session, self._inputs(before), columns))
        excluded = self._updates.intersection(records).difference(changes.fields.numbers)
        if columns and excluded:
            inputs = self._inputs({at: records[at] for at in excluded})
            changes.removals.append(query.excluded_keys(session, inputs, columns))

    def _removal_columns(self) -> set[str]:
        """Return the columns that may be needed to find a row, and to tell whether its removal is late."""
        return {*self._key, self._options.version_column}.union(*filter(None, self._identities.values()))

    def _inputs(self, records: Mapping[int, Record]) -> dict[int, Input]:
        """Return what the query sees of some messages."""
        messages, key_text = self._messages, self._payloads.key_text
        return {at: (messages[at], record, key_text(messages[at])) for at, record in records.items()}

    def _records(self, messages: Mapping[int, Message]) -> dict[int, Record]:
        """Return the rows in the envelopes of the good messages."""
        envelope, faults = self._source.envelope, self._faults
        values = {at: value for at, message in messages.items() if (value := message.value()) is not None}
        if envelope == "DEBEZIUM":  # A tombstone follows the event of its deletion.
            sides = Type("STRUCT", (self._row, self._row), ("before", "after"))
            records = self._events(self._payloads.records(values, sides, faults))
        else:
            records = self._payloads.records(values, self._row, faults)
            tombstones = [at for at in messages if at not in values] if len(values) < len(messages) else []
            tombstones += self._unwrap(records)
            if envelope == "INSERT":
                error = DataError("a null value requires ENVELOPE UPSERT", sqlstate="22004")
                faults |= dict.fromkeys(tombstones, error)
            else:
                self._updates.update(records if self._query else ())
                records = self._with_keys(messages, records, tombstones)
        if envelope != "INSERT":
            for at, name in list(debezium.unchanged_fields(records)):
                self._keep_stored_value(at, records[at], name)
        for at in faults.keys() & records.keys():
            del records[at]
        return records

    def _unwrap(self, records: dict[int, Record]) -> list[int]:
        """Replace Kafka Connect's wrappers by their payloads. Remove the tombstones among them, and return these.

        A table or query that takes the payload as a whole gets the wrapper.
        """
        tombstones, columns = list[int](), self._target.positions
        wrappers = [at for at, record in records.items() if "payload" in record and is_wrapped(record)]
        for at in () if not wrappers or (self._query and self._query.takes_wrapper) else wrappers:
            try:
                payload, schema = unwrapped(records[at])
                if payload is None:
                    del records[at]
                    tombstones.append(at)
                elif (
                    self._query
                    or "payload" not in columns
                    or not columns.keys().isdisjoint(map(fold, payload))
                ):
                    if schema is not None:
                        convert_record(payload, schema, self._row)
                    records[at] = payload
            except DataError as error:
                self._faults[at] = error
        return tombstones

    def _with_keys(
        self, messages: Mapping[int, Message], records: dict[int, Record], tombstones: list[int]
    ) -> dict[int, Record]:
        """Return records in order, with the fields of the message's key where they lack a column of the table's."""
        names, needed = self._key, set(self._key)
        if len(names) == 1:
            self._payloads.check_keys_are_text(messages, records, names[0])
        self._changes.deleted += tombstones
        records |= {at: {} for at in tombstones}
        for at, record in records.items():
            if record.keys() >= needed:
                continue
            # With its key, an unrelated value would replace the row by defaults.
            if self._query or not record or not self._target.positions.keys().isdisjoint(map(fold, record)):
                records[at] = self._payloads.key_record(messages[at], names) | record
            if not (records[at] or self._query):
                message = f"the message's key does not give {', '.join(names)}"
                self._faults[at] = DataError(message, sqlstate="22P04")
        return {at: records[at] for at in sorted(records)}

    def _events(self, envelopes: Mapping[int, Record]) -> dict[int, Record]:
        """Return the rows of the change events."""
        records = {}
        for at, given in envelopes.items():
            try:
                envelope, schema = (
                    unwrapped(given) if "op" not in given and "payload" in given else (given, None)
                )
                event = None if envelope is None else debezium.event_of(envelope, schema, self._row)
            except (DataError, NotSupportedError) as error:
                self._faults[at] = error
                continue
            if envelope is not None and event is not None:
                self._schemaless.update([at] if schema is None and self._source.format == "JSON" else ())
                self._link_key_change(at, event, envelope)
                records[at] = self._row_of(at, event, envelope, schema)
        return records

    def _link_key_change(self, at: int, event: debezium.Event, envelope: Record) -> None:
        """Record a creation that continues an earlier deletion."""
        message, opened = self._messages[at], self._opened_key_changes
        if event.operation == "d" and debezium.has_header(message, debezium.NEW_KEY):
            opened[bytes(envelope.get("source", b""))] = at
        elif opened and debezium.has_header(message, debezium.OLD_KEY):
            self._changes.key_changes[at] = opened.pop(bytes(envelope.get("source", b"")), -1)

    def _row_of(self, at: int, event: debezium.Event, envelope: Record, schema: Schema | None) -> Record:
        """Return the row of an event without any fillers, and record what is known of the old row."""
        operation, row, before = event
        if before is not None:
            self._before[at] = before
        if before is not None or operation in ("c", "r"):
            return row
        (self._changes.deleted.append if operation == "d" else self._updates.add)(at)
        key = tuple(self._payloads.key_fields(self._messages[at]))
        if key not in self._identities:
            self._identities[key] = self._identity(key)
        if not key or (identity := self._identities[key]) is None:
            return row
        if operation == "d":
            if not (debezium.may_have_fillers(envelope) and self._has_only_key(at, row, key, schema)):
                return row
            row = {name: json for name, json in row.items() if name in key}
        if identity:
            self._changes.keyed[at] = identity
        return row

    def _identity(self, key: Sequence[str]) -> tuple[str, ...] | None:
        """Return the columns of the fields of a message's key, if each has one, or None if they have the table's."""
        columns = [self._columns_of(fold(name)) for name in key]
        if set(chain(*columns)).issuperset(self._key):
            return None
        return tuple(names[0] for names in columns) if all(columns) else ()

    def _has_only_key(self, at: int, row: Record, key: Sequence[str], schema: Schema | None) -> bool:
        """Return whether the fields of a deleted row that are not in its message's key may be fillers."""
        others = row.keys() - key
        if (schema := schema or self._payloads.avro_schema(self._messages[at])) is not None:
            return others <= debezium.fillers_of(row, defaults_of(schema, "before", self._row))
        # Any other field may have a default that only a schema would show.
        needed = {name for name in others if not set(self._key).isdisjoint(self._columns_of(fold(name)))}
        return (needed or others) <= debezium.fillers_of(row, {})

    def _keep_stored_value(self, at: int, record: Record, name: str) -> None:
        """Replace a placeholder by the value before the update, or else leave its columns as they are."""
        before = self._before.get(at, {}).get(name)
        if before is not None and bytes(before) != b"null" and not debezium.is_placeholder(before):
            record[name] = before
        elif self._query is not None and self._query.computes_with(fold(name)):
            message = (
                f'the query needs "{name}", whose unchanged value the event lacks; set REPLICA IDENTITY FULL'
            )
            self._faults[at] = DataError(message, sqlstate="22P04")
        else:
            record[name] = b"null"
            for column in self._columns_of(fold(name)):
                self._changes.unchanged[column].append(at)

    def _columns_of(self, name: str) -> list[str]:
        """Return the columns that get the value of a field."""
        if self._query is None:
            return [name] * (name in self._target.positions)
        return [column for column, passed in self._query.passed.items() if passed == name]


def _row_type(target: Target, *, has_json_in_strings: bool) -> Type:
    """Return a table's columns as a struct, with VARCHAR for those that read JSON from a string."""
    kinds = (
        "VARCHAR"
        if element_type(column.type) == "JSON" and (has_json_in_strings or column.type != "JSON")
        else column.type
        for column in target.columns
    )
    return Type("STRUCT", tuple(map(parse_type, kinds)), tuple(target.positions))
