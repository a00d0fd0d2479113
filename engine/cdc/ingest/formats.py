"""These decoders turn JSON and CSV records into Arrow columns of text. No number passes through a float."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import islice, repeat
from typing import Any, NamedTuple

import msgspec
import numpy as np
import pyarrow as pa
import pyarrow.csv

from ...adapter.arrow_types import compute
from ...errors import DataError, Error, ProgrammingError
from ...types import fold

Record = dict[str, Any]
"""A record has the JSON text of each field, as a buffer."""
Faults = dict[int, Error]
"""This has the first error of each bad record, by its number."""
SLICE_RECORDS = 512

_decode_object = msgspec.json.Decoder(dict[str, msgspec.Raw]).decode
_decode_string = msgspec.json.Decoder(str).decode
_JSON_ERRORS = ValueError, msgspec.DecodeError, RecursionError
_NO_TEXT = pa.scalar(None, pa.string())


class Fields(NamedTuple):
    """`Fields` are the columns of the records with some `numbers`, by folded name.

    Those named in `json` have JSON text, which is empty where a record lacks the field.
    """

    numbers: Sequence[int]
    columns: Mapping[str, pa.Array]
    json: Collection[str] = ()


def json_record(data: bytes) -> Record:
    """Decode a JSON object, but not its values. Raises DataError."""
    try:
        return _decode_object(data if data.isascii() else data.decode("utf-8-sig"))
    except _JSON_ERRORS as error:
        raise DataError(f"invalid JSON object: {error}", sqlstate="22P02") from None


def in_slices[T](numbered: Iterable[tuple[int, T]]) -> Iterator[dict[int, T]]:
    """Yield a few numbered items at a time, so that their decoded records fit the processor's cache."""
    items = iter(numbered)
    while some := dict(islice(items, SLICE_RECORDS)):
        yield some


def json_records(texts: Mapping[int, bytes], faults: Faults) -> dict[int, Record]:
    """Decode those of some texts that are JSON objects."""
    with suppress(*_JSON_ERRORS):
        b"\n".join(texts.values()).decode()  # The decoder does not check the UTF-8 of raw values.
        return dict(zip(texts, map(_decode_object, texts.values()), strict=True))
    records = {}
    for at, text in texts.items():
        try:
            records[at] = json_record(text)
        except DataError as error:
            faults[at] = error
    return records


def json_fields(
    slices: Iterable[Mapping[int, Record]], wanted: Collection[str], faults: Faults, *, is_strict: bool
) -> Fields:
    """Return the wanted fields of some records. A record must have one of them and, if `is_strict`, no other."""
    numbers, parts = list[int](), list[tuple[dict[str, bytes], bytes]]()
    for records in filter(None, slices):
        numbers += records
        parts.append((_joined_fields(records, wanted, faults, is_strict=is_strict), bytes(len(records) - 1)))
    names = {name for joined, _ in parts for name in joined}
    columns = {name: _split(joined.get(name, missing) for joined, missing in parts) for name in names}
    return Fields(numbers, columns, names)


def _joined_fields(
    records: Mapping[int, Record], wanted: Collection[str], faults: Faults, *, is_strict: bool
) -> dict[str, bytes]:
    """Return the texts of each wanted field that any of these records has, separated by NUL."""
    names = set[str]().union(*records.values())
    if any(name != fold(name) for name in names):
        records = {
            at: {fold(name): value for name, value in record.items()} for at, record in records.items()
        }
        names = set(map(fold, names))
    known = names.intersection(wanted)
    if known != names or not all(records.values()):
        for at, record in records.items():
            if is_strict and not known.issuperset(record):
                faults.setdefault(at, unknown_column_error(min(record.keys() - known)))
            elif known.isdisjoint(record):
                faults.setdefault(at, DataError("no field has the name of a column", sqlstate="22P04"))
    return {name: b"\0".join(map(dict.get, records.values(), repeat(name), repeat(b""))) for name in known}


