"""A dump is a script that recreates the database."""

from __future__ import annotations

from pathlib import Path

import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import NotSupportedError
from duckraft.shell.commands.registry import run_command
from duckraft.shell.exceptions import CommandError
from duckraft.shell.interpreter import Interpreter
from duckraft.shell.output import Output
from duckraft.shell.settings import Settings
from tests.engine.cluster.distributed.in_process import InProcess

Capture = pytest.CaptureFixture[str]

SCRIPT = r"""
CREATE SCHEMA farm;
CREATE SEQUENCE ids START 5;
CREATE TYPE mood AS ENUM ('calm', 'it''s loud');
CREATE MACRO twice(x) AS 2 * x;
CREATE TABLE ducks (id BIGINT PRIMARY KEY DEFAULT nextval('ids'), name VARCHAR, mood mood,
    double_id BIGINT GENERATED ALWAYS AS (2 * id)) SHARD BY HASH (id) SHARDS 3;
CREATE TABLE eggs (duck BIGINT REFERENCES ducks (id), laid TIMESTAMPTZ, after INTERVAL, data BLOB,
    sizes STRUCT(a INT, b VARCHAR)[], weight DOUBLE) SHARD BY HASH (duck) COLOCATE WITH ducks;
CREATE TABLE farm."Odd.one" (":a b" VARCHAR) SHARD BY DIRECTORY (":a b") (SHARD 0 VALUES ('*/'), DEFAULT SHARD 1);
CREATE INDEX by_name ON ducks (name);
CREATE VIEW names AS SELECT name FROM ducks;
CREATE VIEW short_names AS FROM names WHERE length(name) < 5;
CREATE OR REPLACE VIEW names AS SELECT name, twice(id) AS number FROM ducks;
COMMENT ON COLUMN ducks.name IS 'what it''s called; say "quack"';
COMMENT ON VIEW names IS 'of ducks';
INSERT INTO ducks (name, mood) VALUES ('Ada', 'calm'), ('', 'it''s loud'), (NULL, NULL);
INSERT INTO eggs VALUES
    (5, 'infinity', INTERVAL '14 months', '\x00\xAB'::BLOB, [{'a': 1, 'b': 'it''s, "x"'}], 'nan'),
    (6, '2026-01-01 00:00:00+00', NULL, NULL, [{'a': NULL, 'b': 'NULL'}], 0.1);
INSERT INTO farm."Odd.one" VALUES ('*/'), (E'one\n\\q\n:x ; --');
"""


def dump(database: Database, script: str, capsys: Capture) -> str:
    """Run a script, and return the output of `.dump`."""
    settings = Settings(quiet=True)
    shell = Interpreter(database, settings, Output(settings), None, run_command)
    try:
        shell.run_text(script)
        run_command(shell, ".dump")
    finally:
        shell.close()
    return capsys.readouterr().out


@pytest.mark.slow
def test_a_dump_recreates_the_database(database: Database, capsys: Capture) -> None:
    script = dump(database, SCRIPT, capsys)
    assert "START 8 " in script
    assert "SHARD BY HASH (id) SHARDS 3;" in script
    assert "'1 year 2 months'" in script
    with Database.open(None, shards=3) as copy:
        again = dump(copy, script, capsys)
    # A view that was replaced was made after those that read it, and is so no more.
    assert sorted(again.splitlines()) == sorted(script.splitlines())


@pytest.mark.slow
def test_a_dump_preserves_values_whose_text_is_ambiguous(database: Database, capsys: Capture) -> None:
    script = dump(
        database,
        """CREATE TABLE t (id INTEGER, u UNION(n INTEGER, s VARCHAR, i INTERVAL), l UNION(a BIT, b BIT)[], v VARIANT,
            d DOUBLE);
        INSERT INTO t VALUES
            (1, union_value(s := '1'), [union_value(b := '01'::BIT), NULL], 1::UTINYINT::VARIANT, '-0'),
            (2, union_value(i := INTERVAL 1 MONTH), [], INTERVAL 1 MONTH::VARIANT, 'nan'), (3, 3, NULL, NULL, 0.5)""",
        capsys,
    )
    query = """SELECT union_tag(u)::VARCHAR, u::VARCHAR, list_transform(l, lambda x: union_tag(x)::VARCHAR), l::VARCHAR,
        variant_typeof(v), v::VARCHAR, d::VARCHAR FROM t ORDER BY id"""
    with Database.open(None, shards=3) as copy, copy.session() as session:
        dump(copy, script, capsys)
        assert session.execute(query).fetchall() == [
            ("s", "1", ["b", None], "[01, NULL]", "UINT8", "1", "-0.0"),
            ("i", "1 month", [], "[]", "INTERVAL", "1 month", "nan"),
            ("n", "3", None, None, "VARIANT_NULL", None, "0.5"),
        ]


