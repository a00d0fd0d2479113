"""The man page docs/duckraft.1, which ships in the wheel, is generated from the `--help` texts."""

from __future__ import annotations

import re
from collections.abc import Iterator
from inspect import cleandoc

import click

from duckraft.shell.cli import command_tree, shell_command

_FILES = (
    ("~/.config/duckraft/config.toml", "Options and names of servers."),
    ("~/.config/duckraft/rc.sql", "What the interactive shell runs first."),
    ("~/.duckraftpass", "Passwords, a line each: HOST:PORT:USER:PASSWORD."),
)


def manual() -> str:
    """Return the man page as roff source."""
    return "\n".join(_lines()) + "\n"


def _lines() -> Iterator[str]:
    whole = command_tree()
    yield '.TH DUCKRAFT 1 "" duckraft "User Commands"'
    yield from (".SH NAME", "duckraft \\- a sharded, replicated SQL database made of DuckDB", ".SH SYNOPSIS")
    yield from (".B duckraft", "[OPTIONS] [PATH]")
    for command in whole.commands.values():
        yield from (".br", f".B duckraft {command.name}", _usage(command))
    yield ".SH DESCRIPTION"
    yield from _text(shell_command.help or "")
    yield ".SH OPTIONS"
    yield from _options(shell_command)
    for name, command in whole.commands.items():
        yield f".SH {_escaped(f'duckraft {name}'.upper())}"
        yield from _command_section(command)
        for inner in command.commands.values() if isinstance(command, click.Group) else ():
            yield f'.SS "duckraft {name} {inner.name} {_escaped(_usage(inner))}"'
            yield from _command_section(inner)
    yield ".SH FILES"
    for file, meaning in _FILES:
        yield from (".TP", f".I {_escaped(file)}", _escaped(meaning))


def _command_section(command: click.Command) -> Iterator[str]:
    yield from _text(command.help or "")
    yield from _options(command)


def _usage(command: click.Command) -> str:
    return _escaped(" ".join(command.collect_usage_pieces(_context(command))))


def _context(command: click.Command) -> click.Context:
    """Return a click context in which `-h` means `--help`, as it does when the command runs."""
    return click.Context(command, help_option_names=shell_command.context_settings["help_option_names"])


def _text(text: str) -> Iterator[str]:
    """Yield the roff lines for a help text. Paragraphs with click's no-rewrap marker keep their line breaks."""
    for paragraph in cleandoc(text).split("\n\n"):
        is_verbatim = paragraph.startswith("\b")
        lines = [_escaped(line) for line in paragraph.removeprefix("\b\n").splitlines()]
        yield from (".PP", *((".nf", *lines, ".fi") if is_verbatim else lines))


def _options(command: click.Command) -> Iterator[str]:
    context = _context(command)
    for parameter in command.get_params(context):
        record = parameter.get_help_record(context)
        if record is not None and isinstance(parameter, click.Option):
            names, meaning = record
            yield from (".TP", f".B {_escaped(names)}", _escaped(meaning))


def _escaped(text: str) -> str:
    """Collapse whitespace, and escape backslashes, hyphens and a leading control character for roff."""
    escaped = re.sub(r"\s+", " ", text).replace("\\", "\\e").replace("-", "\\-")
    return f"\\&{escaped}" if escaped.startswith((".", "'")) else escaped
