"""The tour is printed as plain lines to files and pipes, and with color and boxes to a terminal."""

from __future__ import annotations

import re
import sys
import textwrap
from collections.abc import Sequence
from typing import Protocol

from duckraft.engine.types import Column, Row

from ..formats import FORMATS, Screen, Style
from ..formats.batch_reader import batch_of_values
from ..messages import wants_colour

PLAIN_WIDTH_CHARS = 100


class Page(Protocol):
    """A `Page` prints each kind of text in the tour."""

    def title(self, text: str) -> None:
        """Print the tour's title."""

    def chapter(self, number: int, title: str, intro: str) -> None:
        """Print a chapter's heading and introduction."""

    def why(self, text: str) -> None:
        """Print the explanation of the tour's next statement or command."""

    def command(self, line: str, output: str) -> None:
        """Print a command line that was run, and its output."""

    def statement(self, sql: str) -> None:
        """Print a statement that is about to run."""

    def plan(self, text: str) -> None:
        """Print a query plan."""

    def rows(self, columns: Sequence[Column], rows: Sequence[Row], more: bool) -> None:
        """Print the first rows of a result. `more` means that further rows were omitted."""

    def outcome(self, text: str) -> None:
        """Print a statement's outcome and duration."""


def table_text(columns: Sequence[Column], rows: Sequence[Row], width_chars: int | None) -> str:
    """Render rows in the `table` format."""
    screen = None if width_chars is None else Screen(width_chars, max_rows=0)
    batches = [batch_of_values(columns, rows)] if rows else []
    return "".join(FORMATS["table"].render(columns, batches, Style(screen=screen)))


def _filled(text: str, first_indent: str = "", indent: str = "") -> str:
    """Wrap `text` to `PLAIN_WIDTH_CHARS` without breaking paths or names, so that they can be copied."""
    return textwrap.fill(
        text,
        PLAIN_WIDTH_CHARS,
        initial_indent=first_indent,
        subsequent_indent=indent,
        break_long_words=False,
        break_on_hyphens=False,
    )


class PlainPage:
    """A `PlainPage` prints text without escape codes."""

    def title(self, text: str) -> None:
        """Print the tour's title as a plain line."""
        print(text)

    def chapter(self, number: int, title: str, intro: str) -> None:
        """Print a chapter's numbered, underlined heading and its wrapped introduction."""
        heading = f"{number}. {title}"
        print(f"\n\n{heading}\n{'=' * len(heading)}\n{_filled(intro)}")

    def why(self, text: str) -> None:
        """Print a tour step's explanation as a wrapped bullet point."""
        print("\n" + _filled(text, "* ", "  "))

    def command(self, line: str, output: str) -> None:
        """Print a command line after `$`, and its output, both indented."""
        print(textwrap.indent(f"$ {line}\n{output}".rstrip(), "  "))

    def statement(self, sql: str) -> None:
        """Print an indented statement with its semicolon."""
        print(textwrap.indent(f"{sql};", "  "))

    def plan(self, text: str) -> None:
        """Print a query plan with `|` before each line."""
        print(textwrap.indent(text.rstrip(), "  | "))

    def rows(self, columns: Sequence[Column], rows: Sequence[Row], more: bool) -> None:
        """Print rows as an indented table, followed by `...` if more were omitted."""
        print(textwrap.indent(table_text(columns, rows, None) + (" ...\n" if more else ""), "  "), end="")

    def outcome(self, text: str) -> None:
        """Print a statement's outcome in parentheses, and flush the output."""
        print(f"  ({text})", flush=True)


class TerminalPage:
    """A `TerminalPage` prints with colors and boxes, using rich."""

    def __init__(self) -> None:
        from rich.console import Console

        self._console = Console(highlight=False)

    def title(self, text: str) -> None:
        """Print the tour's title in bold."""
        from rich.text import Text

        self._console.print(Text(text, style="bold"))

    def chapter(self, number: int, title: str, intro: str) -> None:
        """Print a chapter's introduction in a box, titled with its number and name."""
        from rich.panel import Panel
        from rich.text import Text

        self._console.print()
        self._console.print(
            Panel(Text(intro), title=f"{number}. {title}", title_align="left", border_style="cyan")
        )

    def why(self, text: str) -> None:
        """Print a tour step's explanation in yellow, after a blank line."""
        from rich.text import Text

        self._console.print()
        self._console.print(Text(text, style="yellow"))

    def command(self, line: str, output: str) -> None:
        """Print a command line in bold after `$`, and then its output."""
        from rich.text import Text

        self._console.print(
            Text.assemble(("$ ", "dim"), (line, "bold"), "\n", output.rstrip()), soft_wrap=True
        )

    def statement(self, sql: str) -> None:
        """Print a statement with syntax highlighting."""
        from rich.syntax import Syntax

        self._console.print(
            Syntax(sql + ";", "sql", theme="ansi_dark", background_color="default", word_wrap=True)
        )

    def plan(self, text: str) -> None:
        """Print a query plan dimmed and indented."""
        from rich.padding import Padding
        from rich.text import Text

        self._console.print(Padding(Text(text.rstrip(), style="dim"), (0, 0, 0, 2)))

    def rows(self, columns: Sequence[Column], rows: Sequence[Row], more: bool) -> None:
        """Print rows as a table that fits the terminal, followed by `...` if more were omitted."""
        from rich.text import Text

        # The table's footer would count only these rows. `outcome` prints the total.
        text = re.sub(r"\n\(\d+ rows?\)$", "", table_text(columns, rows, self._console.width))
        self._console.print(Text(text.rstrip("\n") + ("\n ..." if more else "")), soft_wrap=True)

    def outcome(self, text: str) -> None:
        """Print a statement's outcome in green."""
        from rich.text import Text

        self._console.print(Text(text, style="green"))


def page_for_standard_output() -> Page:
    """Return a `TerminalPage` if standard output supports color, or else a `PlainPage`."""
    return TerminalPage() if wants_colour(sys.stdout) else PlainPage()
