"""The TPC-H data is generated once, and loaded into plain DuckDB or the sharded database.

Both get the same tables, types and rows. Only the sharding clauses of schema.sql differ.
"""

from __future__ import annotations

import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterable
from pathlib import Path

from duckraft.engine.types import quote_string
from tests.comparisons.analytics.workload import Query, Table, Workload

_HERE = Path(__file__).parent
_TABLE = re.compile(r"(CREATE TABLE (\w+)[^;]*\))\s*(?:SHARD BY HASH \((\w+)\)|REFERENCE)\s*;")

QUERY_NUMBERS = range(1, 23)
CACHE = Path(tempfile.gettempdir()) / "duckraft-bench"
"""Generated data stays here between runs."""


def generator() -> Path | None:
    """Return the path of tpchgen-cli, in this Python's directory or on PATH, or None if it is not installed."""
    sibling = Path(sys.executable).with_name("tpchgen-cli")
    if sibling.exists():
        return sibling
    found = shutil.which("tpchgen-cli")
    return Path(found) if found is not None else None


def generate(scale: float, folder: Path | None = None) -> Path:
    """Make sure that a folder holds the eight tables as Parquet files, and return it. Raises FileNotFoundError."""
    folder = (folder or CACHE / f"tpch-{scale:g}").resolve()
    if folder.exists():
        missing = [table for table in tables() if not file(table, folder).exists()]
        if missing:
            raise FileNotFoundError(
                f"{folder} lacks {missing[0]}.parquet; delete the folder or name another one"
            )
        return folder
    program = generator()
    if program is None:
        raise FileNotFoundError("tpchgen-cli is not installed: pip install tpchgen-cli")
    folder.parent.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=folder.parent) as unfinished:
        made = Path(unfinished) / "tables"
        command = [str(program), "parquet", "--quiet", "-s", f"{scale:g}", f"--output-dir={made}"]
        subprocess.run(command, check=True)
        made.rename(folder)
    return folder


def tables() -> dict[str, Table]:
    """Return the eight tables by name."""
    schema = (_HERE / "schema.sql").read_text(encoding="utf-8")
    return {found[2]: Table(found[1], found[3]) for found in _TABLE.finditer(schema)}


def query(number: int) -> Query:
    """Return a TPC-H query (1–22) with the validation parameters."""
    return Query((_HERE / f"q{number:02}.sql").read_text(encoding="utf-8"))


def workload(folder: Path, numbers: Iterable[int] = QUERY_NUMBERS) -> Workload:
    """Return the tables, to be loaded from the files in `folder`, and the given queries."""
    loads = [copy_sql(name, folder) for name in tables()]
    return Workload(list(tables().values()), loads, {f"Q{number}": query(number) for number in numbers})


def file(table: str, folder: Path) -> Path:
    """Return the path of a table's Parquet file."""
    return folder / f"{table}.parquet"


def copy_sql(table: str, folder: Path) -> str:
    """Return the COPY statement that loads a table from its Parquet file."""
    return f"COPY {table} FROM {quote_string(str(file(table, folder)))} (FORMAT parquet)"
