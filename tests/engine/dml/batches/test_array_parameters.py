"""An unnested parameter means the same in a change batch as in DuckDB."""

from __future__ import annotations

import subprocess
import sys
from contextlib import closing
from datetime import UTC, date, datetime
from decimal import Decimal
from uuid import UUID

import duckdb
import pytest

from duckraft.engine.dml.batches.array_parameters import unnested_arrays
from tests.shell.support import environment

_QUERY = "SELECT unnest($1) AS id, CAST(unnest($2) AS VARCHAR) AS text, unnest($2) IS NULL AS is_null"


@pytest.mark.parametrize(
    "values",
    [
        [1, None, -(2**40)],
        [1.5, float("nan"), float("-inf"), 1e300, -0.0],
        [Decimal("1.50"), Decimal("-200"), None],
        [Decimal(12), Decimal(-7)],
        [True, False, None],
        ["it's", "NULL", "", " [a, b] ", None],
        [UUID(int=7), None],
        [date(1, 1, 1), date(2026, 3, 1)],
        [datetime(2026, 3, 1, 1, 2, 3, 4), datetime(2026, 3, 1)],
        [datetime(2026, 3, 1, tzinfo=UTC)],
    ],
    ids=str,
)
def test_values_keep_their_text(values):
    parameters = [list(range(len(values))), values]
    query, rows = unnested_arrays(_QUERY, parameters)
    with closing(duckdb.connect()) as connection:
        connection.register("rows handed in", rows)
        assert connection.execute(query).fetchall() == connection.execute(_QUERY, parameters).fetchall()


@pytest.mark.parametrize(
    "values", [[], [None], [[1], [2]], [{"a": 1}], [1, "a"], [2**70], [b"a"], "[1]"], ids=str
)
def test_other_values_stay_parameters(values):
    assert unnested_arrays(_QUERY, [[1], values]) is None


def test_a_parameter_that_is_not_unnested_keeps_all_as_parameters():
    assert unnested_arrays("SELECT unnest($1), $2", [[1], [2]]) is None


@pytest.mark.slow
def test_a_batch_of_arrays_does_not_import_pandas():
    program = """
import sys, duckraft
connection = duckraft.connect()
connection.execute("CREATE TABLE t (id INT PRIMARY KEY, note TEXT)")
connection.execute("INSERT INTO t SELECT unnest($1), unnest($2)", [[1, 2], ["a", None]])
assert "pandas" not in sys.modules
"""
    subprocess.run([sys.executable, "-c", program], env=environment(), check=True, timeout=120)
