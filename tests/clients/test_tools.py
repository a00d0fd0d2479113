"""Django, SQLAlchemy, Alembic, dbt and pandas work with their default settings, each in its own database."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from tests.clients.programs import DATABASE, USER, Server
from tests.clients.tools.every import TOOLS
from tests.clients.tools.place import DIALECT, Place


@pytest.mark.parametrize("name", TOOLS)
def test_a_tool_works_unchanged(server: Server, tmp_path: Path, name: str) -> None:
    main = Place(server.host, server.port, USER, DATABASE, DIALECT if server.lines else "", tmp_path)
    main.rows(f"CREATE DATABASE of_{name}")
    assert list(TOOLS[name](replace(main, database=f"of_{name}")))
    main.rows(f"DROP DATABASE of_{name}")
    assert main.tables() == []
