"""The TPC-H data is generated once, and loaded into plain DuckDB or the sharded database.

Both get the same tables, types and rows. Only the sharding clauses of schema.sql differ.
"""

from __future__ import annotations

import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterable
from pathlib import Path

from duckraft.engine.types import quote_string

_HERE = Path(__file__).parent
_SHARDING = re.compile(r"\)\s*(?:SHARD BY HASH \(\w+\)|REFERENCE)\s*;")
_CREATED = re.compile(r"CREATE TABLE (\w+)")

QUERY_NUMBERS = range(1, 23)


def generator() -> Path | None:
    """Return the path of tpchgen-cli, in this Python's directory or on PATH, or None if it is not installed."""
    sibling = Path(sys.executable).with_name("tpchgen-cli")
    if sibling.exists():
        return sibling
    found = shutil.which("tpchgen-cli")
    return Path(found) if found is not None else None


def default_folder(scale: float) -> Path:
    """Return the folder in which the data of a scale factor is cached between runs."""
    return Path(tempfile.gettempdir()) / "duckraft-bench" / f"tpch-{scale:g}"


def generate(scale: float, folder: Path) -> Path:
    """Make sure that `folder` holds the eight tables as Parquet files, and return it. Raises FileNotFoundError."""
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


def schema() -> str:
    """Return the CREATE TABLE statements with their sharding clauses."""
    return (_HERE / "schema.sql").read_text(encoding="utf-8")


def plain_schema() -> str:
    """Return the CREATE TABLE statements without sharding clauses, for plain DuckDB."""
    return _SHARDING.sub(");", schema())


def tables() -> list[str]:
    """Return the names of the eight tables."""
    return _CREATED.findall(schema())


def query(number: int) -> str:
    """Return the SQL of a TPC-H query (1–22) with the validation parameters."""
    return (_HERE / f"q{number:02}.sql").read_text(encoding="utf-8")


def queries(numbers: Iterable[int]) -> dict[str, str]:
    """Return the SQL of the given queries by name, such as `Q6`."""
    return {f"Q{number}": query(number) for number in numbers}


def load(execute: Callable[[str], object], definitions: str, folder: Path) -> None:
    """Create the tables of `definitions` and fill them from the files in `folder`."""
    for statement in definitions.split(";"):
        if _CREATED.search(statement):
            execute(statement)
    for table in tables():
        execute(copy_sql(table, folder))


def file(table: str, folder: Path) -> Path:
    """Return the path of a table's Parquet file."""
    return folder / f"{table}.parquet"


def copy_sql(table: str, folder: Path) -> str:
    """Return the COPY statement that loads a table from its Parquet file."""
    return f"COPY {table} FROM {quote_string(str(file(table, folder)))} (FORMAT parquet)"
