"""`duckraft start` prints its addresses, logs line by line, shuts down gracefully and restarts."""

from __future__ import annotations

import re
import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from duckraft.shell import exit_codes
from tests.shell.support import ask, command_line, environment

pytestmark = pytest.mark.slow

LISTENERS = ("--listen", "127.0.0.1:0", "--lines", "127.0.0.1:0")


@contextmanager
def node(*options: str) -> Iterator[subprocess.Popen[str]]:
    """Run a node during the block."""
    process = subprocess.Popen(
        command_line("start", *options),
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        env=environment(),
    )
    try:
        yield process
    finally:
        process.kill()
        process.communicate()


def lines_address(process: subprocess.Popen[str]) -> str:
    """Return the line protocol address that the node prints."""
    assert process.stdout is not None
    protocol, _, address = process.stdout.readline().strip().partition(" ")
    assert protocol == "lines"
    return address


def test_a_node_bootstraps_stops_gracefully_and_restarts_with_its_data(tmp_path: Path) -> None:
    options = ("--name", "n1", "--data", str(tmp_path / "n1"), *LISTENERS)
    with node(*options) as process:
        address = lines_address(process)
        ask(address, "CREATE TABLE t (a INTEGER)")
        ask(address, "INSERT INTO t VALUES (1)")
        process.send_signal(signal.SIGTERM)
        errors = process.communicate(timeout=60)[1]
        assert process.returncode == exit_codes.SUCCESS
        assert "Traceback" not in errors
        assert all(re.match(r"time=\S+Z level=\w+ node=n1 ", line) for line in errors.splitlines())
    with node(*options) as process:
        assert ask(lines_address(process), "SELECT a FROM t") == [[1]]


def test_a_node_starts_from_a_configuration_file_alone(tmp_path: Path) -> None:
    file = tmp_path / "node.toml"
    file.write_text('name = "n1"\ndata = "n1"\nlisten = "127.0.0.1:0"\nlines = ["127.0.0.1:0"]\n')
    with node("--config", str(file)) as process:
        assert ask(lines_address(process), "SELECT 42") == [[42]]
    assert (tmp_path / "n1").stat().st_mode & 0o777 == 0o700


@pytest.mark.parametrize(
    ("options", "code", "told"),
    [
        (["--data", "x"], exit_codes.USAGE, "--name is required"),
        (["--config", "nothing.toml"], exit_codes.USAGE, "nothing.toml: No such file"),
        (["--listen", "nowhere"], exit_codes.USAGE, 'invalid address "nowhere"'),
        (["--name", "n1", "--data", "/proc/x"], exit_codes.NO_DATABASE, "/proc/x"),
        (
            ["--name", "n1", "--data", "{folder}/n1", "--join", "127.0.0.1:1"],
            exit_codes.NO_DATABASE,
            '/secret\\" does not exist',
        ),
    ],
)
def test_startup_errors_are_reported(options: list[str], code: int, told: str, tmp_path: Path) -> None:
    with node(*(option.format(folder=tmp_path) for option in options)) as process:
        errors = process.communicate(timeout=60)[1]
        assert (process.returncode, "Traceback" in errors) == (code, False)
        assert told in errors
