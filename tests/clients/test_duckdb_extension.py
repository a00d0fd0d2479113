"""Another DuckDB attaches the server through its postgres extension, and runs queries, DML and DDL.

The extension needs the DuckDB version that it was built for, so the test installs both in a separate virtual
environment.
"""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from tests.clients.programs import DATABASE, USER, Server, environment, missing

_PACKAGES = ("duckdb==1.4.4", "duckdb-ext-postgres==1.4.4.20260205")
_PROGRAM = """
import glob, sys, duckdb
(extension,) = glob.glob(sys.prefix + "/lib/python*/site-packages/duckdb_ext/extensions/v*/*/postgres_scanner.*")
connection = duckdb.connect()
connection.execute("SET enable_progress_bar = false")
connection.execute(f"LOAD '{extension}'")
connection.execute(f"ATTACH '{sys.argv[1]}' AS p (TYPE postgres)")
for statement in sys.stdin.read().split(";"):
    if statement.strip():
        print(connection.execute(statement).fetchall())
"""


@pytest.fixture(scope="module")
def python(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return an interpreter with DuckDB and the extension, or skip the test if they cannot be installed."""
    directory = tmp_path_factory.mktemp("duckdb")
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", str(directory)], check=True, timeout=120)
    found = directory / "bin" / "python"
    pip = [sys.executable, "-m", "pip", "--python", str(found), "--quiet", "--disable-pip-version-check"]
    command = [*pip, "install", *_PACKAGES]
    done = subprocess.run(command, capture_output=True, text=True, timeout=300)
    if done.returncode:
        missing(f"DuckDB's postgres extension ({done.stderr.strip()[-300:]})")
    return found


def _run(python: Path, server: Server, script: str) -> list[str]:
    """Return the rows of each statement."""
    address = f"host={server.host} port={server.port} user={USER} dbname={DATABASE}"
    command = [str(python), "-c", _PROGRAM, address]
    done = subprocess.run(
        command, input=script, capture_output=True, text=True, timeout=120, env=environment()
    )
    assert done.returncode == 0, done.stderr
    return done.stdout.splitlines()


@pytest.mark.parametrize(
    "key", ["id INTEGER PRIMARY KEY", "id BIGINT PRIMARY KEY", "id VARCHAR PRIMARY KEY", "id INTEGER"]
)
def test_another_duckdb_runs_queries_dml_and_ddl(python: Path, server: Server, key: str) -> None:
    script = f"""
        DROP TABLE IF EXISTS p.kilns;
        CREATE TABLE p.kilns ({key}, name VARCHAR, heat DOUBLE);
        INSERT INTO p.kilns SELECT i, CASE WHEN i % 3 > 0 THEN 'k' || i END, i / 4 FROM range(1000) AS r(i);
        UPDATE p.kilns SET heat = heat + 0.1, name = 'hot' WHERE heat >= 240;
        DELETE FROM p.kilns WHERE name IS NULL;
        SELECT count(*), max(heat), count(*) FILTER (name = 'hot') FROM p.kilns;
        CREATE TABLE p.fired AS SELECT 'k7' AS name;
        SELECT * FROM p.fired;
        DROP TABLE p.fired;
        DROP TABLE p.kilns
    """
    assert _run(python, server, script) == [
        "[]", "[]", "[(1000,)]", "[(40,)]", "[(320,)]", "[(680, 249.85, 40)]", "[(1,)]", "[('k7',)]", "[]", "[]",
    ]  # fmt: skip
