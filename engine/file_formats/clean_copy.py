"""A file that DuckDB would misread gets a cleaned copy.

A copy is in UTF-8, and has no byte order mark, no trailing Ctrl-Z (from DOS) and none of the trailing NUL bytes with
which some programs pad the last block.
"""

from __future__ import annotations

import codecs
import re
from collections.abc import Iterable, Iterator
from functools import partial
from pathlib import Path

from ..errors import DataError
from .encoding import UTF_8, decoder_of, detect_encoding, display_name, not_utf8_error
from .sample import HEAD_BYTES, Sample

_PIECE_BYTES = 1 << 20
_DELIMITER_LINE = re.compile(
    rb'\A(?:\xef\xbb\xbf)?"?sep=([^\r\n])"?(?:\r\n|\n|\r)(?=[^\r\n]*\1)', re.IGNORECASE
)
"""This matches Excel's `sep=` line above the header. DuckDB does not need it, and may read it as a row."""
_PARQUET = b"PAR1"
"""A Parquet file begins and ends with these bytes."""
_BINARY_FORMATS = (
    (b"PK\x03\x04", "an Excel workbook or another ZIP archive", "Save its sheet as CSV."),
    (b"\xd0\xcf\x11\xe0", "an old Excel workbook", "Save its sheet as CSV."),
    (_PARQUET, "a Parquet file", "Read it with COPY … (FORMAT parquet) or read_parquet."),
)
"""These magic numbers identify binary formats that users mistake for text."""


def check_is_text(sample: Sample) -> None:
    """Raise DataError (22021) if the file has a known binary format, regardless of its name."""
    end = (sample.later or (sample.head,))[-1]
    for beginning, what, hint in _BINARY_FORMATS:
        # A column may be called PAR1, too.
        if sample.head.startswith(beginning) and (beginning != _PARQUET or end.endswith(_PARQUET)):
            raise DataError(f"{Path(sample.path).name} is {what}, not text", sqlstate="22021", hint=hint)


def needs_copy(sample: Sample, encoding: str | None, *, is_json: bool, skips: bool = False) -> bool:
    """Return whether DuckDB should read a cleaned copy of the file. Raises DataError (22021).

    `encoding` is the Python name of the encoding that the user specified. `skips` means that the statement skips a
    number of leading lines, so none may be removed.
    """
    found = detect_encoding(sample.head)
    if encoding is None and found.startswith(("utf-16", "utf-32")):
        name = Path(sample.path).name
        raise not_utf8_error(name, found, f"Specify encoding = '{found}', or save the file as UTF-8.")
    if encoding not in (None, UTF_8, "iso8859-1") or (is_json and encoding == "iso8859-1"):
        return True
    last = (sample.later or (sample.head,))[-1]
    return (
        strip_eof_padding(last) != last
        or (is_json and sample.head.startswith(codecs.BOM_UTF8))
        or (not is_json and not skips and _DELIMITER_LINE.match(sample.head) is not None)
    )


def mixes_line_ends(sample: Sample) -> bool:
    """Return whether a CSV file mixes CRLF and LF row endings, which DuckDB rejects."""
    texts = (sample.head, *sample.later)
    if (
        all(text.count(b"\r\n") in (0, text.count(b"\n")) for text in texts)
        and len({b"\r\n" in text for text in texts}) == 1
    ):
        return False
    ends = {
        line.endswith(b"\r\n")
        for text in texts
        for line, is_end in _lines(text.splitlines(keepends=True))
        if is_end
    }
    return len(ends) > 1


def _lines(lines: Iterable[bytes]) -> Iterator[tuple[bytes, bool]]:
    """Yield each line and whether it ends a row. A line break inside quotes does not."""
    is_quoted = False
    for line in lines:
        is_quoted ^= line.count(b'"') % 2 == 1
        yield line, not is_quoted and line.endswith(b"\n")


def strip_eof_padding(data: bytes) -> bytes:
    """Strip trailing Ctrl-Z and NUL bytes. If a line break follows them, they are part of a value and stay."""
    return data.rstrip(b"\x1a\0")


def write_copy(
    path: Path, copy: Path, encoding: str | None, *, has_one_line_end: bool = True, skips: bool = False
) -> None:
    """Copy a file as UTF-8, without a byte order mark, Excel's `sep=` line or trailing Ctrl-Z and NUL bytes.

    If `has_one_line_end` is false, row endings are normalized. `skips` keeps all leading lines. Raises DataError
    (22021) for bytes invalid in the encoding, and OSError.
    """
    with path.open("rb") as source, copy.open("wb") as target:
        decoder = None if encoding in (None, UTF_8) else decoder_of(encoding, source.read(HEAD_BYTES))
        source.seek(0)
        at_start = True
        pieces = iter(partial(source.read, _PIECE_BYTES), b"")
        if not has_one_line_end:
            pieces = (line.replace(b"\r\n", b"\n") if is_end else line for line, is_end in _lines(source))
        for piece in pieces:
            data = piece if decoder is None else _transcode(decoder, piece, path)
            if at_start and data:
                at_start = False
                data = (data if skips else _DELIMITER_LINE.sub(b"", data, count=1)).removeprefix(
                    codecs.BOM_UTF8
                )
            target.write(data)
        if decoder is not None:
            target.write(_transcode(decoder, b"", path))
        size = target.tell()
    _truncate_padding(copy, size)


def _transcode(decoder: codecs.IncrementalDecoder, piece: bytes, path: Path) -> bytes:
    """Transcode the next piece of a file to UTF-8. An empty piece marks the end of the file."""
    try:
        return decoder.decode(piece, final=not piece).encode()
    except UnicodeDecodeError as error:
        message = (
            f"{path.name} is not in the specified encoding {display_name(error.encoding)}: {error.reason}"
        )
        raise DataError(message, sqlstate="22021") from None


def _truncate_padding(path: Path, size: int) -> None:
    """Truncate the file's trailing Ctrl-Z and NUL bytes."""
    with path.open("r+b") as file:
        while size:
            start = max(size - _PIECE_BYTES, 0)
            file.seek(start)
            kept = strip_eof_padding(file.read(size - start))
            if kept or not start:
                file.truncate(start + len(kept))
                return
            size = start
