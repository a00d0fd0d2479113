r"""The editing commands are `\e` and `\vi`."""

from __future__ import annotations

import os
import shlex
import subprocess
import tempfile
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

from duckraft.engine.data_api import read_script

from ..exceptions import CommandError
from ..foreground import wait_for_exit
from .command import Command, Group, Names, always
from .display import SWITCH, parse_toggle

if TYPE_CHECKING:
    from ..interpreter import Interpreter


def _edit(shell: Interpreter, words: list[str]) -> None:
    r"""Run `\e`: open the query buffer or a file in an editor, and prefill the next prompt with the result."""
    if not shell.output.interactive:
        raise CommandError("\\e is available only in an interactive shell")
    if shell.settings.safe:
        raise CommandError("\\e is not allowed with --safe")
    if words:
        shell.next_input = _run_editor(Path(words[0]).expanduser())
        return
    with tempfile.TemporaryDirectory(prefix="duckraft-") as folder:
        path = Path(folder) / "statement.sql"
        path.write_text(f"{shell.take_query_buffer().strip()};\n", encoding="utf-8")
        shell.next_input = _run_editor(path)


def _run_editor(path: Path) -> str:
    """Open a file in the user's editor and return its new content. Raises CommandError, DataError, OSError."""
    editor = os.environ.get("VISUAL") or os.environ.get("EDITOR") or "vi"
    process = subprocess.Popen([*shlex.split(editor), str(path)])
    with suppress(KeyboardInterrupt):  # It was meant for the editor, whose exit code decides.
        wait_for_exit(process)
    if code := process.returncode:
        raise CommandError(f"{editor} exited with code {code}; the edit was discarded")
    return read_script(path).rstrip()


def _set_vi(shell: Interpreter, words: list[str]) -> None:
    r"""Run `\vi`: switch the prompt between vi and emacs key bindings, and print the new mode."""
    shell.settings.vi = parse_toggle(words, bool(shell.settings.vi))
    shell.output.notice(f"Editing mode is {('vi' if shell.settings.vi else 'emacs')}.")


COMMANDS = (
    Command(
        name="\\e",
        aliases=("\\edit", ".edit"),
        arguments="[FILE]",
        group=Group.STATEMENTS,
        help="Edit the query buffer or a file in $VISUAL or $EDITOR, and load it at the next prompt.",
        example="\\e",
        run=_edit,
        complete=always(Names.FILES),
    ),
    Command(
        name="\\vi",
        arguments="[on|off]",
        group=Group.GENERAL,
        help="Use vi key bindings (on) or emacs key bindings (off).",
        details="The default follows `set editing-mode vi` in readline's ~/.inputrc.",
        example="\\vi on",
        run=_set_vi,
        complete=always(SWITCH),
    ),
)
