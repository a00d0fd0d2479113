"""The `duckraft` module is a drop-in replacement for the `duckdb` module."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path
from typing import Any

import duckdb
import pytest

import duckraft


def members_of(theirs: Any) -> list[str]:
    """Return the members. A module's are those right after import, since submodules that other tests load would add
    more.
    """
    if theirs is not duckdb:
        return dir(theirs)
    command = [sys.executable, "-c", "import duckdb; print(*dir(duckdb))"]
    return subprocess.run(command, capture_output=True, text=True, check=True, timeout=120).stdout.split()


def missing_members(theirs: Any, ours: Any) -> list[str]:
    """Return the DuckDB members that duckraft neither implements nor reports as unsupported."""
    names = []
    for name in (name for name in members_of(theirs) if not name.startswith("_")):
        try:
            getattr(ours, name)
        except duckraft.NotSupportedError as error:
            assert name in str(error)  # noqa: PT017
            assert not hasattr(ours, name)
        except AttributeError:
            names.append(name)
    return names


def test_every_duckdb_member_exists_or_is_reported_as_unsupported() -> None:
    with duckraft.connect() as connection:
        assert missing_members(duckdb, duckraft) == []
        assert missing_members(duckdb.DuckDBPyConnection, connection) == []
        assert missing_members(duckdb.DuckDBPyRelation, connection.sql("SELECT 1")) == []
        assert missing_members(duckdb.Expression, duckraft.col("a")) == []
    assert not hasattr(duckraft, "no_such_thing")
    assert {"sql", "connect", "CatalogException"} <= set(dir(duckraft))


@pytest.mark.slow
def test_functions_work_on_the_default_connection_or_on_that_given() -> None:
    with duckraft.connect() as first, duckraft.connect() as second:
        duckraft.set_default_connection(first)
        duckraft.execute("CREATE TABLE t AS SELECT 1 AS n")
        duckraft.execute("CREATE TABLE t AS SELECT 2 AS n", connection=second)
        assert duckraft.connect(":default:") is first
        assert (duckraft.table("t").fetchall(), duckraft.table("t", connection=second).fetchall()) == (
            [(1,)],
            [(2,)],
        )
        duckraft.execute("FROM t")
        assert (duckraft.description()[0][0], duckraft.fetchone()) == ("n", (1,))
    with pytest.raises(duckraft.CatalogException):
        duckraft.table("t")  # A new one has taken the place of the one that was closed.
    duckraft.close()


def test_importing_the_module_imports_nothing_else() -> None:
    program = (
        "import sys, duckraft; hasattr(duckraft, '_private'); print([n for n in sys.modules if 'duck' in n])"
    )
    root = Path(duckraft.__file__).parent.parent
    ended = subprocess.run(
        [sys.executable, "-c", program], cwd=root, capture_output=True, text=True, timeout=120
    )
    assert ended.stdout == "['duckraft']\n"
