"""This program simulates a kill at each step of a statement: `python crash.py SCRIPT`, where SCRIPT is JSON.

    {"directory": …, "before": [sql, …], "statement": sql, "check": [sql, …]}

It creates a database by running `before`, and reopens it for `statement`. A SIGKILL leaves the files as they are, so
they are copied at each step. A step is a change of the catalog file, or a CREATE, DROP, ALTER or COMMIT in DuckDB.

A child process then opens each copy, and one JSON line is printed: the step, and the rows or SQLSTATE of each `check`.
A copy that equals the previous one is not opened again. The last line is for a kill just after the statement has
finished.
"""

from __future__ import annotations

import json
import os
import re
import sys
from collections.abc import Callable
from contextlib import suppress
from itertools import count
from pathlib import Path
from typing import Any

import numpy
import pyarrow

from duckraft.engine.adapter import duck

# The children are forked from this process, so they need not import these modules again.
from duckraft.engine.catalog import store
from duckraft.engine.database import Database
from duckraft.engine.ddl import ddl, recovery
from duckraft.engine.dml import dml, scatter
from duckraft.engine.errors import Error
from duckraft.engine.planner import cache, explain

IMPORTED_BEFORE_FORKING = (ddl, dml, recovery, scatter, cache, explain, numpy, pyarrow)
_STEP = re.compile(r"CREATE|DROP|ALTER|COMMIT")


class _Copies:
    """This takes point-in-time copies of a directory, numbered from 0."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._count = 0

    def take(self) -> None:
        """Take the next copy. Other threads may be writing, so the files are read until two passes agree."""
        read = _files(self._directory)
        while (again := _files(self._directory)) != read:
            read = again
        target = _copy_path(self._directory, self._count)
        target.mkdir()
        for name, content in read.items():
            if content is None:
                (target / name).mkdir()
            else:
                (target / name).write_bytes(content)
        self._count += 1

    def at_each_step(self) -> None:
        """Install hooks that take a copy before each DDL or COMMIT in DuckDB, and before and after each catalog
        save."""
        execute, save, take = duck.execute, store.CatalogStore.save, self.take

        def watched_execute(connection: Any, sql: str, parameters: Any = None, parsed: Any = None) -> Any:
            if _STEP.match(sql):
                take()
            return execute(connection, sql, parameters, parsed)

        def watched_save(self: Any, catalog: Any) -> None:
            take()
            save(self, catalog)
            take()

        duck.execute = watched_execute
        store.CatalogStore.save = watched_save  # type: ignore[method-assign]


def _copy_path(directory: Path, step: int) -> Path:
    return directory.with_name(f"{directory.name}-{step}")


def _files(directory: Path) -> dict[Path, bytes | None]:
    """Map each relative path under a directory to the file's bytes, or to None for a subdirectory."""
    found: dict[Path, bytes | None] = {}
    for path in sorted(directory.rglob("*")):
        with suppress(FileNotFoundError):
            found[path.relative_to(directory)] = None if path.is_dir() else path.read_bytes()
    return found


def _run(job: dict[str, Any], directory: Path) -> None:
    with Database.open(directory, shards=2, threads=1) as database:
        session = database.session()
        for sql in job["before"]:
            session.execute(sql)
    session = Database.open(directory, threads=1).session()
    copies = _Copies(directory)
    copies.at_each_step()
    session.execute(job["statement"])
    copies.take()


def _run_checks(job: dict[str, Any], directory: Path) -> None:
    answers: list[Any] = []
    with Database.open(directory, threads=1) as database:
        for sql in job["check"]:
            try:
                answers.append([list(row) for row in database.session().execute(sql).fetchall()])
            except Error as error:
                answers.append(error.sqlstate)
    directory.with_suffix(".json").write_text(json.dumps(answers, default=str))


def _run_forked(run: Callable[[dict[str, Any], Path], None], job: dict[str, Any], directory: Path) -> None:
    """Call a function in a forked process and wait for it. Raises SystemExit if it fails."""
    pid = os.fork()
    if pid == 0:
        run(job, directory)
        os._exit(0)
    if os.waitpid(pid, 0)[1]:
        raise SystemExit(f"{run.__name__} failed in {directory}")


def main() -> None:
    job = json.loads(Path(sys.argv[1]).read_text())
    directory = Path(job["directory"])
    _run_forked(_run, job, directory)
    before, answers = None, ""
    for step in count():
        copy = _copy_path(directory, step)
        if not copy.exists():
            break
        if (files := _files(copy)) != before:
            _run_forked(_run_checks, job, copy)
            before, answers = files, copy.with_suffix(".json").read_text()
        sys.stdout.write(f"[{step}, {answers}]\n")


if __name__ == "__main__":
    main()
