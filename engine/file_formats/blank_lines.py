"""The blank lines that editors and spreadsheets leave in CSV files are found and removed.

A line of spaces is blank wherever it is. A row of only separators is blank at the end of the file; elsewhere it is a
row of NULLs, unless the user says otherwise. A line inside a quoted value is never blank. A removed line is left empty,
so errors give the line numbers of the original.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path

from ..errors import Notice
from ..lazy import dataclass
from .sample import HEAD_BYTES, FileBytes, mapped

OPTION = "skip_blank_lines"

_PIECE_BYTES = 1 << 18
_MAX_SEARCH_BYTES = 1 << 30
"""A larger file may not fit into the page cache, so only its beginning and end are searched unless the user asks."""

_Span = tuple[int, int]


@dataclass(frozen=True, slots=True)
class BlankLines:
    """This class detects blank lines.

    With `is_everywhere`, rows of only separators count anywhere, not just at the end.
    """

    delimiter: bytes
    quote: bytes = b'"'
    is_everywhere: bool = False

    @property
    def separators(self) -> bytes:
        """Return the regular expression for a line that has no values."""
        quote = re.escape(self.quote)
        return rb"(?>[ \t]|%b|%b%b(?!%b))++" % (re.escape(self.delimiter), quote, quote, quote)

    def found_in(self, path: Path) -> bool:
        """Return whether a file has blank lines. Raises OSError."""
        with mapped(path) as data:
            return bool(self._spans(data))

    def remove(self, path: Path, name: str) -> Notice | None:
        """Empty the blank lines of a file in place, and return a notice, or None if there were none.

        `name` is the original file's name. Raises OSError.
        """
        cleaned, line, position = path.with_name(f"{path.name}.cleaned"), 1, 0
        with mapped(path) as data:
            if not (spans := self._spans(data)):
                return None
            with cleaned.open("wb") as target:
                for start, end in (*spans, (len(data), len(data))):
                    for at in range(position, start, _PIECE_BYTES):
                        piece = data[at : min(at + _PIECE_BYTES, start)]
                        line += 0 if position else piece.count(_newline(data))
                        target.write(piece)
                    position = end
        cleaned.replace(path)
        return skipped_lines_notice(name, len(spans), line)

    def _spans(self, data: FileBytes) -> list[_Span]:
        """Return the (start, end) byte offsets of the blank lines outside quoted values, in order."""
        trailing = self._trailing(data)
        end = trailing[0][0] if trailing else len(data)
        quote, bounds = re.escape(self.quote), re.escape(self.delimiter) + rb"\r\n"
        # The match ends at a quoted value that is unclosed, or not closed as the standard requires.
        outside_quotes = re.compile(
            b"(?>[^%b]++|(?<![^%b ])%b(?>[^%b]++|%b%b)*+%b(?![^%b ])|(?<=[^%b ])%b)*+"
            % (quote, bounds, quote, quote, quote, quote, quote, bounds, bounds, quote)
        )
        spans, position = [], 0
        for span in self._candidates(data, end):
            found = outside_quotes.match(data, position, span[0])
            position = position if found is None else found.end()
            spans += [span] if position == span[0] else []
        return spans + trailing

    def _candidates(self, data: FileBytes, end: int) -> Iterator[_Span]:
        """Yield the byte ranges of the blank-looking lines before `end`, which may be inside quoted values."""
        newline, spaces = _newline(data), b" \t".replace(self.delimiter, b"")
        blank = self.separators if self.is_everywhere else b"[" + spaces + b"]++"
        pattern = re.compile(newline + b"(" + blank + rb")(?=[\r\n])")
        for start in range(0, end if self.is_everywhere else min(end, _MAX_SEARCH_BYTES), _PIECE_BYTES):
            stop = min(start + _PIECE_BYTES, end)
            if self.is_everywhere or not start or _has_indented_line(data, start, stop, newline):
                found = pattern.finditer(data, start, min(stop + HEAD_BYTES, end))
                yield from (match.span(1) for match in found if match.start() < stop)

    def _trailing(self, data: FileBytes) -> list[_Span]:
        """Return the byte ranges of the lines at the file's end that have only spaces or separators."""
        newline, pattern = _newline(data), re.compile(b"(" + self.separators + rb")?\r?")
        spans, end = [], len(data)
        while (before := data.rfind(newline, 0, end)) >= 0 and (
            found := pattern.fullmatch(data, before + 1, end)
        ):
            spans += [found.span(1)] if found[1] else []
            end = before
        return spans[::-1]


def skipped_lines_notice(name: str, count: int, first_line: int) -> Notice:
    """Return the notice that blank lines of a file were skipped."""
    what = f"{count:,} blank lines were skipped, starting at" if count > 1 else "skipped blank"
    return Notice(
        f"{name}: {what} line {first_line}",
        hint=f"Specify {OPTION.upper()} false to read such lines as rows.",
    )


def _has_indented_line(data: FileBytes, start: int, stop: int, newline: bytes) -> bool:
    """Return whether a line may begin with a space or tab. This is much faster than searching for the pattern."""
    import numpy as np

    piece = np.frombuffer(data, np.uint8)[start : stop + 1]
    return bool(((piece[:-1] == newline[0]) & (piece[1:] <= ord(" "))).any())


def _newline(data: FileBytes) -> bytes:
    """Return the file's line terminator: CR if its beginning has only those, and otherwise LF."""
    return b"\r" if data.find(b"\n", 0, HEAD_BYTES) < 0 <= data.find(b"\r", 0, HEAD_BYTES) else b"\n"
