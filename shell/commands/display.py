"""The display commands change how results are shown."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from ..exceptions import CommandError
from ..formats import ALIASES, BINARY_FORMATS, FORMATS, table_name
from ..formats.theme import THEMES
from .command import Command, Completions, Group, Names, always

if TYPE_CHECKING:
    from ..interpreter import Interpreter

SWITCH = ("on", "off")
_STATES = {"on": True, "off": False, "true": True, "false": False, "1": True, "0": False}


_EXPANDED = (*SWITCH, "auto")
_FORMATS = (*FORMATS, *BINARY_FORMATS)


def parse_toggle(words: Sequence[str], before: bool) -> bool:
    """Parse an on/off argument to a boolean, or toggle the previous value if there is none. Raises CommandError."""
    if not words:
        return not before
    try:
        return _STATES[words[0].lower()]
    except KeyError:
        raise CommandError(f"invalid value {words[0]}: expected on or off") from None


def _set_timing(shell: Interpreter, words: list[str]) -> None:
    r"""Run `\timing`: set or toggle the display of each statement's duration, and print the new state."""
    shell.settings.timing = parse_toggle(words, shell.settings.timing)
    shell.output.notice(f"Timing is {'on' if shell.settings.timing else 'off'}.")


def _set_expanded(shell: Interpreter, words: list[str]) -> None:
    r"""Run `\x`: set one-value-per-line output to on, off or auto, or toggle it, and print the new state."""
    if [word.lower() for word in words] == ["auto"]:
        shell.settings.expanded = None
    else:
        shell.settings.expanded = parse_toggle(words, shell.settings.expanded or False)
    shell.output.notice(f"Expanded display is {_format_option('expanded', shell.settings.expanded)}.")


def _set_header(shell: Interpreter, words: list[str]) -> None:
    """Set or toggle the printing of column names, and print the new state."""
    shell.settings.header = parse_toggle(words, shell.settings.header)
    shell.output.notice(f"Headers are {'on' if shell.settings.header else 'off'}.")


def _set_format(shell: Interpreter, words: list[str]) -> None:
    """Set the output format, with an optional table name for `insert`, and print the format in effect.

    Choosing a format also turns expanded display off.
    """
    if words:
        name = ALIASES.get(words[0].lower(), words[0].lower())
        if name not in _FORMATS:
            raise CommandError(f"unknown format {words[0]}: available formats are {', '.join(_FORMATS)}")
        shell.settings.format, shell.settings.expanded = name, False
        shell.settings.insert_into = table_name(words[1]) if len(words) > 1 else None
    shell.output.notice(f"Output format is {shell.settings.effective_format}.")


def _set_null(shell: Interpreter, words: list[str]) -> None:
    """Set the text that is printed for NULL. Without an argument, restore the format's default."""
    shell.settings.null = words[0] if words else None
    shown = "the format's default" if shell.settings.null is None else f"'{shell.settings.null}'"
    shell.output.notice(f"NULL is shown as {shown}.")


def _set_separator(shell: Interpreter, words: list[str]) -> None:
    """Set the CSV field separator. Raises CommandError unless it is one character that no number contains."""
    separator = "\t" if words == ["\\t"] else "".join(words)
    if len(separator) != 1 or separator.isalnum() or separator in '"+-.\r\n':
        raise CommandError(
            "the separator must be a single quoted character that cannot occur in a number: \\pset separator ';'"
        )
    shell.settings.separator = separator
    shell.output.notice(f"CSV field separator is '{''.join(words)}'.")


def _set_formulas(shell: Interpreter, words: list[str]) -> None:
    """Set or toggle whether CSV values that look like spreadsheet formulas are written unescaped."""
    shell.settings.formulas = parse_toggle(words, shell.settings.formulas)
    effect = "are left unchanged" if shell.settings.formulas else "are prefixed with '"
    shell.output.notice(f"CSV values that look like spreadsheet formulas {effect}.")


def _set_pager(shell: Interpreter, words: list[str]) -> None:
    """Set the pager mode to on, off or always if one is given, and print the mode in effect."""
    if words:
        if words[0] not in _PAGER:
            raise CommandError(f"invalid value {words[0]}: expected one of {', '.join(_PAGER)}")
        shell.settings.pager = words[0]
    shell.output.notice(f"Pager is {shell.settings.pager}.")


