"""The snowflake schema's data is generated in plain DuckDB, and copied to the sharded database.

Both get the same rows in the same order. Sales and refunds are sharded by order number, and stock by product.
Dimensions are reference tables.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from pathlib import Path

import duckdb

from duckraft.engine.types import quote_string

_HERE = Path(__file__).parent
_SHARD_KEYS = {"sales": "sale_order", "refunds": "refund_order", "stock": "stock_product_id"}


def generate(plain: duckdb.DuckDBPyConnection, scale: float) -> None:
    """Create and fill the tables. At scale 1 they have 5 million sales rows."""
    plain.execute(f"SET VARIABLE scale = {scale}")
    plain.execute(_text("macros.sql").replace("CREATE MACRO", "CREATE TEMPORARY MACRO"))
    plain.execute(_text("tables.sql"))
    plain.execute("CHECKPOINT")


def copy(plain: duckdb.DuckDBPyConnection, execute: Callable[[str], object], folder: Path) -> None:
    """Copy the tables to the sharded database through Parquet files in `folder`."""
    for table in tables():
        file = quote_string(str(folder / f"{table}.parquet"))
        key = _SHARD_KEYS.get(table.rpartition("_")[2])
        layout = "REFERENCE" if key is None else f"SHARD BY HASH ({key})"
        plain.execute(f"COPY {table} TO {file}")
        execute(f"CREATE TABLE {table} {layout} AS FROM {file}")


def tables() -> list[str]:
    """Return the names of the 24 tables."""
    return re.findall(r"CREATE TABLE (\w+)", _text("tables.sql"))


def queries() -> dict[str, str]:
    """Return the SQL of each query by name."""
    return dict(re.findall(r"^-- (\w+)\n(.*?);", _text("queries.sql"), re.MULTILINE | re.DOTALL))


def _text(name: str) -> str:
    return (_HERE / name).read_text(encoding="utf-8")
