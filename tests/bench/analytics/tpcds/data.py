"""The TPC-DS schema, data and queries are generated at run time and cached.

The generator is an extension of DuckDB 1.5.5, which cannot be installed together with duckraft's DuckDB, so it gets its
own virtual environment.
"""

from __future__ import annotations

import re
import subprocess
import sys
import tempfile
from collections.abc import Iterable
from pathlib import Path

from tests.comparisons.analytics.tpch.data import CACHE, copy_sql
from tests.comparisons.analytics.workload import Query, Table, Workload

QUERY_NUMBERS = range(1, 100)

_REQUIREMENTS = ("duckdb==1.5.5", "duckdb-extension-tpcds==1.5.5")
_CREATE = re.compile(r"CREATE TABLE (\w+)[^;]*")
_SHARD_KEYS = {
    "store_sales": "ss_ticket_number",
    "store_returns": "sr_ticket_number",
    "catalog_sales": "cs_order_number",
    "catalog_returns": "cr_order_number",
    "web_sales": "ws_order_number",
    "web_returns": "wr_order_number",
    "inventory": "inv_item_sk",
    "item": "i_item_sk",
    "customer": "c_customer_sk",
    "customer_address": "ca_address_sk",
    "customer_demographics": "cd_demo_sk",
}
"""All other tables are reference tables."""


def workload(scale: float, numbers: Iterable[int]) -> Workload:
    """Return the TPC-DS tables and the given queries, generating their files on first use."""
    folder = CACHE / f"tpcds-{scale:g}"
    if not folder.exists():
        _generate(scale, folder)
    created = list(_CREATE.finditer((folder / "schema.sql").read_text(encoding="utf-8")))
    return Workload(
        [Table(each[0], _SHARD_KEYS.get(each[1])) for each in created],
        [copy_sql(each[1], folder) for each in created],
        {
            f"Q{number}": Query((folder / f"q{number:02}.sql").read_text(encoding="utf-8"))
            for number in numbers
        },
    )


def _generate(scale: float, folder: Path) -> None:
    python, script = _generator_python(), Path(__file__).with_name("generate.py")
    folder.parent.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=folder.parent) as unfinished:
        made = Path(unfinished) / "tables"
        subprocess.run([python, "-I", script, f"{scale:g}", made], check=True)
        made.rename(folder)


def _generator_python() -> Path:
    """Return the interpreter of the generator's virtual environment, which is created on first use."""
    environment = CACHE / "tpcds-generator"
    python, installed = environment / "bin" / "python", environment / "installed"
    if not installed.exists():
        subprocess.run([sys.executable, "-m", "venv", "--clear", environment], check=True)
        subprocess.run([python, "-I", "-m", "pip", "install", "--quiet", *_REQUIREMENTS], check=True)
        installed.touch()
    return python
