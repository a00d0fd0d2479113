"""These exceptions end a command, a script or the shell early. Statements raise `engine.errors.Error` instead."""

from __future__ import annotations


class CommandError(Exception):
    """A shell command was used incorrectly or has failed. The message is shown to the user."""


class StopScript(Exception):  # noqa: N818  (not an error: one was already reported)
    """A script ends here because a statement or command in it failed."""


class Quit(Exception):  # noqa: N818  (not an error: the user asked for it)
    """The user asked to quit. `code` is the requested exit code, if any."""

    def __init__(self, code: int | None = None) -> None:
        super().__init__()
        self.code = code
