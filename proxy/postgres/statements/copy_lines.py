"""The COPY readers in `copy_text.py` and `copy_csv.py` share their line-based logic.

Most data takes the fast path, in which Arrow's CSV reader parses a block at a time. Malformed data, and escapes that
Arrow cannot handle, take the exact path in Python, which parses field by field and produces the error messages.

Both paths give the same rows. A row that violates PostgreSQL's format raises a DataError with its line number.
"""

from __future__ import annotations

import codecs
import re
from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from duckraft.engine.data_api import detect_encoding, not_utf8_error, strip_eof_padding
from duckraft.engine.errors import DataError

from .copy_rows import LINE, bad_line, column_name
from .copy_syntax import CopyOptions

if TYPE_CHECKING:
    import pyarrow as pa

BLOCK_BYTES = 1 << 20
"""Input is buffered until this many bytes can be parsed at once."""
_MAX_RECORD_BYTES = 1 << 28
_BOM = b"\xef\xbb\xbf"
END = b"\\."
"""This line marks the end of the data."""

Field = tuple[bytes, bool]
"""A field is its unquoted, unescaped value and whether it is NULL."""


class LineReader:
    """`LineReader` is the base of the text and CSV readers. `table` is the name used in error messages."""

    def __init__(self, table: str, columns: Sequence[str], options: CopyOptions) -> None:
        self._table = table
        self._columns = tuple(columns)
        self._options = options
        self._delimiter = options.delimiter.encode()
        self._null = options.null.encode()
        self._line = 0
        """This counts the lines read so far."""
        self._newline = b""
        self._has_begun = False
        self.header: list[str] = []
        """These are the column names in the header, once it has been read."""
        self._skips_header = bool(options.header)
        self._lines_to_skip = options.skip
        self._ended = False
        self._waiting: list[bytes] = []
        self._waiting_bytes = 0
        self._wanted_bytes = BLOCK_BYTES
        decoder = None if options.encoding == "utf-8" else codecs.getincrementaldecoder(options.encoding)()
        self._decoder = decoder

    def read(self, data: bytes, *, last: bool) -> Iterator[pa.RecordBatch]:
        """Buffer a chunk of text or CSV COPY data, and yield complete rows as Arrow batches. Raises DataError."""
        if self._decoder is not None:
            data = self._transcode(data, last=last)
        self._waiting.append(data)
        self._waiting_bytes += len(data)
        if self._ended:
            self._waiting.clear()
            return
        if self._waiting_bytes < self._wanted_bytes and not last:
            return
        block = b"".join(self._waiting)
        if not self._has_begun:
            block = self._strip_bom(block)
        if (
            last
            and (ended := strip_eof_padding(block)) != block
            and (not ended or ended.endswith((b"\n", b"\r")))
        ):
            block = ended  # The end marker is on its own line, so it is not a value.
        if not self._newline:
            self._newline = self.find_newline(block, last=last)
        cut = len(block) if last else self.cut(block) if self._newline else 0
        self._waiting = [block[cut:]]
        self._waiting_bytes = len(block) - cut
        if self._waiting_bytes > _MAX_RECORD_BYTES:
            raise self.error(self._line + 1, "the record is too long", sqlstate="54000")
        # Wait for twice the remainder, so that a long record is not rescanned for every chunk.
        self._wanted_bytes = max(BLOCK_BYTES, 2 * self._waiting_bytes)
        block = block[:cut]
        while block and self._lines_to_skip:
            self._lines_to_skip, self._line = self._lines_to_skip - 1, self._line + 1
            block = block.partition(self._newline)[2]
        if block and self._skips_header:
            block = self._without_header(block)
        if block:
            batch = self._parse_fast(block)
            yield batch if batch is not None else self._parse_exact(block)

    def is_blank(self, _fields: Sequence[Field], /) -> bool:
        """Return whether to skip a record as blank. This default skips none; the CSV reader overrides it."""
        return False

    def cut(self, block: bytes) -> int:
        """Return the offset after the last complete row, or 0 if there is none."""
        raise NotImplementedError

    def records(self, block: bytes) -> Iterator[tuple[list[Field], int]]:
        """Yield the fields of each record and the number of lines that it spans. Raises DataError."""
        raise NotImplementedError

    def is_arrow_parsable(self, block: bytes) -> bool:
        """Return whether Arrow would parse the block as PostgreSQL does, apart from escapes within values."""
        raise NotImplementedError

    def error(
        self, line: int, message: str, *, column: str | None = None, sqlstate: str = "22P04"
    ) -> DataError:
        """Return a DataError for an invalid line of COPY data, naming the table, the line and any column."""
        return bad_line(self._table, line, message, column=column, sqlstate=sqlstate)

    def _transcode(self, data: bytes, *, last: bool) -> bytes:
        """Transcode a chunk of input from the COPY's encoding to UTF-8. Raises DataError (22021)."""
        if self._decoder is None:
            return data
        try:
            return self._decoder.decode(data, last).encode()
        except UnicodeDecodeError as error:
            raise self.error(
                self._line + 1, f"invalid byte sequence for encoding: {error.reason}", sqlstate="22021"
            ) from None

    def _strip_bom(self, block: bytes) -> bytes:
        """Strip a byte order mark from the first block. Raises DataError if it looks like UTF-16 or UTF-32.

        psql drops the rest of a line after a zero byte, so almost nothing of such a file arrives.
        """
        self._has_begun = True
        found = detect_encoding(block[:BLOCK_BYTES])
        if found.startswith(("utf-16", "utf-32")):
            raise not_utf8_error(
                f'the data for COPY "{self._table}"',
                found,
                "Save the file as UTF-8, or have the server read it: COPY … FROM 'file' (ENCODING 'utf-16').",
            )
        return block.removeprefix(_BOM)

    def find_newline(self, block: bytes, *, last: bool) -> bytes:
        """Return the terminator of the first line, or no bytes if more input is needed to tell."""
        for found in re.finditer(rb"\r\n|\n|\r", block):
            if self.is_unquoted(block, found.start()):
                is_cut = found.group() == b"\r" and found.end() == len(block) and not last
                return b"" if is_cut else found.group()
        return b"\n" if last else b""

    def is_unquoted(self, block: bytes, position: int) -> bool:
        """Return whether the newline at `position` ends a record, rather than being data."""
        return block[position - 1 : position] != b"\\" or not ends_in_escape(block[:position])

    def _without_header(self, block: bytes) -> bytes:
        """Return the block without its header record, which HEADER MATCH checks against the columns."""
        self._skips_header = False
        end = self._first_record_end(block)
        record, _ = next(self.records(block[:end]), ([], 1))
        self.header = [value.decode(errors="replace") for value, _ in record]
        if self._options.header == "match" and self.header != list(self._columns):
            raise self.error(
                1,
                f"header ({', '.join(self.header)}) does not match the columns ({', '.join(self._columns)})",
            )
        self._line += max(block.count(self._newline, 0, end), 1)
        return block[end:]

    def _first_record_end(self, block: bytes) -> int:
        """Return the offset after the first record."""
        end = 0
        while (found := block.find(self._newline, end)) >= 0:
            end = found + len(self._newline)
            # The record is complete if `cut` accepts this newline as its end.
            if self.cut(block[:end]) == end:
                return end
        return len(block)

    def _parse_fast(self, block: bytes) -> pa.RecordBatch | None:
        """Parse COPY lines into a batch with Arrow's CSV reader, or return None if it might parse them wrongly."""
        import pyarrow as pa

        # Looking for one byte is many times as fast as for two.
        has_backslash = b"\\" in block
        if (
            b"\0" in block
            or block.startswith((_BOM, self._newline))
            or self._newline == b"\r"
            or (has_backslash and END in block)
            or not self._has_uniform_newlines(block)
            or not self.is_arrow_parsable(block)
        ):
            return None
        names = [column_name(index) for index in range(len(self._columns))]
        try:
            rows = self.arrow(block, names)
            arrays = [
                column.chunk(0) if column.num_chunks == 1 else column.combine_chunks()
                for column in rows.columns
            ]
            if has_backslash:
                arrays = [self.unescaped(array) for array in arrays]
        except pa.ArrowInvalid, ValueError:
            return None  # The exact path reports the error.
        if _has_blank(arrays[0]) and self._newline * 2 in block:
            return None  # An empty line is a row to Arrow, whatever columns there are.
        lines = self.lines(block, rows.num_rows)
        if lines is None:
            return None
        return _batch(names, arrays, lines)

    def arrow(self, block: bytes, names: list[str]) -> pa.Table:
        """Parse a block of COPY lines into an Arrow table of strings. Raises pyarrow.ArrowInvalid."""
        raise NotImplementedError

    def unescaped(self, values: pa.Array) -> pa.Array:
        """Return a column with its escapes resolved. This default returns it unchanged.

        An override raises ValueError if a result is not valid text.
        """
        return values

    def lines(self, block: bytes, count: int) -> pa.Array | None:
        """Advance the line counter and return each row's line number, or None unless the block has `count` rows."""
        import numpy as np

        if count != block.count(self._newline) + (not block.endswith(self._newline)):
            return None
        first = self._line + 1
        self._line += count
        return np.arange(first, first + count)

    def _has_uniform_newlines(self, block: bytes) -> bool:
        """Return whether all line breaks in the block are of the kind that the first line has, LF or CRLF."""
        if self._newline == b"\n":
            return b"\r" not in block
        pairs = block.count(b"\r\n")
        return block.count(b"\r") == pairs == block.count(b"\n")

    def _parse_exact(self, block: bytes) -> pa.RecordBatch:
        """Parse COPY lines field by field in Python, and return an Arrow batch of strings. Raises DataError."""
        import pyarrow as pa

        columns: list[list[str | None]] = [[] for _ in self._columns]
        lines: list[int] = []
        for fields, count in self.records(block):
            self._line += count
            if self.is_blank(fields):
                continue
            texts = [
                None if is_null else self._text(value, index) for index, (value, is_null) in enumerate(fields)
            ]
            self._check_count(texts)
            lines.append(self._line)
            for column, text in zip(columns, texts, strict=True):
                column.append(text)
        names = [column_name(index) for index in range(len(columns))]
        return _batch(names, [pa.array(column, pa.string()) for column in columns], lines)

    def _check_count(self, fields: Sequence[object]) -> None:
        """Raise DataError if a record has fewer or more fields than the COPY has columns."""
        if len(fields) < len(self._columns):
            missing = self._columns[len(fields)]
            raise self.error(self._line, f'missing data for column "{missing}"')
        if len(fields) > len(self._columns):
            raise self.error(self._line, "extra data after last expected column")

    def _text(self, value: bytes, index: int) -> str:
        """Decode a field as UTF-8. Raises DataError (22021) for invalid bytes or a NUL."""
        column = self._columns[index] if index < len(self._columns) else None
        try:
            text = value.decode()
        except UnicodeDecodeError as error:
            wrong = " ".join(f"0x{byte:02x}" for byte in value[error.start : max(error.end, error.start + 1)])
            raise self.error(
                self._line,
                f'invalid byte sequence for encoding "UTF8": {wrong}',
                column=column,
                sqlstate="22021",
            ) from None
        if "\0" in text:
            message = 'invalid byte sequence for encoding "UTF8": 0x00'
            raise self.error(self._line, message, column=column, sqlstate="22021")
        return text


