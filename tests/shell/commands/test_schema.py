"""Schema commands list and describe database objects."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing

import pytest

from duckraft.engine.database import Database
from duckraft.shell.commands.registry import run_command
from duckraft.shell.formats import FORMATS, Screen, Style
from duckraft.shell.formats.batch_reader import batches
from duckraft.shell.interpreter import Interpreter
from duckraft.shell.output import Output
from duckraft.shell.settings import Settings
from tests.engine.admin.fake_cluster import FakeCluster

Capture = pytest.CaptureFixture[str]

SCRIPT = """
create table ducks (id int primary key, name varchar) shard by hash (id) shards 2;
create index by_name on ducks (name);
insert into ducks select i, 'duck ' || i from range(1000) t(i);
create schema farm;
create table farm."Odd.one" (a int) reference;
create view names as select name from ducks;
create sequence numbers;
create macro twice(x) as 2 * x;
create type mood as enum ('calm', 'loud');
create user ada password 'correct horse';
grant select on ducks to ada;
"""


@pytest.fixture(scope="module")
def farm() -> Iterator[Database]:
    """Provide a database with one object of each kind."""
    with Database.open(None, shards=2) as opened:
        settings = Settings(quiet=True)
        shell = Interpreter(opened, settings, Output(settings), None, run_command)
        shell.run_text(SCRIPT)
        shell.close()
        yield opened


@pytest.fixture
def shell(farm: Database) -> Iterator[Interpreter]:
    settings = Settings(format="csv", header=False)
    interpreter = Interpreter(farm, settings, Output(settings), None, run_command)
    yield interpreter
    interpreter.close()


@pytest.mark.parametrize(
    ("line", "printed"),
    [
        ("\\dt", ['farm,Odd.one,reference,"",1,0,0 bytes', "main,ducks,hash,id,2,1000,"]),
        (".tables farm.*", ['farm,Odd.one,reference,"",1,0,0 bytes']),
        ("\\dv", ["main,names,1,"]),
        ("\\di *name", ["main,ducks,by_name,"]),
        ("\\dn", ["farm,1,", "main,1,"]),
        ("\\df", ["main,twice,macro,[x],"]),
        ("\\df list_slic?", ["main,list_slice,", "main,list_slice,"]),
        ("\\ds", ["main,numbers,1,1,"]),
        ("\\dT", ['main,mood,ENUM,"[calm, loud]"']),
        ("\\du", ["ada,true,"]),
        ("\\dp", ["ada,SELECT,RELATION,main,ducks"]),
        ("\\l", ["duckraft,,"]),
        ("\\shards", ["farm,Odd.one,0,", "main,ducks,0,", "main,ducks,1,"]),
        ("\\nodes", ["local,primary,"]),
        ("\\d", ["farm,Odd.one,table,", "main,ducks,table,", "main,names,view,", "main,numbers,sequence,"]),
        ("\\d names", ["name,VARCHAR,"]),
        ("\\d numbers", ["main,numbers,1,1,"]),
        ("\\d duckraft.users", ["user_name,"]),
    ],
)
def test_objects_are_listed(shell: Interpreter, capsys: Capture, line: str, printed: list[str]) -> None:
    run_command(shell, line)
    lines = capsys.readouterr().out.splitlines()
    assert len(lines) == len(printed) or line.endswith("users")
    assert all(found.startswith(start) for found, start in zip(lines, printed, strict=False))


def test_a_table_is_described_with_its_keys_and_placements(shell: Interpreter, capsys: Capture) -> None:
    run_command(shell, "\\d ducks")
    out, err = capsys.readouterr()
    assert [line.split(",")[0] for line in out.splitlines()] == ["id", "name"]
    assert err.startswith("SHARD BY HASH (id) SHARDS 2\nPRIMARY KEY (id)\nCREATE INDEX by_name ON ducks")
    assert "On local: shards 0, 1 with 1,000 rows" in err


def test_a_quoted_name_is_matched_literally(shell: Interpreter, capsys: Capture) -> None:
    run_command(shell, '\\d farm."Odd.one"')
    assert capsys.readouterr() == (
        "a,INTEGER,YES,,,\n",
        "REFERENCE\nOn local: shard 0 with 0 rows, 0 bytes\n",
    )


def test_objects_of_attached_databases_are_not_listed(shell: Interpreter, capsys: Capture) -> None:
    shell.settings.quiet = True
    shell.run_text(
        "ATTACH ':memory:' AS other; CREATE VIEW other.v AS SELECT 1; CREATE SEQUENCE other.numbers"
    )
    for command, listed in (("\\d", 4), ("\\dv", 1), ("\\ds", 1)):
        run_command(shell, command)
        assert len(capsys.readouterr().out.splitlines()) == listed


@pytest.mark.parametrize(
    ("sql", "seen"),
    [
        ("SHOW TABLES", {"table_name", "strategy", "shard_key", "shards", "rows"}),
        ("SHOW SHARDS", {"table_name", "shard", "holds", "bytes"}),
        ("SHOW NODES", {"node", "role", "status", "health_problems"}),
        ("SHOW STATEMENTS", {"statement", "calls", "errors", "total_ms"}),
        ("SHOW SESSIONS", {"session", "user_name", "protocol", "statement"}),
    ],
)
def test_essential_columns_fit_an_80_column_terminal(shell: Interpreter, sql: str, seen: set[str]) -> None:
    shell.query("SELECT count(*) FROM ducks")
    result = shell.session.execute(sql)
    text = "".join(FORMATS["table"].render(result.columns, batches(result), Style(screen=Screen(80))))
    assert seen <= set(text.splitlines()[1].split())


def test_nodes_explains_a_leader_that_is_not_the_primary(capsys: Capture) -> None:
    settings = Settings()
    with (
        Database.open(shards=1) as database,
        closing(Interpreter(database, settings, Output(settings), None, run_command)) as shell,
    ):
        shell.run_text("\\nodes")
        assert capsys.readouterr().err == ""
        database.gateway.cluster = FakeCluster()
        shell.run_text("\\nodes")
        assert capsys.readouterr().err.startswith("n2 leads the coordination store")