def _split(pieces: Iterable[bytes]) -> pa.Array:
    """Return a column of valid JSON texts, given with the separator NUL, which they cannot contain."""
    data = b"\0".join([b"", *pieces, b""])
    separators = np.flatnonzero(np.frombuffer(data, np.uint8) == 0)
    offsets = (separators - np.arange(len(separators))).astype(np.int32)
    return pa.StringArray.from_buffers(
        len(offsets) - 1, pa.py_buffer(offsets), pa.py_buffer(data.replace(b"\0", b""))
    )


def texts_of(values: pa.Array, *, keeps_quotes: bool) -> pa.Array:
    """Return the text of JSON values, with NULL for a null or missing one."""
    is_null = compute.is_in(values, pa.array(["", "null"]))
    values = compute.if_else(is_null, _NO_TEXT, values) if is_null.true_count else values
    if keeps_quotes or not (is_string := compute.starts_with(values, '"')).true_count:
        return values
    texts = compute.ascii_trim(values, '"')
    has_escapes = compute.and_(is_string, compute.match_substring(values, "\\")).fill_null(False)
    if not has_escapes.true_count:
        return texts
    decoded = [*map(_decode_string, values.filter(has_escapes).to_pylist())]
    return compute.replace_with_mask(texts, has_escapes, pa.array(decoded, pa.string()))


def csv_fields(records: Mapping[int, bytes], names: Sequence[str], delimiter: str, faults: Faults) -> Fields:
    """Return the fields of the records that are one CSV row each (RFC 4180). An unquoted empty field is NULL."""
    separator = re.escape(delimiter)
    field = rf'(?:"(?>[^"]++|"")*+"|[^"\r\n{separator}]*+)'
    is_row = re.compile(rf"{field}(?:{separator}{field}){{{len(names) - 1}}}\r?\n?").fullmatch
    valid = {}
    for at, data in records.items():
        with suppress(UnicodeDecodeError):
            if is_row(data.decode()):
                valid[at] = data.rstrip(b"\r\n")
                continue
        message = f'expected {len(names)} CSV fields in UTF-8, separated by "{delimiter}"'
        faults.setdefault(at, DataError(message, sqlstate="22P04"))
    if not valid:
        return Fields([], {})
    text = b"\n".join([*valid.values(), b""])
    table = pyarrow.csv.read_csv(
        pa.py_buffer(text),
        pyarrow.csv.ReadOptions(column_names=names, use_threads=False, block_size=len(text) + 1),
        pyarrow.csv.ParseOptions(delimiter=delimiter, newlines_in_values=True, ignore_empty_lines=False),
        pyarrow.csv.ConvertOptions(
            column_types=dict.fromkeys(names, pa.string()),
            null_values=[""],
            strings_can_be_null=True,
            quoted_strings_can_be_null=False,
        ),
    )
    return Fields(list(valid), {name: table.column(name).combine_chunks() for name in names})


def checked_delimiter(text: str) -> str:
    """Return a valid delimiter of CSV fields. Raises ProgrammingError."""
    if len(text) != 1 or not text.isascii() or text in '"\r\n\0':
        raise ProgrammingError(
            "the delimiter must be one ASCII character, and no quote or newline", sqlstate="22023"
        )
    return text


def distinct_names(names: Iterable[str]) -> list[str]:
    """Return the folded names of some fields. Raises ProgrammingError if two are equal."""
    folded = dict[str, None]()
    for name in map(fold, names):
        if name in folded:
            raise ProgrammingError(f'column "{name}" is specified more than once', sqlstate="42701")
        folded[name] = None
    return list(folded)


def unknown_column_error(name: str) -> ProgrammingError:
    """Return the error for a field that the table cannot take."""
    return ProgrammingError(f'the table has no writable column "{name[:200]}"', sqlstate="42703")
