"""CSV data is parsed into rows by PostgreSQL's rules."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from duckraft.engine.types import fold

from .copy_lines import END, Field, LineReader, read_arrow
from .copy_rows import LINE
from .copy_syntax import ALL_COLUMNS, CopyOptions

if TYPE_CHECKING:
    import pyarrow as pa


class CsvReader(LineReader):
    """A `CsvReader` parses COPY's CSV format, in which an unquoted empty field is NULL by default."""

    def __init__(self, table: str, columns: Sequence[str], options: CopyOptions) -> None:
        super().__init__(table, columns, options)
        self._quote = options.quote.encode()
        self._escape = options.escape.encode()
        folded = [fold(name) for name in columns]
        self._never_null = _flags(options.force_not_null, folded)
        self._null_in_quotes = _flags(options.force_null, folded)
        # With one column, a blank line is a value.
        self._skips_blank_lines = options.skip_blank_lines != "off" and len(columns) > 1
        self._held: list[pa.RecordBatch] = []
        self.blank_lines: list[int] = []
        """These are the numbers of the skipped lines."""
        self.first_row_of_nulls = 0
        """This is the line of the first row of only separators, or 0. That row may have been skipped."""
        quote, escape, delimiter = (
            re.escape(character) for character in (self._quote, self._escape, self._delimiter)
        )
        doubled = escape + b"[" + quote + escape + b"]"
        lone = b"" if escape == quote else b"|" + escape + b"(?!" + quote + b")"
        inside = b"(?>" + doubled + b"|[^" + quote + escape + b"]++" + lone + b")*+"
        self._doubled = re.compile(escape + b"([" + quote + escape + b"])")
        self._quoted = re.compile(quote + b"(" + inside + b")" + quote, re.DOTALL)
        self._piece = re.compile(
            b"([^" + quote + delimiter + rb"\r\n]+)|" + quote + b"(" + inside + b")" + quote, re.DOTALL
        )

    def read(self, data: bytes, *, last: bool) -> Iterator[pa.RecordBatch]:
        """Parse a chunk of CSV data, and yield the complete rows as Arrow batches.

        By default, rows of only separators are withheld until a later row has a value, so trailing ones are skipped.
        """
        for batch in super().read(data, last=last):
            # With an explicit NULL marker, such a row is intentional.
            if not self._skips_blank_lines or self._null:
                yield batch
                continue
            kept, held = _split_null_rows(batch, is_everywhere=True)
            lines = held.column(LINE).to_pylist()
            if self._options.skip_blank_lines == "on":
                self.blank_lines += lines
                yield kept
                continue
            if lines:
                self.first_row_of_nulls = self.first_row_of_nulls or lines[0]
                kept, held = _split_null_rows(batch, is_everywhere=False)
            if kept.num_rows:
                yield from (*self._held, kept)
                self._held.clear()
            self._held += [held] if held.num_rows else []
        if last:
            self.blank_lines += [line for held in self._held for line in held.column(LINE).to_pylist()]

    def is_blank(self, fields: Sequence[Field]) -> bool:
        """Return whether to skip a record because its fields are blank and do not match the columns in number."""
        is_blank = (
            self._skips_blank_lines
            and len(fields) != len(self._columns)
            and not any(value.strip(b" \t") for value, _ in fields)
        )
        self.blank_lines += [self._line] if is_blank else []
        return is_blank

    def cut(self, block: bytes) -> int:
        """Return the offset after the last newline outside quotes, or 0."""
        if self._quote not in block:
            end = block.rfind(self._newline)
            return 0 if end < 0 else end + len(self._newline)
        if self._escape == self._quote:
            even = self._record_ends(block)
            return int(even[-1]) + 1 if len(even) else 0
        end = 0
        position = 0
        while (quoted := self._next_quoted(block, position)) is not None:
            found = block.rfind(self._newline, position, quoted[0])
            end = found + len(self._newline) if found >= 0 else end
            position = quoted[1]
            if position == len(block):
                return end
        found = block.rfind(self._newline, position)
        return found + len(self._newline) if found >= 0 else end

    def is_unquoted(self, block: bytes, position: int) -> bool:
        """Return whether the newline at `position` is outside quotes."""
        if self._escape == self._quote:
            return block.count(self._quote, 0, position) % 2 == 0
        end = 0
        while (quoted := self._next_quoted(block, end)) is not None and quoted[0] < position:
            end = quoted[1]
        return end <= position

    def _next_quoted(self, block: bytes, position: int) -> tuple[int, int] | None:
        """Return the span of the next quoted section, or None. An unterminated one extends to the block's end."""
        start = block.find(self._quote, position)
        if start < 0:
            return None
        found = self._quoted.match(block, start)
        return start, len(block) if found is None else found.end()

    def _record_ends(self, block: bytes) -> pa.Array:
        """Return the offset of the last byte of each unquoted newline, assuming quotes are escaped by doubling."""
        import numpy as np

        data = np.frombuffer(block, np.uint8)
        newlines = np.flatnonzero(data == self._newline[-1])
        quotes = np.flatnonzero(data == self._quote[0])
        return newlines[np.searchsorted(quotes, newlines) % 2 == 0]

    def records(self, block: bytes) -> Iterator[tuple[list[Field], int]]:
        """Yield the fields of each record and the number of lines that it spans."""
        position = 0
        while position < len(block) and not self._ended:
            fields: list[Field] = []
            lines = 1
            start = position
            while True:
                field, position, newlines = self._field(block, position, len(fields), lines)
                fields.append(field)
                lines += newlines
                if block.startswith(self._delimiter, position):
                    position += 1
                    continue
                break
            if block[start:position] == END and position < len(block):
                self._ended = True
                return
            if position < len(block):
                if not block.startswith(self._newline, position):
                    what = "carriage return" if block.startswith(b"\r", position) else "newline"
                    raise self.error(self._line + lines, f"unquoted {what} found in data: quote the field")
                position += len(self._newline)
            yield fields, lines

    def _field(self, block: bytes, position: int, index: int, lines: int) -> tuple[Field, int, int]:
        """Parse a field, and return it with the offset after it and the number of newlines in it."""
        pieces: list[bytes] = []
        has_quotes = False
        newlines = 0
        while (found := self._piece.match(block, position)) is not None:
            plain, quoted = found.groups()
            position = found.end()
            if plain is not None:
                pieces.append(plain)
                continue
            has_quotes = True
            newlines += quoted.count(b"\n") or quoted.count(b"\r")
            pieces.append(self._doubled.sub(rb"\1", quoted))
        if block.startswith(self._quote, position):
            lines += newlines + block.count(b"\n", position)
            raise self.error(self._line + lines, "unterminated CSV quoted field")
        value = b"".join(pieces)
        may_be_null = index >= len(self._columns) or (
            not self._never_null[index] if not has_quotes else self._null_in_quotes[index]
        )
        return (value, may_be_null and value == self._null), position, newlines

    def is_arrow_parsable(self, block: bytes) -> bool:
        """Return whether Arrow's fast CSV reader may parse a block.

        Quotes must be where that reader expects them, and no column may have FORCE_NULL or FORCE_NOT_NULL.
        """
        if any(self._never_null) or any(self._null_in_quotes):
            return False
        if self._quote not in block:
            return True
        return self._escape == self._quote and self._has_regular_quoting(block)

    def _has_regular_quoting(self, block: bytes) -> bool:
        """Return whether quotes appear only at the ends of fields, or doubled within them."""
        import numpy as np

        data = np.frombuffer(block, np.uint8)
        quotes = np.flatnonzero(data == self._quote[0])
        if len(quotes) % 2:
            return False
        before = np.concatenate(([self._newline[-1]], data[:-1]))
        after = np.concatenate((data[1:], [self._newline[0]]))
        ends = (self._delimiter[0], *self._newline, self._quote[0])
        opening = before[quotes[::2]]
        closing = after[quotes[1::2]]
        return bool(np.isin(opening, ends).all() and np.isin(closing, ends).all())

    def arrow(self, block: bytes, names: list[str]) -> pa.Table:
        """Parse a block of CSV lines into an Arrow table of unquoted strings."""
        return read_arrow(block, names, self._options, self._newline, quote=True)

    def lines(self, block: bytes, count: int) -> pa.Array | None:
        """Return the input line number on which each CSV row of a block ends, and advance the line counter.

        Return None if the block does not have `count` rows.
        """
        import numpy as np

        if self._quote not in block:
            return super().lines(block, count)
        ends = self._record_ends(block)
        if not block.endswith(self._newline):
            ends = np.append(ends, len(block))
        if len(ends) != count:
            return None
        every = np.flatnonzero(np.frombuffer(block, np.uint8) == self._newline[-1])
        lines = self._line + 1 + np.searchsorted(every, ends)
        self._line = int(lines[-1]) if count else self._line
        return lines


def _split_null_rows(batch: pa.RecordBatch, *, is_everywhere: bool) -> tuple[pa.RecordBatch, pa.RecordBatch]:
    """Split a batch into the rows to keep and the all-NULL rows: trailing ones, or with `is_everywhere` all."""
    import numpy as np

    *values, _ = batch.columns
    if not all(column.null_count for column in values):
        return batch, batch.slice(0, 0)
    has_value = np.logical_or.reduce([column.is_valid().to_numpy(zero_copy_only=False) for column in values])
    kept = has_value if is_everywhere else np.logical_or.accumulate(has_value[::-1])[::-1].copy()
    return batch.filter(kept), batch.filter(~kept)


def _flags(names: Sequence[str], columns: Sequence[str]) -> list[bool]:
    """Return, for each column, whether a FORCE option's list names it or is `*`."""
    folded = {fold(name) for name in names}
    return [ALL_COLUMNS in folded or column in folded for column in columns]
