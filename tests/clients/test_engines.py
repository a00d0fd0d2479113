"""Ray, Dask, Spark, polars and PyTorch copy a table by the recipes of the manual, while it is being emptied."""

from __future__ import annotations

import pytest

from .engines import RECIPES, can_isolate, has_module, run_isolated
from .programs import missing

MODULES = {"Ray Data": "ray", "Dask": "dask", "Spark": "pyspark", "polars": "polars", "PyTorch": "torch"}

BEFORE = """
import duckraft
from duckraft.engine.database import Database
from duckraft.proxy.lines.connection import LinesConnection
from tests.proxy.server_thread import serving

ROWS = "SELECT range AS id, range / 4 AS total FROM range(50000)"
if ENGINE != "PyTorch":  # Its tensors have numbers only.
    ROWS = '''SELECT id, if(id = 1, 'nan'::DOUBLE, nullif(total, 0)) AS total, [id, NULL] AS list,
        nullif(id, 2) + (1::BIGINT << 60) AS large, TIMESTAMP '2026-03-29 02:30:00' AS naive,
        TIMESTAMPTZ '2026-03-29 02:30:00+00' AS zoned FROM (%s)''' % ROWS


def copy(connection):
    connection.execute("SET TimeZone = 'Asia/Tokyo'")
    connection.execute(f"CREATE TABLE orders SHARD BY HASH (id) AS {ROWS}")
    connection.execute(f"CREATE TABLE copied SHARD BY HASH (id) AS {ROWS} LIMIT 0")
    with connection.partitions("FROM orders") as parts, connection.sink("copied") as sink:
        connection.execute("DELETE FROM orders")
        globals().update(parts=parts, sink=sink)
        exec(RECIPE, globals())
    same = f"SELECT count(*), (SELECT count(*) FROM (FROM copied INTERSECT {ROWS})) FROM copied"
    print("copied", len(parts), connection.execute(same).fetchall())


with Database.open() as database, serving(database, LinesConnection) as running:
    with duckraft.connect(f"duckraft://127.0.0.1:{running.port}") as connection:
        copy(connection)
"""
EMBEDDED = """
with duckraft.connect() as connection:
    copy(connection)
"""


def test_every_recipe_is_run():
    assert RECIPES.keys() == MODULES.keys()


@pytest.mark.parametrize("engine", MODULES)
def test_a_recipe_copies_the_table(engine, tmp_path):
    if not has_module(MODULES[engine]):
        missing(MODULES[engine])
    if not can_isolate():
        pytest.skip("this system does not let us make a network")
    has_embedded = engine != "PyTorch"  # Its workers are forked.
    script = tmp_path / "recipe.py"
    script.write_text(
        f"ENGINE = {engine!r}\nRECIPE = {RECIPES[engine]!r}\n{BEFORE}{EMBEDDED if has_embedded else ''}"
    )
    done = run_isolated([str(script)], tmp_path, 280)
    told = [line for line in done.stdout.splitlines() if line.startswith("copied")]
    assert told == ["copied 4 [(50000, 50000)]"] * (1 + has_embedded), done.stderr[-4000:]
