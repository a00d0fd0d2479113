"""Statements can read the irregular CSV and JSON files that people save.

A file with a byte order mark, a trailing Ctrl-Z or another declared encoding is replaced by a clean copy, which lasts
at most until the next copy is made or the session ends. An undeclared encoding other than UTF-8 is refused. Guesses are
reported as notices. COPY … FROM skips blank lines, honours AM and PM, and matches columns by header name on
request.

`file_formats` detects the irregularities, and `parser/files.py` finds the files in a statement.
"""

from __future__ import annotations

import os
import re
import shutil
import tempfile
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import replace
from functools import partial
from pathlib import Path

from ...adapter import duck
from ...disk.directory import file_error
from ...dml.copy_from import filled_columns, format_of, names_in_file
from ...dml.rejected_lines import is_on
from ...errors import DataError, Error, OperationalError, ProgrammingError
from ...executor.context import Context
from ...file_formats import blank_lines, load_errors, meridiems
from ...file_formats.clean_copy import check_is_text, mixes_line_ends, needs_copy, write_copy
from ...file_formats.encoding import FALLBACK_ENCODING, UTF_8, codec_of, detect_encoding, not_utf8_error
from ...file_formats.grid import parse_csv_grid
from ...file_formats.sample import Sample, local_name, matching_files, take_sample
from ...parser.classify import StatementKind
from ...parser.files import FileSource, file_sources
from ...parser.fingerprint import number_parameters
from ...parser.insert import CopyParts, parse_copy
from ...parser.parameters import parameters_in
from ...parser.statement import Statement
from ...types import Column, Parameters, fold, quote_identifier, quote_string
from .file_notices import add_notices, delimiter_of, file_name_of

_WRONG_ENCODING = re.compile(r"not utf-8|invalid unicode|invalid utf-8", re.IGNORECASE)
_FORMAT_OPTIONS = {
    **dict.fromkeys(("delim", "delimiter", "sep", "separator"), "delim"),
    **{name: name for name in ("quote", "escape", "skip", "compression", "encoding", "null_padding")},
}


@contextmanager
def reading_files(
    context: Context, statement: Statement, parameters: Parameters
) -> Iterator[tuple[Statement, Parameters]]:
    """Yield a statement and parameters that read cleaned UTF-8 copies of CSV or JSON files DuckDB would misread.

    The client gets notices about guesses, and errors in the block name the original files. Raises errors.Error.
    """
    is_copy = statement.kind is StatementKind.COPY_FROM
    files = _Files(context)
    text, parameters = (files.copy if is_copy else files.query)(statement.text, parameters)
    readable = statement.with_text(text)
    add_notices(context, readable, parameters)
    try:
        yield readable, parameters
    except Error as error:
        raise files.explained(error, is_copy=is_copy) from None
    finally:
        if statement.kind is not StatementKind.QUERY:
            drop_copies(context)


def with_readable_files(context: Context, query: str) -> str:
    """Rewrite a query, for describing it, to use copies of files that DuckDB would misread. Raises errors.Error."""
    return _Files(context).query(query, None)[0]


def drop_copies(context: Context) -> None:
    """Delete the session's temporary cleaned copies of CSV and JSON input files. Reads in progress can continue."""
    while context.session.file_copies:
        shutil.rmtree(context.session.file_copies.pop(), ignore_errors=True)


