"""The snowflake schema's data is generated in plain DuckDB, and written to Parquet files for all contestants.

Sales and refunds are sharded by order number, and stock by product. Dimensions are reference tables.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from pathlib import Path

import duckdb

from duckraft.engine.types import quote_string
from tests.comparisons.analytics.tpch.data import copy_sql, file
from tests.comparisons.analytics.workload import Query, Table, Workload

_SHARD_KEYS = {"sales": "sale_order", "refunds": "refund_order", "stock": "stock_product_id"}


def workload(scale: float, names: Iterable[str], folder: Path) -> Workload:
    """Generate the 24 tables in a folder, and return them with the named queries. Scale 1 has 5 million sales."""
    with duckdb.connect(str(folder / "generator.duckdb")) as plain:
        plain.execute("SET enable_progress_bar = false")
        plain.execute(f"SET VARIABLE scale = {scale}")
        plain.execute(_text("macros.sql").replace("CREATE MACRO", "CREATE TEMPORARY MACRO"))
        plain.execute(_text("tables.sql"))
        created = dict(plain.execute("SELECT table_name, sql FROM duckdb_tables()").fetchall())
        for name in created:
            plain.execute(f"COPY {name} TO {quote_string(str(file(name, folder)))}")
    return Workload(
        [Table(sql.rstrip(";"), _SHARD_KEYS.get(name.rpartition("_")[2])) for name, sql in created.items()],
        [copy_sql(name, folder) for name in created],
        {name: Query(queries()[name]) for name in names},
    )


def queries() -> dict[str, str]:
    """Return the SQL of each query by name."""
    return dict(re.findall(r"^-- (\w+)\n(.*?);", _text("queries.sql"), re.MULTILINE | re.DOTALL))


def _text(name: str) -> str:
    return Path(__file__).with_name(name).read_text(encoding="utf-8")
