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
@pytest.mark.parametrize("sql", [_QUERY, f"FROM ({_QUERY})"], ids=["subqueries", "one scan"])
def test_values_keep_their_text(values, sql):
    _compare(sql, [list(range(len(values))), values])


def _compare(sql, parameters):
    """Check that the rewritten query has DuckDB's rows, and return how often it scans the arrays."""
    query, rows = unnested_arrays(sql, parameters)
    with closing(duckdb.connect()) as connection:
        connection.register("rows handed in", rows)
        assert connection.execute(query).fetchall() == connection.execute(sql, parameters).fetchall()
    return query.count("rows handed in")


@pytest.mark.parametrize(
    ("sql", "scans"),
    [
        ("SELECT a + 1, b FROM (SELECT unnest($1::INT[]), unnest(CAST($2 AS TEXT[]))) AS s(a, b)", 1),
        ("FROM (SELECT unnest($1) AS p2, p2 + 1, upper(unnest($2)), 7 -- a comment\n)", 1),
        ("FROM (SELECT DISTINCT unnest($1) > 0, unnest($2) IS NULL) ORDER BY ALL", 1),
        ("FROM (SELECT unnest($1), unnest($2) LIMIT 2)", 2),
        ("FROM (SELECT unnest($1), unnest($2) WHERE false)", 2),
        ("FROM (SELECT unnest($1), unnest($2), * FROM range(2)) ORDER BY ALL", 2),
        ("FROM (SELECT unnest($1), unnest($2) UNION ALL SELECT 0, 'z') ORDER BY ALL", 2),
        ("FROM (SELECT unnest($1)), (SELECT unnest($2)) ORDER BY ALL", 2),
        ("FROM (SELECT unnest($1), (SELECT max(b) FROM (SELECT unnest($2) AS b)))", 2),
        ("FROM (FROM range(2) SELECT unnest($1), unnest($2)) ORDER BY ALL", 2),
        ("FROM unnest($1) AS a, unnest($2) AS b ORDER BY ALL", 2),
    ],
)
def test_only_a_select_list_without_clauses_reads_all_arrays_in_one_scan(sql, scans):
    assert _compare(sql, [[1, 2, 3], ["a", None]]) == scans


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
