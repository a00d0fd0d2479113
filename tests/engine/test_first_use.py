"""A process behaves the same without importing the `duckdb` package, which other tests always import."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

import duckraft

pytestmark = pytest.mark.slow

_BEGINNING = """
import datetime, decimal, uuid
import duckraft
c = duckraft.connect("db", shards=2)
c.execute("SET TimeZone = 'America/New_York'")
c.execute("CREATE TABLE t (id BIGINT PRIMARY KEY, v VARCHAR) SHARD BY HASH (id)")
def show(sql, *parameters):
    try:
        print(c.execute(sql, *parameters).fetchall(), c.description)
    except duckraft.Error as error:
        print(type(error).__name__, error.sqlstate, error)
"""

_WITHOUT = """
show("FROM test_all_types()")
zone = datetime.timezone(datetime.timedelta(hours=2))
for value in (
    None, True, 2**70, 0.5, "ü", b"\\0", decimal.Decimal("1.50"), uuid.UUID(int=7), [1, None], {"a": (1, 2)},
    datetime.date(2026, 1, 2), datetime.time(3, tzinfo=zone), datetime.datetime(2026, 1, 2, tzinfo=zone),
    datetime.timedelta(1, 2),
):
    show("SELECT $1, typeof($1)", [value])
show("INSERT INTO t VALUES (?, ?)", [1, "a"])
for sql in ("SELEC", "SELECT nosuch", "SELECT 'a'::INT", "INSERT INTO t VALUES (1, 'b')", "FROM t", "SHOW TABLES"):
    show(sql)
c.create_function("twice", lambda n: 2 * n, [int], int)
show("SELECT twice(21)")
print(c.list_type(int), c.sqltype("DECIMAL(9, 2)"), c.execute("SELECT 1 AS n, 'a' AS t").df())
"""

_WITH = {
    "load": (
        "show('INSERT INTO t SELECT range, range FROM range(5000)'); show('SELECT sum(id) FROM t')",
        "12497500",
    ),
    "from Arrow": ("import pyarrow; c.register('a', pyarrow.table({'n': [7]})); show('FROM a')", "[(7,)]"),
    "to Arrow": ("print(c.execute('SELECT INTERVAL 1 MONTH').to_arrow_table())", "1M0d0ns"),
    "no value": ("show('SELECT ?', [object])", "0A000"),
    "relation": ("print(c.sql('SELECT 1 AS n').filter('n > 0'))", "int32"),
}
"""What needs the package, and a part of what it prints."""


def printed(script: str, folder: Path) -> tuple[str, str]:
    """Return a new process's output, and whether it imported the package."""
    folder.mkdir()
    root = str(Path(duckraft.__file__).parent.parent)
    program = f"import sys; sys.path.insert(0, {root!r})\n{script}\nprint('duckdb' in sys.modules)"
    done = subprocess.run(
        [sys.executable, "-c", program], cwd=folder, capture_output=True, text=True, check=False
    )
    assert (done.returncode, done.stderr) == (0, "")
    text, _, is_loaded = done.stdout.rstrip().rpartition("\n")
    return text, is_loaded


def test_values_errors_and_frames_need_no_package(tmp_path: Path) -> None:
    expected, _ = printed(f"import duckdb\n{_BEGINNING}{_WITHOUT}", tmp_path / "with")
    assert printed(_BEGINNING + _WITHOUT, tmp_path / "without") == (expected, "False")


@pytest.mark.parametrize(("script", "found"), _WITH.values(), ids=_WITH)
def test_the_package_is_imported_on_demand(script: str, found: str, tmp_path: Path) -> None:
    text, _ = printed(f"{_BEGINNING}assert 'duckdb' not in sys.modules\n{script}", tmp_path / "first")
    assert found in text
