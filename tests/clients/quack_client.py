"""The Quack client is a real DuckDB 1.5.5 with its Quack extension, in a subprocess.

It needs a separate environment with the packages of `quack-requirements.txt`, whose interpreter DUCKRAFT_QUACK_PYTHON
names. DuckDB loads the extensions only because they are officially signed, and installs none automatically.
"""

from __future__ import annotations

import json
import os
import subprocess
from pathlib import Path
from typing import Any

from tests.clients.programs import environment, missing, program

_PROGRAM = """
import importlib.util, json, pathlib, sys, duckdb
connection = duckdb.connect(sys.argv[1], config={"autoinstall_known_extensions": False})
connection.execute("SET enable_progress_bar = false")
for name in ("httpfs", "quack"):
    package = importlib.util.find_spec(f"duckdb_extension_{name}").submodule_search_locations[0]
    connection.execute(f"LOAD '{next(pathlib.Path(package).glob(f'extensions/*/{name}.duckdb_extension'))}'")
for line in sys.stdin:
    try:
        answer = {"rows": connection.execute(json.loads(line)).fetchall()}
    except duckdb.Error as error:
        answer = {"error": str(error)}
    print(json.dumps(answer, default=str), flush=True)
"""


class RefusedError(Exception):
    """DuckDB has raised an error in the subprocess."""


def python() -> str:
    """Return the interpreter that has the Quack client. If there is none, treat it as a missing dependency."""
    return program(os.environ.get("DUCKRAFT_QUACK_PYTHON") or missing("DuckDB 1.5.5 (DUCKRAFT_QUACK_PYTHON)"))


class RealDuckDB:
    """This context manager runs DuckDB on the database `path` in a subprocess, and kills it on exit."""

    def __init__(self, path: Path | str = ":memory:") -> None:
        self._process = subprocess.Popen(
            [python(), "-I", "-c", _PROGRAM, str(path)],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            env=environment(),
        )

    def __call__(self, sql: str) -> list[tuple[Any, ...]]:
        """Run a statement and return its rows, with text for values that JSON cannot represent. Raises RefusedError."""
        assert self._process.stdin is not None
        assert self._process.stdout is not None
        print(json.dumps(sql), file=self._process.stdin, flush=True)
        answer = json.loads(self._process.stdout.readline())
        if "error" in answer:
            raise RefusedError(answer["error"])
        return [tuple(row) for row in answer["rows"]]

    def attach(self, port: int, token: str = "anything", more: str = "", name: str = "x") -> None:
        """Attach a Quack server that listens on a local port."""
        self(f"ATTACH 'quack:127.0.0.1:{port}' AS {name} (TOKEN '{token}'{more})")

    def __enter__(self) -> RealDuckDB:
        return self

    def __exit__(self, *_: object) -> None:
        self._process.kill()
        self._process.communicate()
