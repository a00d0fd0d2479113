"""Arrow data from clients is validated, because DuckDB trusts every offset, length and bit pattern.

Accepted data has buffers that match their types and strings in UTF-8, and needs no more memory than its encoded size.
"""

from __future__ import annotations

import struct

import pyarrow as pa
import pyarrow.compute as pc
import pyarrow.types as kinds

from duckraft.engine.errors import DataError, NotSupportedError

_EXTENSION = b"ARROW:extension:name"
_CANONICAL = frozenset({"arrow.bool8", "arrow.uuid", "arrow.json"})
_WIDE_INTEGERS = frozenset({"hugeint", "uhugeint"})
_END_OF_DAY = {"us": 86_400 * 10**6, "ns": 86_400 * 10**9}

# Numbers of fields in the tables of Arrow's Message.fbs.
_HEADER, _DICTIONARY_DATA, _COMPRESSION = 2, 1, 3


def checked_schema(stream: bytes | memoryview) -> pa.Schema:
    """Validate an Arrow stream and return its schema. Raises DataError (22P03) or NotSupportedError."""
    try:
        for message in pa.ipc.MessageReader.open_stream(pa.py_buffer(stream)):
            _check_is_uncompressed(message)
        with pa.ipc.open_stream(pa.py_buffer(stream)) as reader:
            if not reader.schema.names:
                raise ValueError("the data has no columns")
            for field in reader.schema:
                _check_type(field, field.name)
            for batch in reader:
                batch.validate()
                for column in batch.columns:
                    _check_values(column)
            return reader.schema
    except (pa.ArrowException, OSError, ValueError, struct.error) as error:
        raise DataError(f"invalid Arrow data: {error}", sqlstate="22P03") from None


def _check_is_uncompressed(message: pa.ipc.Message) -> None:
    """Reject a compressed message. It could expand to any size, which pyarrow finds out only by allocating it."""
    if message.metadata_version != pa.ipc.MetadataVersion.V5:
        raise NotSupportedError("only Arrow metadata version 5 is supported")
    if message.type not in ("record batch", "dictionary"):
        return
    metadata = message.metadata.to_pybytes()
    table = _table_in(metadata, struct.unpack_from("<I", metadata)[0], _HEADER)
    if table is not None and message.type == "dictionary":
        table = _table_in(metadata, table, _DICTIONARY_DATA)
    if table is not None and _table_in(metadata, table, _COMPRESSION) is not None:
        raise NotSupportedError("compressed Arrow data is not supported", hint="Send the rows uncompressed.")


def _table_in(flatbuffer: bytes, table: int, field: int) -> int | None:
    """Return the offset of the FlatBuffers table that a field points to, or None if the field is not set."""
    vtable = table - struct.unpack_from("<i", flatbuffer, table)[0]
    slot = 4 + 2 * field
    if slot >= struct.unpack_from("<H", flatbuffer, vtable)[0]:
        return None
    offset: int = struct.unpack_from("<H", flatbuffer, vtable + slot)[0]
    return table + offset + struct.unpack_from("<I", flatbuffer, table + offset)[0] if offset else None


def _check_type(field: pa.Field, column: str) -> None:
    """Reject the extension types whose bytes DuckDB would use as internal values without validation."""
    kind = field.type
    name = (field.metadata or {}).get(_EXTENSION, b"").decode(errors="replace")
    if isinstance(kind, pa.OpaqueType):
        is_integer = kind.type_name in _WIDE_INTEGERS and kind.storage_type == pa.binary(16)
        name = name if is_integer else kind.type_name or kind.extension_name
    elif isinstance(kind, pa.BaseExtensionType) and kind.extension_name not in _CANONICAL:
        name = kind.extension_name
    if name:
        raise NotSupportedError(
            f'column "{column}" has unsupported Arrow extension type {name}',
            hint="Send the values as strings and cast them in the statement.",
        )
    if kinds.is_dictionary(kind):
        _check_type(pa.field("", kind.value_type), column)
    for at in range(kind.num_fields):
        _check_type(kind.field(at), column)


def _check_values(column: pa.Array) -> None:
    """Fully validate an Arrow column's buffers and values, allowing the time 24:00:00. Raises ValueError."""
    if not kinds.is_time64(column.type):
        column.validate(full=True)
        return
    # SQL allows 24:00:00, but Arrow does not.
    counts = column.view(pa.int64())
    counts.validate(full=True)
    least, most = (bound.as_py() or 0 for bound in pc.min_max(counts).values())
    if least < 0 or most > _END_OF_DAY[column.type.unit]:
        raise ValueError("time value is out of range")