def ends_in_escape(text: bytes) -> bool:
    """Return whether `text` ends in an unescaped backslash."""
    return (len(text) - len(text.rstrip(b"\\"))) % 2 == 1


def read_arrow(
    block: bytes, names: list[str], options: CopyOptions, newline: bytes, *, quote: bool
) -> pa.Table:
    """Parse a block of lines with Arrow's CSV reader. Raises pyarrow.ArrowInvalid."""
    import pyarrow as pa
    from pyarrow import csv

    return csv.read_csv(
        # Without a final newline, Arrow treats an empty last field as quoted.
        pa.py_buffer(block if block.endswith(newline) else block + newline),
        read_options=csv.ReadOptions(use_threads=False, column_names=names, block_size=len(block) + 2),
        parse_options=csv.ParseOptions(
            delimiter=options.delimiter,
            quote_char=options.quote if quote else False,
            double_quote=quote,
            escape_char=False,
            newlines_in_values=quote,
            ignore_empty_lines=False,
        ),
        convert_options=csv.ConvertOptions(
            column_types=dict.fromkeys(names, pa.string()),
            null_values=[options.null],
            strings_can_be_null=True,
            quoted_strings_can_be_null=False,
        ),
    )


def _has_blank(texts: pa.Array) -> bool:
    """Return whether an Arrow string array contains a NULL or an empty string."""
    import numpy as np

    ends = np.frombuffer(texts.buffers()[1], np.int32, len(texts) + 1, 4 * texts.offset)
    return texts.null_count > 0 or bool((ends[1:] == ends[:-1]).any())


def _batch(
    names: Sequence[str], arrays: Sequence[pa.Array], lines: Sequence[int] | pa.Array
) -> pa.RecordBatch:
    """Build an Arrow batch from the columns, with the rows' line numbers as its last column."""
    import numpy as np
    import pyarrow as pa

    # Avoid `pa.array`, which imports pandas.
    numbers = pa.Array.from_buffers(pa.int64(), len(lines), [None, pa.py_buffer(np.array(lines, np.int64))])
    return pa.RecordBatch.from_arrays([*arrays, numbers], names=[*names, LINE])
