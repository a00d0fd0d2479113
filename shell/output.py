"""Where the shell writes: rows to standard output, a file or a program; everything else to standard error.

Promises: rows are written as they come, batch by batch, and flushed at the end of each result. A reader that went away
shows as BrokenPipeError, which ends the program quietly (`cli.py`).
Leaves to others: how rows look (`formats/`), what is longer than the terminal (`pager.py`).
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
from .formats.reading import batches, wants_arrow
from .formats.theme import MONO, THEMES, Theme
from .messages import coloured, describe, describe_notice, visible, wants_colour
from .settings import Settings

if TYPE_CHECKING:
    from duckraft.engine.gateway.results.query_start import WantsArrow
    from duckraft.engine.gateway.results.result import Result


class Output:
    """The two streams of one shell. `redirect` and `redirect_next` send rows elsewhere."""

    def __init__(self, settings: Settings, interactive: bool = False) -> None:
        self.settings = settings
        self.interactive = interactive
        self._kept: Destination | None = None
        self._next: Destination | None = None
        self.before_text: Callable[[], None] = _nothing
        """Called before anything is written to the terminal."""

    @property
    def _destination(self) -> Destination | None:
        return self._next or self._kept

    @property
    def rows_stream(self) -> TextIO:
        """Where rows go now."""
        destination = self._destination
        return sys.stdout if destination is None else destination.stream

    def redirect(self, target: str | None) -> None:
        """Send rows elsewhere, see Destination; None: to standard output again. Raises OSError."""
        self.close()
        if target is not None:
            self._kept = Destination(target)

    def redirect_next(self, target: str) -> None:
        """Send the rows of the next result elsewhere, see Destination. Raises OSError."""
        self.end_next()
        self._next = Destination(target)

    @contextmanager
    def as_one_result(self) -> Iterator[None]:
        """All that is printed inside counts as one result: it goes where the next one was sent. Raises OSError."""
        kept, following, self._next = self._kept, self._next, None
        self._kept = following or kept
        try:
            yield
        finally:
            self._kept = kept
            if following is not None:
                following.close()

    def end_next(self) -> None:
        """The next result goes where all go. Raises OSError if the last rows cannot be written."""
        destination, self._next = self._next, None
        if destination is not None:
            destination.close()

    def close(self) -> None:
        """Finish what rows went to. Raises OSError if the last rows cannot be written."""
        self.end_next()
        destination, self._kept = self._kept, None
        if destination is not None:
            destination.close()

    def wants_arrow(self) -> WantsArrow:
        """Whether the rows of the next query shall come as Arrow, for its session."""
        text_format = FORMATS.get(self._format_name)
        expects_many = self._destination is not None or _is_file(sys.stdout)
        return wants_arrow(expects_many, text_format is not None and text_format.takes_json)

    def result(self, result: Result, go_on: Callable[[], None]) -> None:
        """Print the rows of a result. go_on: called before each batch; it raises if no more are wanted."""
        try:
            if self._format_name in BINARY_FORMATS:
                self._write_file(self._format_name, result, go_on)
            else:
                self._print(result, go_on)
        finally:
            self.end_next()

    def _print(self, result: Result, go_on: Callable[[], None]) -> None:
        settings, form = self.settings, FORMATS[self._format_name]
        count = 0

        def counted() -> Iterator[Batch]:
            nonlocal count
            for batch in batches(result, form.takes_json):
                go_on()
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
        shown = pieces if style.screen is None or form.paints else map(visible, pieces)
        is_whole = self._write_at_once(shown) if result.is_live else self._write(shown)
        if destination is not None:
            destination.has_rows = True
        if is_whole and self.interactive and form.counts_rows and not settings.quiet:
            self.notice(f"({count:,} {'row' if count == 1 else 'rows'})")

    def _write_file(self, form: str, result: Result, go_on: Callable[[], None]) -> None:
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
                go_on()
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
        """The format that was chosen; else the one that the file's name means."""
        name, destination = self.settings.effective_format, self._destination
        return name if destination is None or name != "table" else BY_SUFFIX.get(destination.suffix, name)

    def _theme(self) -> Theme:
        """The colours for rows."""
        return THEMES[self.settings.theme] if wants_colour(self.rows_stream) else MONO

    def _write(self, pieces: Iterable[str]) -> bool:
        """Write text where rows go, through a pager if it is longer than the terminal and somebody is there.

        Returns whether all of it was wanted.
        """
        stream, size, settings = self.rows_stream, _terminal_size(self.rows_stream), self.settings
        if size is not None:
            pieces = self._announced(pieces)
        # Pagers write files and run programs, if they are told to.
        if self.interactive and size is not None and settings.pager != "off" and not settings.safe:
            from .pager import pager_command, write_paged

            command = pager_command()
            if command:
                return write_paged(pieces, stream, size, command, always=settings.pager == "always")
        for piece in pieces:
            stream.write(piece)
        stream.flush()
        return True

    def _write_at_once(self, pieces: Iterable[str]) -> bool:
        """As `_write`, but no piece waits for the next: neither in a buffer nor for a pager."""
        for piece in self._announced(pieces):
            self.rows_stream.write(piece)
            self.rows_stream.flush()
        return True

    def _announced(self, pieces: Iterable[str]) -> Iterator[str]:
        for piece in pieces:
            self.before_text()
            yield piece

    def _screen(self) -> Screen | None:
        """What a table has to fit into, if rows go to a terminal."""
        size = _terminal_size(self.rows_stream)
        if size is None:
            return None
        rows = self.settings.max_rows
        if rows is None:
            rows = max(size.lines - _LINES_AROUND_ROWS, 4)
        return Screen(size.columns, rows, expands=self.settings.expanded is None)

    def plan(self, values: dict[str, Any]) -> bool:
        """Draw the plan of an EXPLAIN as a tree. False, and nothing, where rows do not go to a terminal as a table."""
        if _terminal_size(self.rows_stream) is None or self.settings.effective_format != "table":
            return False
        from .plan_tree import render

        self.drawing(lambda width, _, colour: render(values, width, colour))
        return True

    def drawing(self, draw: Callable[[int, int, bool], str]) -> None:
        """Print a drawing where rows go. draw: is given how many columns and lines fit, and whether it has colours."""
        columns, lines = _terminal_size(self.rows_stream) or _USUAL_SIZE
        try:
            self._write([draw(columns, max(lines - _LINES_AROUND_DRAWING, 4), self._theme() is not MONO)])
        finally:
            self.end_next()

    @property
    def columns(self) -> int | None:
        """How wide the terminal is that rows go to, if they go to one."""
        size = _terminal_size(self.rows_stream)
        return None if size is None else size.columns

    @property
    def shows_progress(self) -> bool:
        """Whether somebody looks who may like to see what a long statement does."""
        return not self.settings.quiet and sys.stderr.isatty() and os.environ.get("TERM", "dumb") != "dumb"

    def text(self, text: str) -> None:
        """Print text that a command was asked for, where rows go."""
        shown = visible(text) if self.rows_stream.isatty() else text
        self._write([shown + "\n"])

    def notice(self, text: str) -> None:
        """Tell something that is not data."""
        self._say(visible(text))

    def _say(self, text: str) -> None:
        self.before_text()
        sys.stderr.write(text + "\n")
        sys.stderr.flush()

    def error(self, error: Error, statement: str = "", place: str = "") -> None:
        """Tell an error about `statement`."""
        self._tell(describe(error, statement, place))

    def warn(self, notice: Notice) -> None:
        """Tell what a statement that has succeeded has to say."""
        self._tell(describe_notice(notice))

    def problem(self, message: str, place: str = "") -> None:
        """Tell something that went wrong outside the database: a file, a command."""
        message = visible(message)
        self._tell(f"{place}: ERROR: {message}" if place else f"ERROR: {message}")

    def _tell(self, error_text: str) -> None:
        self._say(coloured(error_text, sys.stderr, THEMES[self.settings.theme]))


def _nothing() -> None:
    """Nobody wants to know."""


_LINES_AROUND_ROWS = 9
"""Of a table that fits: its frame and header, the mark of rows left out, the count, and the prompt before and after."""

_LINES_AROUND_DRAWING = 4
"""The statement and the prompt."""
_USUAL_SIZE = (80, 24)


def _is_file(stream: TextIO) -> bool:
    """Whether a stream was sent into a file, as by `> rows.csv`."""
    try:
        return stat.S_ISREG(os.fstat(stream.fileno()).st_mode)
    except OSError:
        return False


def _terminal_size(stream: TextIO) -> os.terminal_size | None:
    """The size of the terminal behind `stream`, if there is one."""
    if not stream.isatty():
        return None
    try:
        size = os.get_terminal_size(stream.fileno())
    except OSError:
        return None
    return size if size.columns and size.lines else None
