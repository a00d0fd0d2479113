"""The examples in the SQL help are valid."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from duckraft.engine.database import Database
from duckraft.shell.commands.sql_help import SQL_STATEMENTS


@pytest.mark.slow
def test_every_example_works(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    with Database.open(None, shards=2) as database, database.session() as session:
        session.execute(
            "CREATE TABLE customers (id INTEGER PRIMARY KEY, name VARCHAR, country VARCHAR)"
        ).close()
        session.execute("INSERT INTO customers VALUES (1, 'Bo', 'de'), (2, 'Cy', 'fr')").close()
        for statement in SQL_STATEMENTS:
            session.execute(statement.example).close()
            assert re.fullmatch(r"[A-Z].*\.", statement.help)
