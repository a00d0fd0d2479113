"""The line editor adapts prompt-toolkit to SQL.

Enter runs complete input, and otherwise starts a new line. Pasted text arrives unchanged, in one piece. No keystroke
waits for the database.
"""

from __future__ import annotations

import asyncio
import os
import re
import sys
from collections.abc import Callable
from pathlib import Path

from prompt_toolkit import PromptSession
from prompt_toolkit.auto_suggest import AutoSuggest, Suggestion
from prompt_toolkit.buffer import Buffer
from prompt_toolkit.cursor_shapes import ModalCursorShapeConfig
from prompt_toolkit.document import Document
from prompt_toolkit.enums import DEFAULT_BUFFER, EditingMode
from prompt_toolkit.filters import Condition, has_completions, has_focus, to_filter
from prompt_toolkit.history import History, InMemoryHistory
from prompt_toolkit.key_binding import KeyBindings, KeyPressEvent
from prompt_toolkit.output import create_output
from prompt_toolkit.styles import Style

from ..interpreter import Interpreter
from ..messages import describe_os_error, wants_colour
from .catalog_reader import CatalogReader
from .completeness import is_finished, open_by_line
from .completion import ShellCompleter
from .highlighting import MAX_HIGHLIGHTED_CHARS, STYLES, SqlLexer
from .history import SharedHistory, history_path
from .prompt_text import continuation_text

_MENU_LINES = 8
_MAX_SUGGESTION_CHARS = 200
_MIN_INPUT_COLUMNS = 20
"""The prompt leaves at least this many columns for input."""


class Editor:
    """An `Editor` reads statements from the terminal. `is_word` recognizes words that run without a semicolon."""

    def __init__(self, shell: Interpreter, reader: CatalogReader, is_word: Callable[[str], bool]) -> None:
        # Disable cursor position requests: some terminals never answer, and an answer can arrive as typed text.
        os.environ.setdefault("PROMPT_TOOLKIT_NO_CPR", "1")
        fancy = wants_colour(sys.stderr if not sys.stdout.isatty() else sys.stdout)
        self._settings = shell.settings
        self._readline_has_vi = readline_has_vi()
        self._history = _history(shell)
        self._session: PromptSession[str] = PromptSession(
            multiline=True,
            prompt_continuation=self._continuation,
            key_bindings=_key_bindings(is_word),
            completer=ShellCompleter(shell, reader),
            complete_while_typing=fancy,
            enable_open_in_editor=not shell.settings.safe,
            tempfile_suffix=".sql",
            auto_suggest=HistorySuggester() if fancy else None,
            lexer=SqlLexer(lambda: reader.names) if fancy else None,
            include_default_pygments_style=False,
            history=self._history,
            output=create_output(always_prefer_tty=True),
            cursor=ModalCursorShapeConfig() if fancy else None,
        )
        # Up searches the history by prefix. Setting this as a session option would disable the menu.
        buffer = self._session.default_buffer
        buffer.enable_history_search = to_filter(True)
        buffer.on_text_changed += self._reserve_menu_space
        buffer.on_completions_changed += self._reserve_menu_space

    def read(self, prompt: str, text: str, is_shown: Callable[[], None]) -> str:
        """Show the prompt, let the user edit input prefilled with `text`, and return that input.

        `is_shown` is called once the prompt is on screen. Raises EOFError for Ctrl-D, and KeyboardInterrupt for Ctrl-C.
        """
        if isinstance(self._history, SharedHistory):
            self._history.catch_up()
        # An empty prompt reserves no menu space, which would scroll away the result above it.
        self._session.reserve_space_for_menu = _MENU_LINES if text else 0
        is_vi = self._readline_has_vi if self._settings.vi is None else self._settings.vi
        self._session.style = Style.from_dict(STYLES[self._settings.theme])
        self._session.editing_mode = EditingMode.VI if is_vi else EditingMode.EMACS
        return self._session.prompt(
            lambda: self._fit_prompt(prompt),
            default=text,
            handle_sigint=False,  # `interrupts.py` handles SIGINT, so that none is lost.
            pre_run=lambda: _soon(is_shown),
        )

    def _reserve_menu_space(self, _: Buffer) -> None:
        """Reserve space for the completion menu once the user starts typing."""
        self._session.reserve_space_for_menu = _MENU_LINES

    def _fit_prompt(self, prompt: str) -> str:
        """Return the prompt, shortened if a narrow window would leave too little space for input."""
        columns = self._session.output.get_size().columns
        if len(prompt) + _MIN_INPUT_COLUMNS <= columns:
            return prompt
        return "> " if columns > _MIN_INPUT_COLUMNS else ""

    def _continuation(self, width: int, line: int, wrap_count: int) -> str:
        """Return the prompt of a continuation line, or spaces for a wrapped line."""
        if wrap_count:
            return " " * width
        text = self._session.default_buffer.text
        lines = open_by_line(text) if len(text) <= MAX_HIGHLIGHTED_CHARS else ()
        # A history search shows other text, which may have more lines.
        return continuation_text(width, lines[line] if line < len(lines) else "")


