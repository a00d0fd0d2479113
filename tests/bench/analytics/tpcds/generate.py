"""This script writes the TPC-DS tables and queries into a directory: `python generate.py SCALE DIRECTORY`.

It runs in its own virtual environment (`data.py`), so it imports nothing from this project.
"""

from __future__ import annotations

import sys
from importlib import resources
from pathlib import Path

import duckdb


def main(scale: float, folder: Path) -> None:
    """Write a Parquet file for each table, schema.sql, and q01.sql to q99.sql."""
    extension = next(Path(str(resources.files("duckdb_extension_tpcds"))).rglob("*.duckdb_extension"))
    # Use a database file, so that the scale is not limited by memory.
    with duckdb.connect(str(folder.with_suffix(".duckdb"))) as connection:
        connection.load_extension(str(extension))
        connection.execute(f"CALL dsdgen(sf = {scale})")
        quoted = str(folder).replace("'", "''")
        connection.execute(f"EXPORT DATABASE '{quoted}' (FORMAT parquet)")
        for number, text in connection.execute("FROM tpcds_queries()").fetchall():
            (folder / f"q{number:02}.sql").write_text(text, encoding="utf-8")


if __name__ == "__main__":
    main(float(sys.argv[1]), Path(sys.argv[2]))
