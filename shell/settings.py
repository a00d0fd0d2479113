"""What a user can choose in the shell: by an option of the command line, by a command, or not at all."""

from __future__ import annotations

from dataclasses import field

from duckraft.engine.lazy import dataclass


@dataclass(slots=True)
class Settings:
    """The choices in force.

    insert_into: the table of `INSERT` statements, as SQL has it; None for what the file's name says. expanded:
    print with the format `vertical` where `table` would be used; None for where that leaves out columns. null: text
    for NULL; None for the format's own. separator: between the values of csv. formulas: see `formats/csv_text.py`.
    pager: on, off or always. max_rows: that a table in a terminal shows; 0 for all, None for as many as fit. quiet:
    no command tags and no greeting. stop_on_error: a script ends at its first error. read_only: sessions refuse
    changes. safe: neither commands nor SQL use files and programs. variables: see `variables.py`. theme: of
    `formats/theme.py`. startup_script: the interactive shell runs the user's own first. vi: lines are edited with
    the keys of vi; None for what readline does.
    """

    format: str = "table"
    insert_into: str | None = None
    expanded: bool | None = False
    header: bool = True
    null: str | None = None
    separator: str = ","
    formulas: bool = True
    pager: str = "on"
    max_rows: int | None = None
    timing: bool = False
    echo: bool = False
    quiet: bool = False
    stop_on_error: bool = True
    read_only: bool = False
    safe: bool = False
    theme: str = "dark"
    startup_script: bool = False
    vi: bool | None = None
    variables: dict[str, str] = field(default_factory=dict)

    @property
    def effective_format(self) -> str:
        """The name of the format to print with."""
        return "vertical" if self.expanded and self.format == "table" else self.format
