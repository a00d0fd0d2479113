"""Alembic detects schema differences, and runs migrations that interleave DML and DDL."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest
import sqlalchemy as sa
from alembic import command
from alembic.autogenerate import compare_metadata
from alembic.config import Config
from alembic.runtime.migration import MigrationContext
from alembic.script import ScriptDirectory
from sqlalchemy.dialects import registry

from duckraft.engine.dbapi.sqlalchemy.dialect import DuckraftDialect

registry.register("duckraft", DuckraftDialect.__module__, DuckraftDialect.__name__)

ENVIRONMENT = """
import sqlalchemy as sa
from alembic import context
url = context.config.get_main_option("sqlalchemy.url")
if context.is_offline_mode():
    context.configure(url=url)
    context.run_migrations()
else:
    engine = sa.create_engine(url)
    try:
        with engine.connect() as connection:
            context.configure(connection=connection)
            with context.begin_transaction():
                context.run_migrations()
    finally:
        engine.dispose()
"""
MIGRATIONS = {
    "one": """
    op.create_table("t", sa.Column("id", sa.Integer, primary_key=True), duckraft_shards=3)
    op.execute("INSERT INTO t VALUES (1), (2)")
""",
    "two": """
    op.add_column("t", sa.Column("v", sa.String))
    op.execute("UPDATE t SET v = 'v' || id")
""",
}


@pytest.fixture
def url(tmp_path: Path) -> str:
    return f"duckraft:///{tmp_path / 'db'}"


@pytest.fixture
def config(tmp_path: Path, url: str) -> Config:
    """Provide the Alembic configuration of a directory with the migrations."""
    (tmp_path / "versions").mkdir()
    (tmp_path / "env.py").write_text(ENVIRONMENT)
    before = None
    for name, change in MIGRATIONS.items():
        (tmp_path / "versions" / f"{name}.py").write_text(
            f"revision, down_revision = {name!r}, {before!r}\n"
            f"import sqlalchemy as sa\nfrom alembic import op\ndef upgrade():{change}"
        )
        before = name
    config = Config()
    config.set_main_option("script_location", str(tmp_path))
    config.set_main_option("path_separator", "os")
    config.set_main_option("sqlalchemy.url", url)
    return config


@pytest.fixture
def connection(url: str) -> Iterator[sa.Connection]:
    engine = sa.create_engine(url)
    with engine.connect() as connection:
        yield connection
    engine.dispose()


@pytest.mark.slow
def test_migrations_mix_dml_and_ddl(config: Config, url: str) -> None:
    command.upgrade(config, "head")
    engine = sa.create_engine(url)
    with engine.connect() as connection:
        assert connection.execute(sa.text("SELECT id, v FROM t ORDER BY id")).all() == [(1, "v1"), (2, "v2")]
        head = ScriptDirectory.from_config(config).get_current_head()
        assert MigrationContext.configure(connection).get_current_revision() == head == "two"
    engine.dispose()


@pytest.mark.slow
def test_a_failed_migration_is_rolled_back(config: Config, url: str, tmp_path: Path) -> None:
    with (tmp_path / "versions/two.py").open("a") as migration:
        migration.write('    op.execute("DROP TABLE none")')
    with pytest.raises(sa.exc.ProgrammingError):
        command.upgrade(config, "head")
    engine = sa.create_engine(url)
    with engine.connect() as connection:
        assert connection.execute(sa.text("SELECT * FROM t ORDER BY id")).all() == [(1,), (2,)]
        assert MigrationContext.configure(connection).get_current_revision() == "one"
    engine.dispose()


def test_migrations_can_be_written_as_a_script(config: Config, capsys: pytest.CaptureFixture[str]) -> None:
    command.upgrade(config, "head", sql=True)
    script = capsys.readouterr().out
    assert script.index('CREATE SEQUENCE IF NOT EXISTS "t_id_seq"') < script.index("CREATE TABLE t")


@pytest.mark.slow
def test_autogenerate_finds_no_changes_in_a_fresh_schema(connection: sa.Connection) -> None:
    metadata = sa.MetaData()
    table = sa.Table(
        "t",
        metadata,
        sa.Column("id", sa.Integer, primary_key=True),
        sa.Column("number", sa.BigInteger, primary_key=True),
        sa.Column("name", sa.String(50), server_default="nobody", index=True),
        sa.UniqueConstraint("id", "number", name="one"),
        duckraft_shard_by="HASH (id)",
    )
    metadata.create_all(connection)
    context = MigrationContext.configure(connection)
    assert compare_metadata(context, metadata) == []
    table.append_constraint(sa.UniqueConstraint("id", "name", name="other"))
    [[change, constraint]] = compare_metadata(context, metadata)
    assert (change, constraint.name) == ("add_constraint", "other")
