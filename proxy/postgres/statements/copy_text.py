"""PostgreSQL's text COPY format is parsed into rows."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, Any

from .copy_lines import END, Field, LineReader, ends_in_escape, read_arrow
from .copy_syntax import CopyOptions

if TYPE_CHECKING:
    import pyarrow as pa

_ESCAPE = re.compile(rb"\\(?:x([0-9A-Fa-f]{1,2})|([0-7]{1,3})|(.)|$)", re.DOTALL)
_ENDED = re.compile(rb"((?>[^\\]++|\\[^.])*+)\\\.(.*)", re.DOTALL)
_CONTROLS = {b"b": b"\b", b"f": b"\f", b"n": b"\n", b"r": b"\r", b"t": b"\t", b"v": b"\v"}


class TextReader(LineReader):
    """A `TextReader` parses delimited fields in which backslashes escape special characters."""

    def __init__(self, table: str, columns: Sequence[str], options: CopyOptions) -> None:
        super().__init__(table, columns, options)
        delimiter = re.escape(self._delimiter)
        self._field = re.compile(rb"(?>[^\\" + delimiter + rb"]++|\\.?)*+", re.DOTALL)
        self._raw_line = re.compile(rb"(?>[^\\\r\n]++|\\.|\\$)*+", re.DOTALL)

    def cut(self, block: bytes) -> int:
        """Return the offset after the last unescaped newline, or 0."""
        end = len(block)
        while (end := block.rfind(self._newline, 0, end)) >= 0:
            if self.is_unquoted(block, end):
                return end + len(self._newline)
        return 0

    def records(self, block: bytes) -> Iterator[tuple[list[Field], int]]:
        """Yield the fields of each record and the number of lines that it spans."""
        position = 0
        while position < len(block) and not self._ended:
            found = self._raw_line.match(block, position)
            line = found.group() if found is not None else b""
            position += len(line)
            is_finished = position < len(block)
            if is_finished:
                self._check_newline(block, position)
                position += len(self._newline)
            ended = _ENDED.match(line) if END in line else None
            if ended is not None:
                self._ended = True
                line, after = ended.groups()
                if after or not is_finished:
                    raise self.error(self._line + 1, "end-of-copy marker corrupt")
                if not line:
                    return
            if ends_in_escape(line):
                line = line[:-1]  # A trailing backslash is dropped.
            yield self._fields(line), 1 + line.count(b"\n")

    def _check_newline(self, block: bytes, position: int) -> None:
        """Raise DataError if the line break at `position` is not of the kind that the first line has."""
        if not block.startswith(self._newline, position):
            is_return = block.startswith(b"\r", position)
            what, escape = ("carriage return", "\\r") if is_return else ("newline", "\\n")
            raise self.error(self._line + 1, f'literal {what} found in data: use "{escape}" instead')

    def _fields(self, line: bytes) -> list[Field]:
        """Split a line at unescaped delimiters, and return each unescaped value with whether it is NULL."""
        fields: list[Field] = []
        position = 0
        while True:
            found = self._field.match(line, position)
            raw = found.group() if found is not None else b""
            is_null = raw == self._null
            fields.append((raw if is_null or b"\\" not in raw else unescape(raw), is_null))
            position += len(raw) + 1
            if position > len(line):
                return fields

    def is_arrow_parsable(self, block: bytes) -> bool:
        """Return whether Arrow's fast CSV reader may parse a block, which must have no escaped delimiter or newline."""
        escaped = (b"\\" + special for special in (self._delimiter, b"\n", b"\r"))
        return b"\\" not in block or not any(each in block for each in escaped)

    def arrow(self, block: bytes, names: list[str]) -> pa.Table:
        """Parse a block of text-format COPY lines into an Arrow table of strings, leaving escapes unresolved."""
        return read_arrow(block, names, self._options, self._newline, quote=False)

    def unescaped(self, values: pa.Array) -> pa.Array:
        """Return the values with their escapes resolved."""
        import pyarrow as pa
        import pyarrow.compute

        compute: Any = pyarrow.compute  # Its functions are generated on import.

        if not compute.any(compute.match_substring(values, "\\")).as_py():
            return values
        resolved = [
            value if value is None or "\\" not in value else unescape(value.encode()).decode()
            for value in values.to_pylist()
        ]
        if any(value is not None and "\0" in value for value in resolved):
            raise ValueError("text cannot contain a zero byte")
        return pa.array(resolved, pa.string())


def unescape(raw: bytes) -> bytes:
    """Resolve the backslash escapes in a field of the text format."""
    return _ESCAPE.sub(_decode_escape, raw)


def _decode_escape(found: re.Match[bytes]) -> bytes:
    """Return the byte that a matched backslash escape stands for, or no bytes for a trailing backslash."""
    in_hexadecimal, in_octal, character = found.groups()
    if character is not None:
        return _CONTROLS.get(character, character)
    if not in_hexadecimal and not in_octal:
        return b""  # A backslash at the end of a line.
    return bytes([int(in_hexadecimal, 16) if in_hexadecimal else int(in_octal, 8) & 0xFF])
