"""The tests of ORMs and other tools also pass with every table distributed over two replication groups."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from duckraft.engine.catalog.catalogs import Catalogs
from duckraft.engine.catalog.model import Catalog
from duckraft.engine.database import Database
from duckraft.proxy.lines.connection import LinesConnection
from duckraft.proxy.postgres.connection import PostgresConnection
from tests.clients import test_tools
from tests.clients.programs import Server
from tests.clients.test_alembic import test_alembic_detects_no_schema_changes
from tests.clients.test_django import test_migrations_and_objects
from tests.clients.test_django_project import test_a_project_migrates_and_works
from tests.clients.test_dlt import test_a_pipeline_loads_in_each_write_disposition
from tests.clients.test_postgraphile import test_a_schema_is_read_queried_and_mutated
from tests.clients.test_prisma import test_migrations_and_client
from tests.clients.test_sqlalchemy import test_reflection_and_objects
from tests.proxy.server_thread import ANY_PORT, serving
from tests.support.configurations.groups import linked_groups

__all__ = [
    "test_a_pipeline_loads_in_each_write_disposition",
    "test_a_project_migrates_and_works",
    "test_a_schema_is_read_queried_and_mutated",
    "test_alembic_detects_no_schema_changes",
    "test_migrations_and_client",
    "test_migrations_and_objects",
    "test_reflection_and_objects",
]


@pytest.fixture
def server(monkeypatch: pytest.MonkeyPatch) -> Iterator[Server]:
    """Yield an in-process server. Each of its databases has its own groups, and no local tables."""
    homes: list[Catalogs] = []
    local, distributed = set(), set()
    open_beside, adopt = Database.open_beside, Catalogs.adopt

    def watch(catalogs: Catalogs, catalog: Catalog) -> None:
        if catalogs in homes:
            local.update(catalog.tables)
            distributed.update(catalog.grouped)
        adopt(catalogs, catalog)

    def with_groups(home: Database) -> Database:
        with ExitStack() as stack:
            stack.callback(home.close)
            groups = {name: stack.enter_context(Database.open(shards=1, threads=1)) for name in ("g1", "g2")}
            stack.enter_context(linked_groups(home, groups))
            home.close = stack.pop_all().close
        homes.append(home.gateway.catalogs)
        return home

    monkeypatch.setattr(Catalogs, "adopt", watch)
    monkeypatch.setattr(Database, "open_beside", lambda *arguments: with_groups(open_beside(*arguments)))
    with with_groups(Database.open(shards=2, threads=1)) as home, serving(home, PostgresConnection) as served:
        lines = asyncio.run_coroutine_threadsafe(
            served.server.listen(LinesConnection, ANY_PORT), served.server.loop
        )
        yield Server("127.0.0.1", served.port, lines.result(60).port)
    assert distributed
    assert not local


@pytest.mark.parametrize("name", ["django", "sqlalchemy", "alembic"])
def test_a_tool_works_unchanged(server: Server, tmp_path: Path, name: str) -> None:
    test_tools.test_a_tool_works_unchanged(server, tmp_path, name)