class _Files:
    """This class prepares the input files of one statement."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._read: list[str] = []
        self._files: list[Path] = []
        self._renamed: list[tuple[str, str]] = []
        """This pairs each path prefix of the copies with that of the original files."""
        self._paths: dict[str, str] = {}
        """This maps the paths that DuckDB reads to the original file names."""
        self._load: load_errors.Load | None = None
        drop_copies(context)

    def query(self, sql: str, parameters: Parameters) -> tuple[str, Parameters]:
        """Return a statement's SQL and parameters, with clean copies in place of irregular CSV or JSON files."""
        text = number_parameters(sql)
        edits: list[tuple[int, int, str]] = []
        for source in file_sources(text):
            option = source.options.get("encoding")
            options = {name: given.value for name, given in source.options.items()}
            names = [file_name_of(file.text, parameters) for file in source.files]
            copies = self._write_clean_copies(
                names, {blank_lines.OPTION: "false", **options}, is_json=source.kind == "json"
            )
            if blank_lines.OPTION in options and source.kind == "csv":
                edits.append(
                    (source.options[blank_lines.OPTION].start, source.options[blank_lines.OPTION].end, "")
                )
            if copies is not None:
                edits += [
                    (file.start, file.end, quote_string(copy))
                    for file, copy in zip(source.files, copies, strict=True)
                ]
                edits += self._with_names(source)
                if option is not None:
                    edits.append((option.start, option.end, ""))
            elif option is not None and source.kind == "csv":
                edits.append((option.start, option.end, f", encoding = {_duckdb_encoding(option.value)}"))
        if not edits:
            return sql, parameters
        for start, end, written in sorted(edits, reverse=True):
            text = text[:start] + written + text[end:]
        return text, parameters_in(text, parameters) or None

    def copy(self, sql: str, parameters: Parameters) -> tuple[str, Parameters]:
        """Return a COPY … FROM and its parameters as DuckDB can run it, with a clean copy of an irregular file.

        BY NAME and HEADER MATCH are resolved from the file's header.
        """
        text = number_parameters(sql)
        parts = parse_copy(text)
        if parts is None:
            return sql, parameters
        options = dict(parts.options)
        by_name = options.get("by", "").upper() == "NAME"
        if by_name:
            del options["by"]
        matches = fold(options.get("header", "").strip("'")) == "match"
        if matches:
            options["header"] = "true"
        file = quote_string(file_name_of(parts.file, parameters))
        kind = format_of(file, options)
        copy = None
        if kind != "parquet":
            copy = self._write_clean_copies([file_name_of(file, None)], options, is_json=kind == "json")
        options.pop(blank_lines.OPTION, None)
        if copy is not None:
            file = quote_string(copy[0])
            options.pop("encoding", None)
        elif "encoding" in options and kind == "csv":
            options["encoding"] = _duckdb_encoding(options["encoding"])
        columns = parts.columns
        if (by_name or matches) and kind != "json":
            columns = self._columns(parts, file, options, by_name=by_name)
        filled: Sequence[Column] = ()
        if kind != "parquet":
            with suppress(Error):  # The statement reports it.
                filled = filled_columns(
                    self._context.gateway, self._context.connections.gateway, replace(parts, columns=columns)
                )
        if filled and kind == "csv":
            self._load = load_errors.Load(filled, delimiter_of(options), options)
        file = self._with_24_hour_times(file, filled, options, is_json=kind == "json")
        if options == dict(parts.options) and not self._renamed:
            return sql, parameters
        listed = "" if columns is None else f" ({', '.join(map(quote_identifier, columns))})"
        given = ", ".join(f"{name} {value}" for name, value in options.items())
        text = f"{text[: parts.name_end]}{listed} FROM {file}{f' ({given})' if given else ''}"
        return text, parameters_in(text, parameters) or None

    def _with_24_hour_times(
        self, file: str, columns: Sequence[Column], options: Mapping[str, str], *, is_json: bool
    ) -> str:
        """Convert the times with AM or PM in copies of a COPY's files, and return the SQL for the name to read."""
        has_format = not options.keys().isdisjoint({"timestampformat", "timestamp_format"})
        fields = meridiems.TimeFields.of(columns, has_format=has_format)
        found = {name for path, name in self._paths.items() if fields.names and _has_meridiem(Path(path))}
        try:
            if found and not self._renamed:
                root = self._create_root(self._files)
                file = quote_string(_copy_path(root, local_name(file_name_of(file, None))))
                for path, name in self._paths.items():
                    Path(path).parent.mkdir(parents=True, exist_ok=True)
                    Path(path).symlink_to(Path(name).absolute())
            for path in (path for path, name in self._paths.items() if name in found):
                find = fields.in_json if is_json else partial(fields.in_csv, *self._csv_format(path, options))
                meridiems.convert(Path(path), find)
        except OSError as error:
            raise file_error(error, f"could not create a copy of {min(found)} with 24-hour times") from None
        return file

    def _csv_format(self, path: str, options: Mapping[str, str]) -> tuple[str, str, str]:
        """Return the delimiter, quote and escape with which DuckDB reads a CSV file. Raises errors.Error."""
        given = "".join(
            f", {known} = {options[name]}" for name, known in _FORMAT_OPTIONS.items() if name in options
        )
        query = f"SELECT delimiter, quote, escape FROM system.main.sniff_csv(?, ignore_errors = true{given})"
        with self._context.gateway.internal_connection() as connection:
            delimiter, quote, escape = (
                mark.replace("(empty)", "") for mark in duck.rows(connection, query, [path])[0]
            )
        return delimiter, quote or '"', escape or quote or '"'

    def _create_root(self, files: Iterable[Path]) -> Path:
        """Create the directory for the copies of these files, and record the paths that they will have."""
        root = Path(tempfile.mkdtemp(dir=self._context.gateway.scratch.path))
        self._context.session.file_copies.append(root)
        # Mirror the directory structure, since paths may encode partitions and patterns must match the same files.
        self._renamed += [(f"{root}/here/", ""), (f"{root}/top/", "/")]
        self._paths = {_copy_path(root, str(file)): str(file) for file in files}
        return root

    def _with_names(self, source: FileSource) -> list[tuple[int, int, str]]:
        """Return the edits that make a source's `filename` column show the original names instead of the copies'."""
        option = source.options.get("filename")
        if option is None or fold(option.value) == "false":
            return []
        is_name = option.value.startswith("'") and fold(option.value) != "'true'"
        column = quote_identifier(file_name_of(option.value, None) if is_name else "filename")
        known = column
        for copy, name in self._renamed:
            known = f"replace({known}, {quote_string(copy)}, {quote_string(name)})"
        end = source.start + len(source.sql)
        return [
            (source.start, source.start, f"(SELECT * REPLACE ({known} AS {column}) FROM "),
            (end, end, ")"),
        ]

    def explained(self, error: Error, *, is_copy: bool) -> Error:
        """Rewrite an error so that it explains the problem in terms of the user's original file."""
        if self._load is not None and not _WRONG_ENCODING.search(error.message):
            error = load_errors.explain_load_error(error, self._paths, self._load)
        for copy, name in self._renamed:
            error.message = error.message.replace(copy, name)
        if _WRONG_ENCODING.search(error.message):
            for path in self._files:
                sample = take_sample(path)
                found = UTF_8 if sample is None else detect_encoding(sample.head)
                if found == UTF_8 and len(self._files) == 1:
                    found = FALLBACK_ENCODING  # The invalid bytes must be in later lines.
                if found != UTF_8:
                    hint = "Specify the encoding, for example encoding = 'windows-1252', or save the file as UTF-8."
                    return not_utf8_error(path.name, found, hint)
        is_about_file = error.sqlstate == "58030" or (is_copy and error.sqlstate == "22023")
        if len(self._read) == 1 and is_about_file and self._read[0] not in error.message:
            error.message = f"{self._read[0]}: {error.message}"
        return error

    def _columns(
        self, parts: CopyParts, file: str, options: Mapping[str, str], *, by_name: bool
    ) -> tuple[str, ...] | None:
        """Return the columns to load for BY NAME or HEADER MATCH, using the file's header. Raises errors.Error."""
        connection = self._context.connections.gateway
        names = names_in_file(connection, file, options)
        if by_name:
            if parts.columns is not None:
                raise ProgrammingError(
                    "cannot specify both a column list and BY NAME in COPY",
                    sqlstate="42601",
                )
            return tuple(names)
        expected = [column.name for column in filled_columns(self._context.gateway, connection, parts)]
        for at, (found, name) in enumerate(zip(names, expected, strict=False), start=1):
            if found != name:
                raise DataError(
                    f'column name mismatch in header line field {at}: got "{found}", expected "{name}"',
                    sqlstate="22P04",
                    hint="Use BY NAME instead of HEADER MATCH to load the columns named in the header.",
                )
        if len(names) != len(expected):
            raise DataError(
                f"wrong number of fields in header line: got {len(names)}, expected {len(expected)}",
                sqlstate="22P04",
            )
        return parts.columns

    def _write_clean_copies(
        self, names: Sequence[str], options: Mapping[str, str], *, is_json: bool
    ) -> list[str] | None:
        """Write cleaned UTF-8 copies of input files that DuckDB would misread, and return the paths to read instead.

        Return None to use the originals. Raises errors.Error.
        """
        codec = codec_of(options["encoding"].strip("'")) if "encoding" in options else None
        skips = "skip" in options
        flawed: dict[Path, bool | None] = {}
        for name in names:
            files = matching_files(name, "json" if is_json else "csv")
            if not files and Path(local_name(name)).is_dir():
                raise OperationalError(
                    f"{name} is a directory",
                    sqlstate="58030",
                    hint=f"Specify the files in it, for example '{name.rstrip('/')}/*.csv'.",
                )
            flawed.update((file, _needs_cleaning(file, codec, options, is_json=is_json)) for file in files)
        self._read += names
        self._files += flawed
        self._paths = {str(file): str(file) for file in flawed}
        if None in flawed.values() or not any(flawed.values()):
            return None
        root = self._create_root(flawed)
        for file, is_flawed in flawed.items():
            copy = Path(_copy_path(root, str(file)))
            try:
                copy.parent.mkdir(parents=True, exist_ok=True)
                if is_flawed or codec not in (None, UTF_8):
                    sample = take_sample(file)
                    has_one_line_end = sample is None or not _mixes_line_ends(sample, codec, is_json=is_json)
                    write_copy(file, copy, codec, has_one_line_end=has_one_line_end, skips=skips)
                    blanks = None if is_json else _blank_lines(take_sample(copy), options)
                    if blanks is not None and (notice := blanks.remove(copy, file.name)) is not None:
                        self._context.notices.append(notice)
                else:
                    copy.symlink_to(file.absolute())
            except OSError as error:
                raise file_error(error, f"could not create a UTF-8 copy of {file.name}") from None
        return [_copy_path(root, local_name(name)) for name in names]


