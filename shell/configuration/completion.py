"""`duckraft completion` provides tab completion for bash, zsh and fish."""

from __future__ import annotations

import click
from click.shell_completion import get_completion_class

VARIABLE = "_DUCKRAFT_COMPLETE"
"""The system shell sets this environment variable when it requests completions."""

_SET_UP = {
    "bash": 'eval "$(duckraft completion bash)"      in ~/.bashrc',
    "zsh": 'eval "$(duckraft completion zsh)"       in ~/.zshrc',
    "fish": "duckraft completion fish | source       in ~/.config/fish/config.fish",
}


@click.command(
    "completion",
    context_settings={"help_option_names": ["-h", "--help"], "max_content_width": 100},
    epilog="\b\nAdd this line to your shell's startup file:\n"
    + "\n".join(f"  {line}" for line in _SET_UP.values()),
)
@click.argument("shell", type=click.Choice(tuple(_SET_UP)))
def completion_command(shell: str) -> int:
    """Print a tab completion script for SHELL."""
    kind = get_completion_class(shell)
    assert kind is not None  # click supports all of these shells.
    click.echo(kind(click.get_current_context().command, {}, "duckraft", VARIABLE).source())
    return 0


def print_completions(whole: click.Command, instruction: str) -> int:
    """Print the completions at the cursor, and return the exit code. `instruction` is the value of `VARIABLE`."""
    from click.shell_completion import shell_complete

    return shell_complete(whole, {}, "duckraft", VARIABLE, instruction)
