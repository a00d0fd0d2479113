"""The steps of a command line can run as one transaction."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from duckraft.engine.database import Database
from duckraft.shell import exit_codes
from duckraft.shell.commands import run_command
from duckraft.shell.interpreter import Interpreter
from duckraft.shell.output import Output
from duckraft.shell.settings import Settings
from duckraft.shell.steps import Step, run_steps


@pytest.fixture(scope="module")
def table() -> Iterator[Database]:
    """Create a database with an empty table."""
    with Database.open(None, shards=2) as opened, opened.session() as session:
        session.execute("create table t (a int)").close()
        yield opened


@pytest.mark.parametrize(
    ("script", "code", "kept"),
    [
        ("insert into t values (2)", exit_codes.SUCCESS, True),
        ("insert into t values (2); select wrong", exit_codes.SQL_ERROR, False),
        ("insert into t values (2); \\nonsense", exit_codes.USAGE, False),
        ("insert into t values (2);\n\\q 5", 5, False),
        ("insert into t values (2);\n\\q", exit_codes.SUCCESS, True),
        ("insert into t values (2); commit", exit_codes.SUCCESS, True),
    ],
)
def test_a_single_transaction_commits_or_rolls_back(
    table: Database, script: str, code: int, kept: bool
) -> None:
    settings = Settings()
    shell = Interpreter(table, settings, Output(settings), None, run_command)
    shell.session.execute("delete from t").close()
    run_steps(shell, [Step(script, is_file=False)], single_transaction=True)
    assert shell.exit_code == code
    assert not shell.session.in_transaction
    assert shell.query("select count(*) from t") == [(int(kept),)]
    shell.close()


def test_steps_stop_at_the_first_that_fails(shell: Interpreter, tmp_path: Path) -> None:
    steps = [Step(str(tmp_path / "missing.sql"), is_file=True), Step("create table t (a int)", is_file=False)]
    run_steps(shell, steps, single_transaction=False)
    assert shell.exit_code == exit_codes.USAGE
    assert shell.query("from duckraft.tables") == []
