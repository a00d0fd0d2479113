"""The interactive shell: reads what is typed and has the interpreter run it, until the user leaves.

Promises: Ctrl-C clears the line or cancels the statement and never leaves; Ctrl-D leaves. No escape codes on a terminal
that does not know them, and no questions to the terminal whose answers could end up in the input.
Leaves to others: how a line is edited (`editor.py`), what a statement does (`interpreter.py`).
"""

from __future__ import annotations

import re
from pathlib import Path

from duckraft.engine.database import Database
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
"""What people type first when they do not know the commands yet."""
_MAY_CHANGE_READS = re.compile(r"consistency|\breset\b|\\i|\.read", re.IGNORECASE)
_MAY_CHANGE_TEMPORARY = re.compile(r"\btemp|\bdrop\b|\balter\b|\\i|\.read", re.IGNORECASE)


def run_prompt(shell: Interpreter) -> int:
    """Read and run until the user leaves. Returns the exit code: that of `\\q`, or 0, whatever the statements did."""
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
                    return exit_codes.FINE
                except Quit as quit_:
                    return quit_.code or exit_codes.FINE
        finally:
            prompt.close()


def greeting(shell: Interpreter) -> str:
    """The first lines of an interactive shell."""
    where = "in-memory database (nothing is saved)" if shell.place is None else str(shell.place)
    if isinstance(shell.place, Path) and isinstance(shell.database, Database):
        # A path that was mistyped has just become a new database.
        where += "" if any(shell.database.catalog.listed_tables()) else ", which has no tables yet"
    return (
        f"duckraft {__version__}, {where}.\nEnd SQL statements with a semicolon. Type \\? for help, \\q to "
        "quit."
    )


class Prompt:
    """The prompt of one interpreter, and what it knows of the session."""

    def __init__(self, shell: Interpreter, interrupts: Interrupts) -> None:
        self._shell = shell
        self._interrupts = interrupts
        self._session = shell.session
        self._name = database_name(_place(shell))
        self._consistency = DEFAULT_CONSISTENCY
        self._reader = CatalogReader(lambda: shell.database)
        self._editor = Editor(shell, self._reader, _is_plain_word)

    def read_and_run(self) -> None:
        """One turn. Raises Quit, EOFError when the user leaves, KeyboardInterrupt when a line is dropped."""
        shell = self._shell
        if shell.session is not self._session:
            self._forget_session()
        prompt = prompt_text(self._name, shell.session.transaction_state, self._consistency)
        begun, shell.next_input = shell.next_input, ""
        text = self._editor.read(prompt, begun, self._is_shown)
        if not self._interrupts.run(lambda: self._run(text)):
            shell.output.notice("Canceled.")

    def _is_shown(self) -> None:
        """The prompt is on the screen, and keys are for it from now on."""
        self._interrupts.forget()
        self._reader.look()

    def _run(self, text: str) -> None:
        """Do what was typed, and learn from it. Raises Quit, KeyboardInterrupt."""
        shell = self._shell
        if _is_sql(text):
            shell.next_input = text  # So it is not lost if there is no connection for it.
            if not self._is_connected():
                return
            shell.next_input = ""
        run_input(shell, text)
        self._learn(text)

    def close(self) -> None:
        """End what runs beside the prompt."""
        self._reader.close()

    def _is_connected(self) -> bool:
        """Whether a statement can run as it was meant: in the same transaction, or with a new connection in none."""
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
        """The connection is a new one, perhaps to another server or another database."""
        self._session = self._shell.session
        self._name = database_name(_place(self._shell))
        self._consistency = DEFAULT_CONSISTENCY
        self._reader.start_over()

    def _learn(self, text: str) -> None:
        """Ask the session for what the text may have changed in it, and no other session can tell."""
        shell = self._shell
        if shell.session.closed or shell.session.transaction_state == "failed":
            return
        try:
            if _MAY_CHANGE_READS.search(text):
                ((self._consistency,),) = shell.query("SELECT current_setting('consistency')")
            if _MAY_CHANGE_TEMPORARY.search(text):
                self._reader.set_temporary(read_temporary(lambda sql: iter(shell.query(sql))))
        except Error:
            return  # The next statement will tell.


def _place(shell: Interpreter) -> Path | str | None:
    """Where the database is; of several servers, the one that is connected comes first."""
    if not isinstance(shell.place, str):
        return shell.place
    from duckraft.proxy.client import RemoteDatabase  # It is loaded already: there is one.

    return shell.database.url if isinstance(shell.database, RemoteDatabase) else shell.place


def _bare(text: str) -> str:
    return text.strip().rstrip(";").lower()


def _is_plain_word(text: str) -> bool:
    """Whether `text` is one of the words that stand for a command: `exit`, `quit`, `help`."""
    return _bare(text) in _PLAIN_WORDS


def _is_sql(text: str) -> bool:
    """Whether `text` needs the database."""
    return bool(text.strip()) and not text.lstrip().startswith(("\\", ".")) and not _is_plain_word(text)


def run_input(shell: Interpreter, text: str) -> None:
    """Do what was typed; errors were told, and the prompt comes back. Raises Quit."""
    text = _PLAIN_WORDS.get(_bare(text), text)
    try:
        shell.run_text(text)
    except StopScript:
        pass
    except KeyboardInterrupt:
        shell.output.notice("Canceled.")
