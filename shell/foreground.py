"""A program that shares the terminal, such as a pager, keeps it until it exits.

Ctrl-C reaches every process of the foreground group, and a program may handle it and go on. If the prompt returned
then, both would read the keyboard.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from subprocess import Popen


def deferring_interrupt(command: str) -> str:
    """Return a command line whose `sh` reacts to Ctrl-C only after its current program has exited."""
    return f"trap 'exit 130' INT; {command}"


def wait_for_exit(program: Popen[Any]) -> None:
    """Wait until a program has exited, and only then raise KeyboardInterrupt for any Ctrl-C meanwhile."""
    is_interrupted = False
    while program.returncode is None:
        try:
            program.wait()
        except KeyboardInterrupt:
            is_interrupted = True
        except SystemExit:
            program.terminate()
            raise
    if is_interrupted:
        raise KeyboardInterrupt
