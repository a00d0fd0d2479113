"""The 12-hour times in a CSV or JSON file are converted, because DuckDB's cast to TIMESTAMP ignores AM and PM.

The whole file is searched, since one such value may follow a million others. Only the fields of time columns change, so
errors give the line numbers of the original.
"""

from __future__ import annotations

import json
import re
import shutil
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

from ..lazy import dataclass
from ..types import Column, fold
from .sample import FileBytes, compression_of, mapped, open_decompressed

_PIECE_BYTES = 1 << 18
_OVERLAP_BYTES = 32
_SMALL_BYTES = 1 << 16
_MERIDIEM = re.compile(rb":[\d.]+ ?[AaPp][Mm]\b")
_VALUE = re.compile(rb"(?i)(\W*(?:\d{4}\W\d\d?\W\d\d?[ T]+)?)(0?\d|1[0-2])(:\d\d[\d:.]*) ?([ap])m\b")
_JSON_TOKEN = re.compile(rb'"((?>[^"\\]++|\\.)*+)"(?:\s*:\s*("(?>[^"\\]++|\\.)*+"))?|[{}]')

_Span = tuple[int, int]


def has_meridiem(path: Path) -> bool:
    """Return whether AM or PM follows a time anywhere in a file, which may be compressed. Raises OSError."""
    with open_decompressed(path) as file:
        tail = b""
        while piece := file.read(_PIECE_BYTES):
            if _MERIDIEM.search(tail + piece[:_OVERLAP_BYTES]) or (
                _may_have(piece) and _MERIDIEM.search(piece)
            ):
                return True
            tail = piece[-_OVERLAP_BYTES:]
    return False


@dataclass(frozen=True, slots=True)
class TimeFields:
    """These are the `positions` and folded `names` of the fields that DuckDB casts to times."""

    positions: frozenset[int]
    names: frozenset[str]

    @classmethod
    def of(cls, columns: Sequence[Column], *, has_format: bool) -> TimeFields:
        """Return the time fields of a load. DuckDB applies a TIMESTAMPFORMAT only to microsecond timestamps."""
        found = {
            at: fold(column.name)
            for at, column in enumerate(columns)
            if column.type.startswith("TIME")
            and not (has_format and column.type.partition(" ")[0] == "TIMESTAMP")
        }
        return cls(frozenset(found), frozenset(found.values()))

    def in_csv(self, delimiter: str, quote: str, escape: str, data: FileBytes) -> Iterator[_Span]:
        """Yield the byte ranges of these fields in CSV."""
        separator, mark, escape = map(re.escape, (delimiter, quote, escape))
        quoted = rf" *{mark}(?>[^{mark}{escape}]++|{escape}[{mark}{escape}]|[^{mark}])*+{mark}"
        position = 0
        for field in re.finditer(rf"((?>{quoted})?+[^\r\n]*?)(?:({separator})|[\r\n]|\Z)".encode(), data):
            if position in self.positions:
                yield field.span(1)
            position = position + 1 if field[2] else 0

    def in_json(self, data: FileBytes) -> Iterator[_Span]:
        """Yield the byte ranges of these fields in the outermost objects of JSON."""
        depth = 0
        for token in _JSON_TOKEN.finditer(data):
            depth += (token[0] == b"{") - (token[0] == b"}")
            if depth == 1 and token[2] and fold(_key(token[1])) in self.names:
                yield token.span(2)


def convert(path: Path, find: Callable[[FileBytes], Iterator[_Span]]) -> None:
    """Replace a file, or a link to one, by a copy with 24-hour times in the fields that `find` yields.

    The copy is compressed like the original. Raises OSError.
    """
    import pyarrow as pa

    plain, codec = path.with_name(f"{path.name}.plain"), compression_of(path)
    with open_decompressed(path) as source, plain.open("wb") as target:
        shutil.copyfileobj(source, target)
    path.unlink()
    with mapped(plain) as data, pa.output_stream(path, codec, _PIECE_BYTES) as output:
        position = 0
        for start, end in find(data):
            output.write(data[position:start] + _converted(data[start:end]))
            position = end
        for at in range(position, len(data), _PIECE_BYTES):
            output.write(data[at : at + _PIECE_BYTES])
    plain.unlink()


def _converted(field: bytes) -> bytes:
    """Return a field with its 12-hour time converted, if it is alone or follows a date that begins with the year.

    Other dates need AM or PM for DuckDB to detect their format. A second blank before it does not disturb a format,
    but makes the cast fail if DuckDB has detected none.
    """
    if found := _VALUE.match(field):
        hour = int(found[2]) % 12 + 12 * (found[4] in b"pP")
        field = b"%b%02d%b%b" % (found[1], hour, found[3], field[found.end() :])
    return _MERIDIEM.sub(lambda meridiem: meridiem[0].replace(b" ", b"  "), field)


def _key(text: bytes) -> str:
    """Decode the key of a JSON object, or return an empty string if it is invalid."""
    try:
        return str(json.loads(b'"%b"' % text))
    except ValueError:
        return ""


def _may_have(piece: bytes) -> bool:
    """Return whether AM or PM may follow a digit. For a large piece, this is much faster than the pattern."""
    if len(piece) < _SMALL_BYTES:
        return True
    import numpy as np

    lowered = np.frombuffer(piece, np.uint8) | 0x20
    letters = lowered[2:-1]
    at = np.flatnonzero((lowered[3:] == ord("m")) & ((letters == ord("a")) | (letters == ord("p"))))
    before = np.where(lowered[at + 1] == ord(" "), lowered[at], lowered[at + 1])
    return bool(((before >= ord(".")) & (before <= ord("9"))).any())