def _soon(work: Callable[[], None]) -> None:
    """Schedule `work` after the running event loop's pending callbacks."""
    asyncio.get_running_loop().call_soon(work)


class HistorySuggester(AutoSuggest):
    """`HistorySuggester` suggests the rest of the line from the latest history entry that starts with the input."""

    def get_suggestion(self, buffer: Buffer, document: Document) -> Suggestion | None:
        """Suggest the rest of the line from the latest history entry that starts with the input, or return None."""
        typed = document.text
        if not typed.strip() or len(typed) > MAX_HIGHLIGHTED_CHARS:
            return None
        for entry in reversed(buffer.history.get_strings()):
            if len(entry) > len(typed) and entry.startswith(typed):
                rest = entry[len(typed) :].partition("\n")[0]
                return Suggestion(rest) if len(rest) <= _MAX_SUGGESTION_CHARS else None
        return None


def _key_bindings(is_word: Callable[[str], bool]) -> KeyBindings:
    """Return the key bindings that override prompt-toolkit's defaults."""
    bindings = KeyBindings()
    in_text = has_focus(DEFAULT_BUFFER)

    @Condition
    def nothing_is_chosen() -> bool:
        from prompt_toolkit.application import get_app

        state = get_app().current_buffer.complete_state
        return state is not None and state.current_completion is None

    @bindings.add("enter", filter=in_text)
    def _enter(event: KeyPressEvent) -> None:
        """Accept the selected completion, or else run complete input, or else start a new line."""
        buffer = event.current_buffer
        if buffer.complete_state is not None and buffer.complete_state.current_completion is not None:
            buffer.complete_state = None
        elif is_finished(buffer.text) or is_word(buffer.text):
            buffer.validate_and_handle()
        else:
            # Queued keys mean pasted text, which has its own indentation.
            buffer.newline(copy_margin=not event.app.key_processor.input_queue)

    @bindings.add("escape", "enter", filter=in_text)
    def _run(event: KeyPressEvent) -> None:
        """Run the input even if it is incomplete."""
        event.current_buffer.validate_and_handle()

    @bindings.add("up", filter=in_text & has_completions & nothing_is_chosen)
    def _up(event: KeyPressEvent) -> None:
        """Close a menu without a selection and move up, so that the automatic menu does not block the history."""
        event.current_buffer.cancel_completion()
        event.current_buffer.auto_up(count=event.arg)

    return bindings


def readline_has_vi() -> bool:
    """Return whether readline's configuration file selects vi editing mode."""
    path = Path(os.environ.get("INPUTRC") or "~/.inputrc").expanduser()
    try:
        text = path.read_text(errors="replace")
    except OSError:
        return False
    modes = re.findall(r"^\s*set\s+editing-mode\s+(\w+)", text, re.MULTILINE | re.IGNORECASE)
    return bool(modes) and modes[-1].lower() == "vi"


def _history(shell: Interpreter) -> History:
    """Return the history on disk, or an in-memory history if the file cannot be written."""
    try:
        return SharedHistory(history_path())
    except OSError as error:
        shell.output.notice(f"Could not save the history: {describe_os_error(error)}")
        return InMemoryHistory()
