"""The README's examples run as written, and so does the tutorial after them. `.ci/run` runs the marked commands."""

from __future__ import annotations

import os
import re
import shlex
import signal
import subprocess
import sys
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

import pytest

from duckraft.proxy.node.ports import is_free
from duckraft.shell.cluster.local import LocalNode, find_nodes
from duckraft.shell.cluster.processes import ProcessState
from tests.clients.programs import program

ROOT = Path(__file__).parents[2]
README = (ROOT / "README.md").read_text()
TUTORIAL = (ROOT / "docs" / "tutorial.md").read_text()

_README_PORTS = (5432, 5433, 8000)
_PAGES_TIMEOUT_S = 300
_BLOCK = re.compile(r"^(?:<!-- ([^\n]*) -->\n)?```(\w+)\n(.*?)^```$", re.MULTILINE | re.DOTALL)


class Block(NamedTuple):
    """A `Block` is a fenced block of a page. `mark` is the text of the HTML comment above it, if any."""

    mark: str
    language: str
    text: str


def blocks_of(page: str) -> list[Block]:
    """Return the fenced blocks of a page, in order."""
    return [Block(*found) for found in _BLOCK.findall(page)]


def run(folder: Path, *command: str) -> str:
    """Run a command in `folder`, and return its output. duckraft need not be installed."""
    environment = {**os.environ, "PYTHONPATH": str(ROOT / "tests" / "_importroot")}
    done = subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True, timeout=60)
    assert done.returncode == 0, done.stderr
    return done.stdout


def test_the_shell_and_python_examples_run_on_the_same_database(tmp_path: Path) -> None:
    (first,) = re.findall(
        r"^```sh\n(duckraft shop <<.*?)^```\n\n```text\n(.*?)^```$", README, re.MULTILINE | re.DOTALL
    )
    commands, printed = first
    shell = f'set -e; duckraft() {{ "{sys.executable}" -m duckraft.shell "$@"; }}\n'
    assert run(tmp_path, "bash", "-c", shell + commands) == printed
    (dropping,) = re.findall(r'^```sh\n(duckraft shop -c "SET GLOBAL archive.*?)^```$', README, re.M | re.S)
    run(tmp_path, "bash", "-c", shell + dropping)
    (python,) = re.findall(r"^```python\n(.*?)^```$", README, re.MULTILINE | re.DOTALL)
    assert run(tmp_path, sys.executable, "-c", python) == "(2,)\n"


def test_the_readme_lists_the_commands_that_ci_runs() -> None:
    marked = dict(re.findall(r"^<!-- ci: (\w+) -->\n```sh\n(.+)\n```$", README, re.MULTILINE))
    assert list(marked) == ["install", "tests", "tour"]
    assert all(marked[name].startswith("python3 -m venv .venv && ") for name in ("install", "tests"))


def readme_commands() -> list[str]:
    """Return the README's `sh` and `python` blocks as shell commands, except those that `.ci/run` runs."""
    return [
        block.text if block.language == "sh" else f"{shlex.join([sys.executable, '-c', block.text])}\n"
        for block in blocks_of(README)
        if block.language in ("sh", "python") and not block.mark.startswith("ci: ")
    ]


def tutorial_commands() -> list[tuple[str, Block | None]]:
    """Return the tutorial's shell commands, each with the `console` block that shows its output, if any.

    The first command opens duckraft's shell, and gets all `sql` blocks as its input.
    """
    opening, *blocks = blocks_of(TUTORIAL)
    sql = "".join(block.text for block in blocks if block.language == "sql")
    return [(f"{opening.text.strip()} <<'SQL'\n{sql}SQL\n", None)] + [
        (block.text, following if following and following.language == "console" else None)
        for block, following in zip(blocks, [*blocks[1:], None], strict=True)
        if block.language == "sh"
    ]


def running_nodes(folder: Path) -> list[LocalNode]:
    """Return the running nodes of all local clusters in the subdirectories of `folder`."""
    nodes = [node for file in folder.glob("*/n1.toml") for node in find_nodes(file.parent)]
    return [node for node in nodes if node.state is not ProcessState.STOPPED]


def paste(commands: list[str], scratch: Path) -> list[str]:
    """Run commands in one bash and one new directory, and return the output of each.

    All must succeed, and must leave no job or node running.
    """
    folder, launcher = scratch / "reader", scratch / "duckraft"
    folder.mkdir()
    launcher.write_text(f'#!/bin/sh\nexec {shlex.quote(sys.executable)} -m duckraft.shell "$@"\n')
    launcher.chmod(0o755)
    script = "".join(f"{{\n{text}}} > ../{number}.out\n" for number, text in enumerate(commands))
    environment = os.environ | {
        "PATH": f"{scratch}{os.pathsep}{os.environ['PATH']}",
        "PYTHONPATH": str(ROOT / "tests" / "_importroot"),
    }
    log = scratch / "errors.log"
    with (
        log.open("w") as errors,
        subprocess.Popen(
            ["bash", "-exc", script + 'test -z "$(jobs -pr)"'],
            cwd=folder,
            env=environment,
            stdin=subprocess.DEVNULL,
            stderr=errors,
            start_new_session=True,
        ) as bash,
    ):
        try:
            with suppress(subprocess.TimeoutExpired):
                bash.wait(_PAGES_TIMEOUT_S)
            assert bash.returncode == 0, log.read_text()[-3000:]
            assert running_nodes(folder) == []
        finally:
            with suppress(ProcessLookupError):
                os.killpg(bash.pid, signal.SIGKILL)
            for node in running_nodes(folder):
                node.process.send(signal.SIGKILL)
    return [(scratch / f"{number}.out").read_text() for number in range(len(commands))]


def without_totals(dashboard: str) -> list[str]:
    """Return the words of the tutorial's dashboard, without the numbers that depend on the producer's speed."""
    return re.sub(r"[\d.]{4,}|-+", "", dashboard).split()


def check_tutorial(printed: list[str]) -> None:
    """Compare the output of each of the tutorial's commands with what the page shows and says."""
    for (command, shown), output in zip(tutorial_commands(), printed, strict=True):
        if shown is not None and shown.mark == "numbers vary":
            assert without_totals(output) == without_totals(shown.text), command
        elif shown is not None:
            assert output == shown.text, command
    for quoted in ("shard 3 of 4", "30,720 rows scanned, 10,000 matched", "incremental views: daily"):
        assert quoted in TUTORIAL
        assert quoted in printed[0]
    paid = [int(count) for count in re.findall(r"^ paid +\| +(\d+)", "".join(printed[1:]), re.MULTILINE)]
    assert len(paid) == 4
    assert paid == sorted(set(paid)), "the dashboard must show more orders after each batch"


@pytest.mark.slow
def test_the_tutorial_runs_after_the_readme_in_one_directory(tmp_path: Path) -> None:
    program("curl")
    program("psql")
    if taken := [port for port in _README_PORTS if not is_free(port, "127.0.0.1")]:
        pytest.skip(f"the README's examples would reach another server, on the ports {taken}")
    readme = readme_commands()
    printed = paste([*readme, *(command for command, _ in tutorial_commands())], tmp_path)
    check_tutorial(printed[len(readme) :])