def _set_max_rows(shell: Interpreter, words: list[str]) -> None:
    """Set and print how many rows a table shows in a terminal: 0 for all, or by default as many as fit."""
    if words and not words[0].isdecimal():
        raise CommandError(f"invalid row count: {words[0]}")
    shell.settings.max_rows = int(words[0]) if words else None
    shown = {None: "as many rows as fit", 0: "all rows"}
    rows = shell.settings.max_rows
    shell.output.notice(f"Tables in a terminal show {shown.get(rows, f'{rows} rows')}.")


def _set_theme(shell: Interpreter, words: list[str]) -> None:
    """Set the color theme if one is given, and print the theme in effect."""
    if words:
        if words[0] not in THEMES:
            raise CommandError(f"invalid value {words[0]}: expected one of {', '.join(THEMES)}")
        shell.settings.theme = words[0]
    shell.output.notice(f"The theme is {shell.settings.theme}.")


_PAGER = ("on", "off", "always")

_OPTIONS: dict[str, tuple[Callable[[Interpreter, list[str]], None], tuple[str, ...]]] = {
    "format": (_set_format, _FORMATS),
    "null": (_set_null, ()),
    "separator": (_set_separator, ()),
    "formulas": (_set_formulas, SWITCH),
    "expanded": (_set_expanded, _EXPANDED),
    "header": (_set_header, SWITCH),
    "pager": (_set_pager, _PAGER),
    "max_rows": (_set_max_rows, ()),
    "theme": (_set_theme, tuple(THEMES)),
}
"""This maps each option to its setter and its completions."""


_WITHOUT_VALUE = {"expanded": "auto", "null": "(the format's default)", "max_rows": "(as many as fit)"}


def _format_option(name: str, value: bool | str | int | None) -> str:
    r"""Format an option's value as `\pset` accepts it, or describe the default if it is None."""
    if isinstance(value, bool):
        return "on" if value else "off"
    return _WITHOUT_VALUE[name] if value is None else str(value)


def _set_option(shell: Interpreter, words: list[str]) -> None:
    r"""Run `\pset`: set one output option or, without arguments, list all options with their values."""
    if not words:
        width = max(map(len, _OPTIONS))
        lines = (
            f"{name:{width}}  {_format_option(name, getattr(shell.settings, name))}" for name in _OPTIONS
        )
        shell.output.text("\n".join(lines))
        return
    if words[0] not in _OPTIONS:
        raise CommandError(f"unknown option {words[0]}: available options are {', '.join(_OPTIONS)}")
    if len(words) > 2 and words[:2] != ["format", "insert"]:
        raise CommandError(f"{words[0]} takes one value")
    setter, _ = _OPTIONS[words[0]]
    setter(shell, words[1:])


def _complete_option(_: Interpreter, words: Sequence[str]) -> Completions:
    r"""Return the tab completions for `\pset`: option names, or the values of the chosen option."""
    if not words:
        return _OPTIONS
    if list(words) == ["format", "insert"]:
        return Names.TABLES
    return _OPTIONS[words[0]][1] if len(words) == 1 and words[0] in _OPTIONS else ()


COMMANDS = (
    Command(
        name="\\timing",
        aliases=(".timer",),
        arguments="[on|off]",
        group=Group.DISPLAY,
        help="Show how long each statement takes.",
        example="\\timing on",
        run=_set_timing,
        complete=always(SWITCH),
    ),
    Command(
        name="\\x",
        arguments="[on|off|auto]",
        group=Group.DISPLAY,
        help="Use expanded output, one value per line; auto: only when a table is too wide.",
        example="\\x auto",
        run=_set_expanded,
        complete=always(_EXPANDED),
    ),
    Command(
        name="\\pset",
        aliases=(".show",),
        arguments="[OPTION [VALUE ...]]",
        group=Group.DISPLAY,
        help="Set an output option; with no argument, list all options and their values.",
        details=f"format: {', '.join(_FORMATS)}; insert can be followed by a table name\n"
        "null: string to print for NULL; with no value, the format's default\n"
        "separator: CSV field separator, in quotes, such as ';' or '\\t'\n"
        "formulas: off prefixes CSV values that look like spreadsheet formulas with '\n"
        "expanded: one value per line (on, off or auto)\nheader: print column names (on or off)\n"
        "pager: page output that does not fit the terminal (on or off), or all output (always)\n"
        "max_rows: maximum rows shown in a terminal, 0 for all; with no value, as many as fit\n"
        "theme: colors for a dark or light background, or mono for no colors\n"
        ".mode, .nullvalue and .headers set the same options.",
        example="\\pset format csv",
        run=_set_option,
        complete=_complete_option,
    ),
)
