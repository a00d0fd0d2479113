"""The shell's settings are changed by command-line options and shell commands."""

from __future__ import annotations

from dataclasses import field

from duckraft.engine.lazy import dataclass


@dataclass(slots=True)
class Settings:
    """`Settings` holds the shell's current settings.

    - `insert_into` is the SQL table name for `INSERT` output. None derives it from the file name.
    - `expanded` replaces the `table` format with `vertical`. None does so only if a table would omit columns.
    - `null` is the text for NULL. None uses the format's default.
    - `separator` and `formulas` apply to CSV; see `formats/csv_text.py`.
    - `pager` is `on`, `off` or `always`.
    - `max_rows` limits a table in a terminal. 0 shows all rows, and None as many as fit.
    - `quiet` suppresses command tags and the welcome message.
    - `stop_on_error` ends a script at its first error.
    - `read_only` rejects writes, and `safe` keeps commands and SQL from using files and programs.
    - `theme` names a theme of `formats/theme.py`, and `variables` is explained in `variables.py`.
    - `startup_script` makes the interactive shell run the user's startup script.
    - `vi` enables vi key bindings. None follows readline's configuration.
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
        """Return the output format's name, which is `vertical` instead of `table` if expanded display is on."""
        return "vertical" if self.expanded and self.format == "table" else self.format