def _has_meridiem(path: Path) -> bool:
    """Return whether a regular local file has a time with AM or PM."""
    with suppress(OSError):  # The load reports it.
        return path.is_file() and meridiems.has_meridiem(path)
    return False


def _needs_cleaning(
    path: Path, codec: str | None, options: Mapping[str, str], *, is_json: bool
) -> bool | None:
    """Return whether DuckDB would misread a file, or None if it cannot be copied. Raises DataError."""
    sample = take_sample(path)
    if sample is None:
        return None
    check_is_text(sample)
    if sample.is_compressed:
        return False if codec in (None, UTF_8) else None
    if needs_copy(sample, codec, is_json=is_json, skips="skip" in options):
        return True
    if _mixes_line_ends(sample, codec, is_json=is_json):
        return True
    blanks = None if is_json else _blank_lines(sample, options)
    try:
        return blanks is not None and blanks.found_in(path)
    except OSError as error:
        raise file_error(error, f"could not read {path.name}") from None


def _blank_lines(sample: Sample | None, options: Mapping[str, str]) -> blank_lines.BlankLines | None:
    """Return how to recognize the blank lines of a CSV file; None if all its lines are rows. Raises errors.Error."""
    given = options.get(blank_lines.OPTION)
    is_everywhere = given is not None and is_on(blank_lines.OPTION, given)
    if sample is None or (given is not None and not is_everywhere):
        return None
    grid = parse_csv_grid(sample, delimiter_of(options))
    if grid is None or grid.width == 1:  # With one column, a blank line is a value.
        return None
    quote = options.get("quote", "")[1:2] or '"'
    return blank_lines.BlankLines(grid.delimiter.encode(), quote.encode(), is_everywhere)


def _mixes_line_ends(sample: Sample, codec: str | None, *, is_json: bool) -> bool:
    """Return whether the sample of a UTF-8 CSV file has mixed line endings. Other files give False."""
    return not is_json and codec in (None, UTF_8) and mixes_line_ends(sample)


def _copy_path(root: Path, name: str) -> str:
    """Return the path under `root` for the copy of a file or a pattern."""
    if ".." in Path(name).parts:
        name = os.path.abspath(name)  # noqa: PTH100  (it keeps symbolic links, as a pattern does)
    return f"{root}/top{name}" if name.startswith("/") else f"{root}/here/{name}"


def _duckdb_encoding(encoding: str) -> str:
    """Return DuckDB's own name for a quoted encoding, if it supports that encoding natively."""
    names = {UTF_8: "'utf-8'", "iso8859-1": "'latin-1'", "utf-16": "'utf-16'"}
    return names.get(codec_of(encoding.strip("'")), encoding)
