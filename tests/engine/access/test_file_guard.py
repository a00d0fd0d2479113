"""DuckDB opens no files on a restricted connection, and qualified names of file functions are rejected earlier."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from duckraft.engine.access import file_guard
from duckraft.engine.adapter import duck
from duckraft.engine.errors import Error, ProgrammingError


@pytest.fixture
def connection() -> Iterator[duck.Connection]:
    """Provide a connection with file access disabled."""
    instance = duck.open_instance(1, None)
    file_guard.create_blocking_macros(instance)
    file_guard.create_blocking_macros(instance)  # A second time does no harm.
    connection = instance.cursor()
    duck.execute(connection, f"SET search_path = '{file_guard.guarded_search_path('memory.main')}'")
    yield connection
    connection.close()
    instance.close()


def test_a_restricted_connection_opens_no_file(connection: duck.Connection, tmp_path: Path) -> None:
    """File names and file functions both fail, while tables and other functions still work."""
    file = tmp_path / "notes.csv"
    file.write_text("word\nplanted\n")
    for query in (f"FROM '{file}'", f"DESCRIBE '{file}'", f"FROM read_csv('{file}')", f"FROM glob('{file}')"):
        with pytest.raises(Error, match="reading files requires the READ FILES privilege"):
            duck.rows(connection, query)
    duck.execute(connection, 'CREATE TABLE "notes.csv" AS FROM range(2)')
    assert duck.rows(connection, "FROM 'notes.csv'") == [(0,), (1,)]


@pytest.mark.parametrize(
    "sql",
    [
        "FROM system.main.read_csv('a')",
        "FROM main.GLOB('a')",
        'FROM "system" /* . */ . -- x\n "read_text" (\'a\')',
    ],
)
def test_qualified_names_of_file_functions_are_rejected(sql: str) -> None:
    """Every spelling is rejected."""
    with pytest.raises(ProgrammingError, match="permission denied for function"):
        file_guard.check(sql)


@pytest.mark.parametrize(
    "sql",
    ["SELECT 'main.read_csv(1)'", "SELECT a.glob, read_csv FROM main.a", "SELECT global FROM main.globals"],
)
def test_other_names_and_strings_are_accepted(sql: str) -> None:
    """Text that only resembles a file function's name is accepted."""
    file_guard.check(sql)
