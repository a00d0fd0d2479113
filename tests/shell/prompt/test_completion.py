"""Tab offers completions that fit the context."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest
from prompt_toolkit.completion import CompleteEvent
from prompt_toolkit.document import Document

from duckraft.engine.admin import registry
from duckraft.engine.session import Session
from duckraft.shell.interpreter import Interpreter
from duckraft.shell.prompt.catalog_reader import CatalogReader
from duckraft.shell.prompt.completion import ShellCompleter

TAB = CompleteEvent(completion_requested=True)
TYPING = CompleteEvent(text_inserted=True)


def fill(session: Session) -> None:
    session.execute("create table ducks (id int primary key, weight double, name varchar)")
    session.execute('create table geese (id int, age int, "flies far" boolean)')
    session.execute("create schema pond")
    session.execute("create table pond.fish (a int)")


pytestmark = pytest.mark.shared_database(fill=fill)


@pytest.fixture
def completer(shell: Interpreter) -> Iterator[ShellCompleter]:
    reader = CatalogReader(lambda: shell.database)
    reader.refresh()
    assert reader.wait(60)
    yield ShellCompleter(shell, reader)
    reader.close()


def offers(completer: ShellCompleter, text: str, event: CompleteEvent = TAB) -> list[str]:
    """Return the completions at the `|` in a text, or at its end."""
    before, _, after = text.partition("|")
    document = Document(before + after, len(before))
    return [completion.text for completion in completer.get_completions(document, event)]


def meaning(completer: ShellCompleter, text: str) -> str:
    """Return the menu's description of the first completion."""
    return next(iter(completer.get_completions(Document(text), TAB))).display_meta_text


def test_tables_are_offered_after_from(completer: ShellCompleter) -> None:
    assert offers(completer, "select * from ")[:3] == ["ducks", "geese", "pond.fish"]
    assert offers(completer, "select * from GE")[0] == "geese"
    assert offers(completer, "select * from ducks, ge")[0] == "geese"
    assert offers(completer, "with flocks as (select 1) select * from fl")[0] == "flocks"
    assert offers(completer, "select * from pond.") == ["fish"]
    assert offers(completer, "select * from duckraft.ses")[0] == "sessions"
    assert "read_parquet(" in offers(completer, "select * from read_par")


def test_columns_in_scope_come_first_with_their_types(completer: ShellCompleter) -> None:
    assert offers(completer, "select w| from ducks")[0] == "weight"
    assert meaning(completer, "from ducks where w") == "DOUBLE · ducks"
    assert "age" not in offers(completer, "select a| from ducks")
    assert offers(completer, "select d.| from ducks d") == ["id", "weight", "name"]
    assert offers(completer, "select 1 from geese g where g.fl") == ['"flies far"']
    assert offers(completer, "select * from ducks d join geese g on ")[0] == "d.id = g.id"


@pytest.mark.slow
def test_before_a_table_is_named_the_columns_of_all_are_offered(completer: ShellCompleter) -> None:
    assert offers(completer, "select wei")[0] == "weight"
    assert meaning(completer, "select wei") == "ducks"
    assert meaning(completer, "select id") == "2 tables"


@pytest.mark.slow
def test_matching_is_fuzzy(completer: ShellCompleter) -> None:
    assert offers(completer, "from ducks where wgt")[0] == "weight"
    assert offers(completer, "from ducks select date_tr")[0] == "date_trunc("


@pytest.mark.slow
def test_functions_show_their_parameters(completer: ShellCompleter) -> None:
    assert meaning(completer, "select date_trunc") == "(part, timestamp) → TIMESTAMP"


@pytest.mark.slow
def test_keywords_keep_the_case_of_the_statement(completer: ShellCompleter) -> None:
    assert offers(completer, "sel")[0] == "select"
    assert offers(completer, "SEL")[0] == "SELECT"
    assert "where" in offers(completer, "select * from ducks ")
    assert "SHARD BY" in offers(completer, "CREATE TABLE t (a int) SHA")


def test_types_and_settings_where_they_belong(completer: ShellCompleter) -> None:
    assert offers(completer, "select 1::big")[0] == "BIGINT"
    assert offers(completer, "select cast(1 as var")[0] == "VARCHAR"
    assert offers(completer, "set consis")[0] == "consistency"


def test_nothing_is_offered_for_numbers_comments_and_new_names(completer: ShellCompleter) -> None:
    for text in ("select 12", "select 'd", "select 1 -- d", "select id as d", "create table d"):
        assert offers(completer, text) == []


def test_admin_commands_are_completed_word_by_word(completer: ShellCompleter) -> None:
    assert "kill" in offers(completer, "ki")
    assert offers(completer, "KILL ")[:3] == ["QUERY", "SESSION", "TRANSACTION"]
    assert offers(completer, "select 1; show sess")[0] == "sessions"
    assert meaning(completer, "show sess") == registry.BY_NAME["SHOW", "SESSIONS"].help
    assert {"WHERE", "ORDER", "LIMIT"} <= set(offers(completer, "SHOW SESSIONS "))
    assert offers(completer, "LOCK RESOURCE 'a' ")[:3] == ["NOWAIT", "SHARED", "TIMEOUT"]


def test_commands_and_their_words(completer: ShellCompleter, tmp_path: Path) -> None:
    assert "\\timing" in offers(completer, "\\ti")
    assert ".tables" in offers(completer, ".ta")
    assert offers(completer, "\\timing o") == ["on", "off"]
    assert offers(completer, "\\d ge")[0] == "geese"
    assert offers(completer, ".mode js")[:2] == ["json", "jsonl"]
    assert offers(completer, "\\q ") == []
    (tmp_path / "load.sql").touch()
    assert offers(completer, f"\\i {tmp_path}/lo") == ["load.sql"]


def test_paths_are_completed_in_file_name_literals(completer: ShellCompleter, tmp_path: Path) -> None:
    (tmp_path / "ducks.csv").touch()
    (tmp_path / "data").mkdir()
    for text in ("copy ducks from '", "select * from '", "from read_csv('", "copy ducks to '"):
        assert offers(completer, f"{text}{tmp_path}/d") == ["data/", "ducks.csv"]
    completer._shell.place = "duckraft://ada@db1"
    assert offers(completer, f"copy ducks from '{tmp_path}/d") == []


def test_the_menu_opens_by_itself_only_where_it_helps(completer: ShellCompleter) -> None:
    assert offers(completer, "select * from du", TYPING)
    assert offers(completer, "select d.| from ducks d", TYPING)
    assert offers(completer, "select ", TYPING) == []
    assert offers(completer, "select", TYPING) == []


@pytest.mark.slow
def test_a_long_text_is_left_alone(completer: ShellCompleter) -> None:
    assert offers(completer, "select 1;\n" * 10_000 + "sel") == []
