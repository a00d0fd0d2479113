"""A Java program copies all rows from one server to another through JDBC."""

from __future__ import annotations

import subprocess
import tempfile
from functools import cache
from pathlib import Path

from tests.clients.programs import DATABASE, environment, missing, program
from tests.clients.test_jdbc import DRIVER

from .drivers import serve_postgres
from .paths import Refusal, Transfer


@cache
def _compiled() -> tempfile.TemporaryDirectory[str]:
    """Compile Copy.java once, and return the directory of its classes, which lasts as long as this process."""
    if not DRIVER.is_file():
        missing("libpostgresql-jdbc-java")
    folder = tempfile.TemporaryDirectory()
    source = Path(__file__).with_name("Copy.java")
    subprocess.run(
        [program("javac"), "-cp", str(DRIVER), "-d", folder.name, str(source)], check=True, timeout=300
    )
    return folder


def by_jdbc(transfer: Transfer) -> None:
    """Copy the rows with JDBC's getObject and setObject, using java.time classes, and record rejected rows."""
    transfer.make_target()
    with serve_postgres(transfer.source) as source, serve_postgres(transfer.target) as target:
        done = subprocess.run(
            [
                *(program("java"), "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"),
                *("-cp", f"{_compiled().name}:{DRIVER}", "Copy"),
                *(f"jdbc:postgresql://127.0.0.1:{port}/{DATABASE}" for port in (source, target)),
            ],
            capture_output=True,
            encoding="utf-8",
            env=environment(),
            timeout=600,
        )
    if done.returncode:
        raise RuntimeError(done.stderr)
    for line in done.stdout.splitlines():
        number, state, message = line.split("\t", 2)
        transfer.refused[int(number)] = Refusal(state, message)
