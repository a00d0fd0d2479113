"""The README's examples run as written. Its marked commands are run by `.ci/run`."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).parents[2]
README = (ROOT / "README.md").read_text()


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
