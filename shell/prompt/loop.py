"""The interactive loop reads input and runs it until the user quits.

Ctrl-C clears the line or cancels the statement, and never quits; Ctrl-D quits. The shell sends no escape codes to a
terminal that does not support them, and no requests whose answers could end up in the input. `editor.py` edits lines,
and `interpreter.py` runs them.
"""

from __future__ import annotations

import re
from pathlib import Path

from duckraft.engine.api import Database
from duckraft.engine.errors import Error
from duckraft.engine.version import __version__

from .. import exit_codes
from ..exceptions import Quit, StopScript
from ..interpreter import Interpreter
from .catalog_reader import CatalogReader
from .editor import Editor
from .interrupts import Interrupts
from .known_names import read_temporary
from .prompt_text import DEFAULT_CONSISTENCY, database_name, prompt_text

_PLAIN_WORDS = {"exit": "\\q", "quit": "\\q", "help": "\\?"}
"""New users tend to type these words before they know the commands."""
_MAY_CHANGE_CONSISTENCY = re.compile(r"consistency|\breset\b|\\i|\.read", re.IGNORECASE)
_MAY_CHANGE_TEMPORARY = re.compile(r"\btemp|\bdrop\b|\balter\b|\\i|\.read", re.IGNORECASE)


def run_prompt(shell: Interpreter) -> int:
    r"""Read and run input until the user quits. Return the code given to `\q`, or 0 even if statements failed."""
    if not shell.settings.quiet:
        shell.output.notice(greeting(shell))
    with Interrupts() as interrupts:
        prompt = Prompt(shell, interrupts)
        try:
            while True:
                try:
                    prompt.read_and_run()
                except KeyboardInterrupt:
                    continue
                except EOFError:
                    return exit_codes.SUCCESS
                except Quit as quit_:
                    return quit_.code or exit_codes.SUCCESS
        finally:
            prompt.close()


def greeting(shell: Interpreter) -> str:
    """Return the welcome message of the interactive shell."""
    where = "in-memory database (nothing is saved)" if shell.place is None else str(shell.place)
    if isinstance(shell.place, Path) and isinstance(shell.database, Database):
        # This alerts the user if a mistyped path has just created a new database.
        where += "" if any(shell.database.catalog.listed_tables()) else ", which has no tables yet"
    return (
        f"duckraft {__version__}, {where}.\nEnd SQL statements with a semicolon. Type \\? for help, \\q to "
        "quit."
    )


class Prompt:
    """A `Prompt` reads input for one interpreter, and tracks the session state that it displays."""

    def __init__(self, shell: Interpreter, interrupts: Interrupts) -> None:
        self._shell = shell
        self._interrupts = interrupts
        self._session = shell.session
        self._name = database_name(_location(shell))
        self._consistency = DEFAULT_CONSISTENCY
        self._reader = CatalogReader(lambda: shell.database)
        self._editor = Editor(shell, self._reader, _is_plain_word)

    def read_and_run(self) -> None:
        """Read and run one input. Raises Quit or EOFError to quit, and KeyboardInterrupt for a discarded line."""
        shell = self._shell
        if shell.session is not self._session:
            self._forget_session()
        prompt = prompt_text(self._name, shell.session.transaction_state, self._consistency)
        prefill, shell.next_input = shell.next_input, ""
        text = self._editor.read(prompt, prefill, self._on_shown)
        if not self._interrupts.run(lambda: self._run(text)):
            shell.output.notice("Canceled.")

    def _on_shown(self) -> None:
        """Discard earlier interrupts and refresh the completion names, now that the prompt is on screen."""
        self._interrupts.forget()
        self._reader.refresh()

    def _run(self, text: str) -> None:
        """Run typed input, reconnecting first for SQL, and refresh the known consistency level and temporary tables.

        Raises Quit, KeyboardInterrupt.
        """
        shell = self._shell
        if _is_sql(text):
            shell.next_input = text  # Keep the input for the next prompt in case it cannot be run.
            if not self._ensure_connected():
                return
            shell.next_input = ""
        run_input(shell, text)
        self._refresh_session_state(text)

    def close(self) -> None:
        """Stop the background catalog reader."""
        self._reader.close()

    def _ensure_connected(self) -> bool:
        """Reconnect if needed. Return False if that fails or the statement's transaction was lost."""
        output = self._shell.output
        try:
            has_lost_transaction = self._shell.renew_connection()
        except Error as error:
            output.error(error)
            return False
        if has_lost_transaction:
            output.notice("The statement was not run because it was part of that transaction.")
        return not has_lost_transaction

    def _forget_session(self) -> None:
        """Reset the prompt's database name, consistency level and completion names after a change of session."""
        self._session = self._shell.session
        self._name = database_name(_location(self._shell))
        self._consistency = DEFAULT_CONSISTENCY
        self._reader.invalidate()

    def _refresh_session_state(self, text: str) -> None:
        """Query the session for its consistency level and temporary tables if `text` may have changed them."""
        shell = self._shell
        if shell.session.closed or shell.session.transaction_state == "failed":
            return
        try:
            if _MAY_CHANGE_CONSISTENCY.search(text):
                ((self._consistency,),) = shell.query("SELECT current_setting('consistency')")
            if _MAY_CHANGE_TEMPORARY.search(text):
                self._reader.set_temporary(read_temporary(lambda sql: iter(shell.query(sql))))
        except Error:
            return  # The next statement will report the problem.


def _location(shell: Interpreter) -> Path | str | None:
    """Return the database's location. In a URL with several servers, the connected one comes first."""
    if not isinstance(shell.place, str):
        return shell.place
    from duckraft.proxy.client import RemoteDatabase  # A remote connection has already loaded this.

    return shell.database.url if isinstance(shell.database, RemoteDatabase) else shell.place


def _bare(text: str) -> str:
    """Return input in lower case, without surrounding whitespace or trailing semicolons."""
    return text.strip().rstrip(";").lower()


def _is_plain_word(text: str) -> bool:
    """Return whether `text` is `exit`, `quit` or `help`, which stand for commands."""
    return _bare(text) in _PLAIN_WORDS


def _is_sql(text: str) -> bool:
    """Return whether `text` is SQL rather than empty or a shell command."""
    return bool(text.strip()) and not text.lstrip().startswith(("\\", ".")) and not _is_plain_word(text)


def run_input(shell: Interpreter, text: str) -> None:
    """Run typed input, and return to the prompt after an error or cancellation. Raises Quit."""
    text = _PLAIN_WORDS.get(_bare(text), text)
    try:
        shell.run_text(text)
    except StopScript:
        pass
    except KeyboardInterrupt:
        shell.output.notice("Canceled.")