@pytest.mark.slow
def test_line_endings_in_values_survive_a_dump_file(
    database: Database, shell: Interpreter, capsys: Capture, tmp_path: Path
) -> None:
    script = dump(database, "CREATE TABLE t AS SELECT 'it''s' || chr(13) || chr(10) || chr(13) AS v;", capsys)
    file = tmp_path / "all.sql"
    file.write_bytes(script.replace("\n", "\r\n").encode())
    shell.run_text("DROP TABLE t;")
    shell.run_file(file)
    assert shell.query("SELECT v = 'it''s' || chr(13) || chr(10) || chr(13) FROM t") == [(True,)]


def test_a_dump_rejects_a_list_inside_a_variant(shell: Interpreter) -> None:
    shell.run_text("CREATE TABLE t AS SELECT [1]::VARIANT AS v")
    with pytest.raises(NotSupportedError, match="inside a VARIANT"):
        run_command(shell, ".dump")


@pytest.mark.slow
def test_a_pattern_narrows_a_dump(shell: Interpreter, capsys: Capture) -> None:
    shell.run_text("CREATE TABLE ducks (id INT) REFERENCE; CREATE TABLE geese (id INT) REFERENCE")
    shell.run_text("INSERT INTO ducks VALUES (1), (2)")
    run_command(shell, ".dump d*")
    assert capsys.readouterr().out == (
        'CREATE TABLE ducks(id INTEGER) REFERENCE;\nINSERT INTO "main"."ducks" ("id") VALUES\n(1),\n(2);\n'
    )
    assert shell.settings.effective_format == "table"
    run_command(shell, ".schema ducks")
    assert capsys.readouterr().out == "CREATE TABLE ducks(id INTEGER) REFERENCE;\n"
    with pytest.raises(CommandError, match="no object matches swans"):
        run_command(shell, ".schema swans")


@pytest.mark.slow
def test_a_dump_is_one_result_for_a_file(shell: Interpreter, capsys: Capture, tmp_path: Path) -> None:
    file = tmp_path / "all.txt"
    shell.run_text("CREATE TABLE a REFERENCE AS SELECT 1 AS n; CREATE TABLE b REFERENCE AS SELECT 2 AS n")
    run_command(shell, f".once {file}")
    run_command(shell, ".dump")
    assert file.read_text().count("CREATE TABLE") == file.read_text().count("INSERT INTO") == 2
    shell.run_text("SELECT 3 AS n")
    assert capsys.readouterr().out == " n\n---\n 3\n"


@pytest.mark.slow
def test_a_broken_view_is_dumped_as_a_comment(shell: Interpreter, capsys: Capture) -> None:
    shell.run_text("CREATE TABLE t (a INT) REFERENCE; CREATE VIEW v AS FROM t; DROP TABLE t")
    run_command(shell, ".dump")
    assert capsys.readouterr().out.startswith("/* references a missing object: CREATE VIEW v ")


@pytest.mark.slow
def test_a_dump_includes_distributed_tables(database: Database, capsys: Capture) -> None:
    with Database.open(None, shards=1) as east, Database.open(None, shards=1) as west:
        database.gateway.groups = InProcess({"east": east, "west": west})
        script = dump(
            database,
            "CREATE TABLE away (id INTEGER PRIMARY KEY) ON GROUPS (east, west); INSERT INTO away VALUES (1);"
            " CREATE TABLE here (id INTEGER PRIMARY KEY); INSERT INTO here VALUES (2);",
            capsys,
        )
    assert '"away" ("id") VALUES\n(1);' in script
    assert '"here" ("id") VALUES\n(2);' in script


@pytest.mark.slow
def test_materialized_views_and_ttls_are_restored(capsys: Capture) -> None:
    script = """
        CREATE TABLE t AS SELECT DATE '2999-01-01' AS day;
        ALTER TABLE t SET (ttl = '1 day', ttl_column = 'day');
        CREATE MATERIALIZED VIEW filled REFRESH EVERY '1 hour' AS SELECT count(*) AS n, 'it''s' AS quoted FROM t;
        CREATE MATERIALIZED VIEW later AS FROM t WITH NO DATA;
    """
    with Database.open() as first, Database.open() as second:
        dumped = dump(first, script, capsys)
        assert dump(second, dumped, capsys) == dumped
        assert second.catalog.options == first.catalog.options
        assert second.session().execute("FROM filled").fetchall() == [(1, "it's")]
