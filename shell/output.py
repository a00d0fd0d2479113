"""The shell writes rows to standard output, a file or a program, and everything else to standard error.

Rows are streamed in batches, and flushed at the end of each result. A closed pipe raises BrokenPipeError, which ends
the program quietly (`cli.py`). `formats/` renders rows, and `pager.py` pages long output.
"""

from __future__ import annotations

import os
import stat
import sys
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any, TextIO

from duckraft.engine.errors import Error, Notice, ProgrammingError

from .destination import STANDARD_OUTPUT, Destination
from .formats import BINARY_FORMATS, BY_SUFFIX, FORMATS, Screen, Style, table_name
from .formats.batch import Batch
from .formats.batch_reader import batches, wants_arrow
from .formats.theme import MONO, THEMES, Theme
from .messages import coloured, describe, describe_notice, escape_controls, wants_colour
from .settings import Settings

if TYPE_CHECKING:
    from duckraft.engine.api import Result, WantsArrow


class Output:
    """`Output` manages a shell's row and message streams. `redirect` and `redirect_next` send rows elsewhere."""

    def __init__(self, settings: Settings, interactive: bool = False) -> None:
        self.settings = settings
        self.interactive = interactive
        self._redirection: Destination | None = None
        self._one_shot: Destination | None = None
        self.before_text: Callable[[], None] = _nothing
        """This callback runs before anything is written to the terminal."""

    @property
    def _destination(self) -> Destination | None:
        """Return the file or pipe that gets the next result, or None for standard output."""
        return self._one_shot or self._redirection

    @property
    def rows_stream(self) -> TextIO:
        """Return the stream to which rows currently go."""
        destination = self._destination
        return sys.stdout if destination is None else destination.stream

    def redirect(self, target: str | None) -> None:
        """Send all further rows to a file or `|program`, or to standard output if None. Raises OSError."""
        self.close()
        if target is not None:
            self._redirection = Destination(target)

    def redirect_next(self, target: str) -> None:
        """Send only the next result to a file or `|program`. Raises OSError."""
        self.close_one_shot()
        self._one_shot = Destination(target)

    @contextmanager
    def as_one_result(self) -> Iterator[None]:
        """Keep a one-result redirection (`.once`) open for all output of the block, then close it. Raises OSError."""
        previous, following, self._one_shot = self._redirection, self._one_shot, None
        self._redirection = following or previous
        try:
            yield
        finally:
            self._redirection = previous
            if following is not None:
                following.close()

    def close_one_shot(self) -> None:
        """Close the file or pipe of a one-result redirection, if any. Raises OSError if flushing it fails."""
        destination, self._one_shot = self._one_shot, None
        if destination is not None:
            destination.close()

    def close(self) -> None:
        """Close all redirections. Raises OSError if the last rows cannot be written."""
        self.close_one_shot()
        destination, self._redirection = self._redirection, None
        if destination is not None:
            destination.close()

    def wants_arrow(self) -> WantsArrow:
        """Return the callback that decides from a query's columns whether its rows are fetched as Arrow."""
        text_format = FORMATS.get(self._format_name)
        expects_many = self._destination is not None or _is_file(sys.stdout)
        return wants_arrow(expects_many, text_format is not None and text_format.takes_json)

    def result(self, result: Result, check_cancelled: Callable[[], None]) -> None:
        """Write a result's rows to the current output in the selected format, and end any one-result redirection.

        `check_cancelled` is called before each batch, and raises to cancel.
        """
        try:
            if self._format_name in BINARY_FORMATS:
                self._write_file(self._format_name, result, check_cancelled)
            else:
                self._print(result, check_cancelled)
        finally:
            self.close_one_shot()

    def _print(self, result: Result, check_cancelled: Callable[[], None]) -> None:
        """Stream a result to the row stream in the selected text format, followed at the prompt by its row count."""
        settings, form = self.settings, FORMATS[self._format_name]
        count = 0

        def counted() -> Iterator[Batch]:
            nonlocal count
            for batch in batches(result, form.takes_json):
                check_cancelled()
                count += len(batch)
                yield batch

        destination = self._destination
        table = settings.insert_into or table_name(
            Path(destination.name).stem
            if destination is not None and destination.suffix == ".sql"
            else "results"
        )
        style = Style(
            settings.header,
            settings.null,
            settings.separator,
            self._screen(),
            self._theme(),
            table,
            settings.formulas,
            result.is_live,
        )
        pieces = form.render(result.columns, counted(), style)
        shown = pieces if style.screen is None or form.paints else map(escape_controls, pieces)
        is_whole = self._write_unbuffered(shown) if result.is_live else self._write(shown)
        if destination is not None:
            destination.has_rows = True
        if is_whole and self.interactive and form.counts_rows and not settings.quiet:
            self.notice(f"({count:,} {'row' if count == 1 else 'rows'})")

    def _write_file(self, form: str, result: Result, check_cancelled: Callable[[], None]) -> None:
        """Write a result in a binary format. Raises ProgrammingError for a terminal or a file that has a result."""
        destination = self._destination
        if destination is None and sys.stdout.isatty():
            raise ProgrammingError(
                f"cannot write {form} output to a terminal",
                sqlstate="22023",
                hint="Write it to a file: \\g FILE.",
            )
        if destination is not None and destination.has_rows:
            raise ProgrammingError(
                f"{destination.name} already contains a result",
                sqlstate="22023",
                hint=f"A file in {form} format can hold only one result.",
            )

        def wanted() -> Iterator[Any]:
            for batch in result.batches():
                check_cancelled()
                yield batch

        self.rows_stream.flush()
        used = destination or Destination(STANDARD_OUTPUT)
        try:
            BINARY_FORMATS[form](result.fetch_record_batch().schema, wanted(), used.path)
        finally:
            if destination is None:
                used.close()
        used.has_rows = True

    @property
    def _format_name(self) -> str:
        """Return the selected format. For the default `table`, the output file's extension takes precedence."""
        name, destination = self.settings.effective_format, self._destination
        return name if destination is None or name != "table" else BY_SUFFIX.get(destination.suffix, name)

    def _theme(self) -> Theme:
        """Return the color theme for rows."""
        return THEMES[self.settings.theme] if wants_colour(self.rows_stream) else MONO

    def _write(self, pieces: Iterable[str]) -> bool:
        """Write text to the row stream, through a pager if it overflows an interactive terminal.

        Return False if the user quit the pager early.
        """
        stream, size, settings = self.rows_stream, _terminal_size(self.rows_stream), self.settings
        if size is not None:
            pieces = self._hiding_progress(pieces)
        # Safe mode has no pager, because pagers can write files and run programs.
        if self.interactive and size is not None and settings.pager != "off" and not settings.safe:
            from .pager import pager_command, write_paged

            command = pager_command()
            if command:
                return write_paged(pieces, stream, size, command, always=settings.pager == "always")
        for piece in pieces:
            stream.write(piece)
        stream.flush()
        return True

    def _write_unbuffered(self, pieces: Iterable[str]) -> bool:
        """Write and flush each piece of text to the row stream immediately, without a pager, and return True."""
        for piece in self._hiding_progress(pieces):
            self.rows_stream.write(piece)
            self.rows_stream.flush()
        return True

    def _hiding_progress(self, pieces: Iterable[str]) -> Iterator[str]:
        """Yield the pieces, calling `before_text` ahead of each so that any progress view is removed."""
        for piece in pieces:
            self.before_text()
            yield piece

    def _screen(self) -> Screen | None:
        """Return the size that a table must fit, or None if rows do not go to a terminal."""
        size = _terminal_size(self.rows_stream)
        if size is None:
            return None
        rows = self.settings.max_rows
        if rows is None:
            rows = max(size.lines - _LINES_AROUND_ROWS, 4)
        return Screen(size.columns, rows, expands=self.settings.expanded is None)

    def plan(self, values: dict[str, Any]) -> bool:
        """Draw an EXPLAIN plan as a tree if rows go to a terminal as a table. Return whether it was drawn."""
        if _terminal_size(self.rows_stream) is None or self.settings.effective_format != "table":
            return False
        from .plan_tree import render

        self.drawing(lambda width, _, colour: render(values, width, colour))
        return True

    def drawing(self, draw: Callable[[int, int, bool], str]) -> None:
        """Print a drawing to the row stream. `draw` receives the width, the height and whether to use color."""
        columns, lines = _terminal_size(self.rows_stream) or _DEFAULT_SIZE
        try:
            self._write([draw(columns, max(lines - _LINES_AROUND_DRAWING, 4), self._theme() is not MONO)])
        finally:
            self.close_one_shot()

    @property
    def columns(self) -> int | None:
        """Return the width of the terminal, or None if rows do not go to one."""
        size = _terminal_size(self.rows_stream)
        return None if size is None else size.columns

    @property
    def shows_progress(self) -> bool:
        """Return whether to show the progress of long statements, which requires a terminal that no pager uses."""
        if self._destination is not None and self._destination.may_use_terminal:
            return False
        return not self.settings.quiet and sys.stderr.isatty() and os.environ.get("TERM", "dumb") != "dumb"

    def text(self, text: str) -> None:
        """Print a shell command's text where query results go: standard output, or the current redirection."""
        shown = escape_controls(text) if self.rows_stream.isatty() else text
        self._write([shown + "\n"])

    def notice(self, text: str) -> None:
        """Print an informational message to standard error."""
        self._print_to_stderr(escape_controls(text))

    def _print_to_stderr(self, text: str) -> None:
        """Remove any progress view, and write and flush a line to standard error."""
        self.before_text()
        sys.stderr.write(text + "\n")
        sys.stderr.flush()

    def error(self, error: Error, statement: str = "", place: str = "") -> None:
        """Print a database error to standard error, with its location and its position in `statement`."""
        self._print_diagnostic(describe(error, statement, place))

    def warn(self, notice: Notice) -> None:
        """Print a notice or warning from the database."""
        self._print_diagnostic(describe_notice(notice))

    def problem(self, message: str, location: str = "") -> None:
        """Print an error from outside the database, such as a file or command error."""
        message = escape_controls(message)
        self._print_diagnostic(f"{location}: ERROR: {message}" if location else f"ERROR: {message}")

    def _print_diagnostic(self, error_text: str) -> None:
        """Print an error or warning to standard error, with its severity highlighted if color is on."""
        self._print_to_stderr(coloured(error_text, sys.stderr, THEMES[self.settings.theme]))


def _nothing() -> None:
    """Do nothing. This is the default `before_text` callback."""


_LINES_AROUND_ROWS = 9
"""These lines are reserved for a table's frame, header, omission marker and row count, and for two prompts."""

_LINES_AROUND_DRAWING = 4
"""These lines are reserved for the statement and the prompt."""
_DEFAULT_SIZE = (80, 24)


def _is_file(stream: TextIO) -> bool:
    """Return whether a stream is redirected to a regular file, as by `> rows.csv`."""
    try:
        return stat.S_ISREG(os.fstat(stream.fileno()).st_mode)
    except OSError:
        return False


def _terminal_size(stream: TextIO) -> os.terminal_size | None:
    """Return the size of the stream's terminal, or None if it is not a terminal."""
    if not stream.isatty():
        return None
    try:
        size = os.get_terminal_size(stream.fileno())
    except OSError:
        return None
    return size if size.columns and size.lines else None
