"""The SQL files in the style of DuckDB's tests pass, except those listed here with a reason."""

from __future__ import annotations

from contextlib import closing
from pathlib import Path

import pytest

from tests.support.configurations.deployment import Configuration, Deployment

from .runner import FILES, BadFileError, first_difference, restarts

NOT_WHOLE = {
    "catalog_show_tables": "SHOW TABLES tells how tables are sharded, unless a search path is set",
    "drop_what_a_table_needs": "a macro that a table calls can be dropped",
    "schemas_in_schemas": "the catalog on the disk has no schemas inside of schemas",
    "settings_checkpoint_with_own_changes": "CHECKPOINT goes on where the transaction's changes are not in its way",
    "settings_default_collation": "rows are placed by the bytes of their keys",
    "transaction_attached": "attached databases take no part in transactions",
}


@pytest.mark.sql
@pytest.mark.parametrize("path", [path for path in FILES if not restarts(path)], ids=lambda path: path.stem)
def test_a_sql_file_passes(path: Path, tmp_path: Path, configuration: Configuration) -> None:
    # Not a shared database: these scripts leave state of every kind, which changed the outcome of later ones.
    with closing(Deployment(configuration)) as deployment:
        check(path, first_difference(path, tmp_path, database=deployment.database))


@pytest.mark.slow_except(1)
@pytest.mark.parametrize("path", list(filter(restarts, FILES)), ids=lambda path: path.stem)
def test_a_sql_file_with_restarts_passes(path: Path, tmp_path: Path) -> None:
    check(path, first_difference(path, tmp_path))


def check(path: Path, found: str | None) -> None:
    if path.stem in NOT_WHOLE:
        assert found is not None, "it runs whole by now: take it off the list"
    else:
        assert found is None, found


@pytest.mark.parametrize("text", ["FROM nosuch\n", "error: SELECT 1\n"])
def test_a_file_is_invalid_if_duckdb_does_not_behave_as_it_expects(tmp_path: Path, text: str) -> None:
    (tmp_path / "bad.sql").write_text(text)
    with pytest.raises(BadFileError):
        first_difference(tmp_path / "bad.sql", tmp_path)


def test_different_rows_are_reported(tmp_path: Path) -> None:
    (tmp_path / "chance.sql").write_text("ok: SELECT uuid()\n# Not this one.\nSELECT\n  uuid()\n")
    assert (first_difference(tmp_path / "chance.sql", tmp_path) or "").startswith("chance.sql:3: ")
