"""The inputs from `-c`, `-f` and standard input run in order, optionally as one transaction."""

from __future__ import annotations

import codecs
import os
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path

from duckraft.engine.data_api import detect_encoding, not_utf8_error
from duckraft.engine.errors import Error
from duckraft.engine.lazy import dataclass

from . import exit_codes
from .exceptions import CommandError, Quit, StopScript
from .interpreter import Interpreter
from .messages import describe_os_error
from .script import parse_stream

_PIECE_BYTES = 65_536


@dataclass(frozen=True, slots=True)
class Step:
    """A `Step` is one `-c` or `-f`. `text` is the SQL or the file name, with `-` for standard input."""

    text: str
    is_file: bool


def run_steps(shell: Interpreter, steps: Sequence[Step], single_transaction: bool) -> None:
    """Run the `-c` and `-f` options in order until one fails or quits, and set `shell.exit_code`.

    With `single_transaction`, an error or a nonzero exit code from the script rolls everything back.
    """
    try:
        if single_transaction:
            shell.session.execute("BEGIN").close()
        for step in steps:
            _run_step(shell, step)
    except Quit as quit_:
        shell.exit_code = shell.exit_code if quit_.code is None else quit_.code
    except StopScript:
        pass
    except BrokenPipeError:
        raise
    except (CommandError, OSError) as error:
        shell.output.problem(describe_os_error(error))
        shell.exit_code = shell.exit_code or exit_codes.USAGE
    if single_transaction and shell.session.in_transaction:
        _end_transaction(shell)


def _run_step(shell: Interpreter, step: Step) -> None:
    """Run the text of one `-c`, the script of one `-f`, or standard input."""
    if not step.is_file:
        shell.run_text(step.text, "<command>")
    elif step.text == "-":
        shell.run_items(parse_stream(_standard_input()), "<stdin>", Path())
    else:
        shell.run_file(Path(step.text))


def _end_transaction(shell: Interpreter) -> None:
    """Commit if the exit code is zero, and roll back otherwise."""
    try:
        shell.session.execute("ROLLBACK" if shell.exit_code else "COMMIT").close()
    except Error as error:
        shell.output.error(error)
        shell.exit_code = shell.exit_code or exit_codes.SQL_ERROR


def _standard_input() -> Iterator[str]:
    """Yield text from standard input as soon as it arrives. Raises CommandError if it is not UTF-8."""
    decoder = codecs.getincrementaldecoder("utf-8-sig")()
    try:
        while piece := os.read(sys.stdin.fileno(), _PIECE_BYTES):
            yield decoder.decode(piece)
        yield decoder.decode(b"", final=True)
    except UnicodeDecodeError as error:
        raise CommandError(
            not_utf8_error("standard input", detect_encoding(error.object), "").message
        ) from None
