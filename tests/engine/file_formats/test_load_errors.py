"""COPY loads a file as a spreadsheet saves it, or refuses it in one line whose advice works."""

from __future__ import annotations

from pathlib import Path

import pytest

from duckraft.engine.database import Database
from duckraft.engine.session import Session
from tests.engine.gateway.support import error_of, rows

pytestmark = pytest.mark.sql

HEADER, FIRST, SECOND = "id,name,amount\n", "1,Ada,10.50\n", "2,Alan,\n"
LOADED = [(1, "Ada", 10.5), (2, "Alan", None)]


@pytest.fixture
def session(database: Database) -> Session:
    """Provide a session with an empty table `t`."""
    session = database.session()
    session.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, name TEXT, amount DOUBLE)")
    return session


def test_blank_lines_are_skipped_with_a_notice(session: Session, tmp_path: Path) -> None:
    (path := tmp_path / "t.csv").write_text(f"{HEADER}{FIRST}   \n{SECOND},,\n,,\n")
    session.execute(f"COPY t FROM '{path}'")
    assert [one.message for one in session.take_notices()] == [
        "t.csv: 3 blank lines were skipped, starting at line 3"
    ]
    assert rows(session, "FROM t ORDER BY id") == LOADED


@pytest.mark.slow
def test_a_last_row_of_nulls_can_be_kept(session: Session, tmp_path: Path) -> None:
    session.execute("CREATE TABLE sparse AS FROM (VALUES (NULL::INT, NULL::INT)) v(a, b)")
    session.execute(f"EXPORT DATABASE '{tmp_path}/export'")
    session.execute(f"COPY sparse TO '{tmp_path}/sparse.csv'")
    session.execute("DROP TABLE sparse, t")
    session.execute(f"IMPORT DATABASE '{tmp_path}/export'")
    session.execute(f"COPY sparse FROM '{tmp_path}/sparse.csv' (HEADER, SKIP_BLANK_LINES false)")
    assert rows(session, "FROM sparse") == [(None, None)] * 2


@pytest.mark.sql("embedded", "distributed")
@pytest.mark.slow_except(3)
@pytest.mark.parametrize(
    ("text", "said", "options"),
    [
        (f"Report,,\n,,\n{HEADER}{FIRST}{SECOND}", "line 1: the header is in line 3", "SKIP 2, HEADER"),
        ("name,amount,id\nAda,10.50,1\nAlan,,2\n", "line 1: the header (name, amount, id)", "BY NAME"),
        (f"{HEADER}{FIRST},,\n{SECOND}", "line 3: the row has only separators", "SKIP_BLANK_LINES"),
        (
            f"{HEADER}{FIRST}2,Alan\n",
            "line 3: found 2 fields, expected 3",
            "AUTO_DETECT false, HEADER, NULL_PADDING",
        ),
        (f"{HEADER}{FIRST} \n2,Alan,n/a\n", 'line 4: "n/a" is not a valid DOUBLE', "NULL 'n/a'"),
        ("id;name;amount\n1;Ada;10,50\n2;Alan;\n", 'line 2: "10,50" is not', "DECIMAL_SEPARATOR ','"),
        (
            "id,name,amount,,\n1,Ada,10.5,,\n2,Alan,,,\n",
            "line 1: found 5 fields",
            "AUTO_DETECT false, HEADER",
        ),
        (f'{HEADER}{FIRST}x,"a\nb",1\n{SECOND}', 'line 3: "x" is not a valid INTEGER', "IGNORE_ERRORS"),
    ],
)
def test_a_refusal_names_the_line_the_cause_and_the_option(
    session: Session, tmp_path: Path, text: str, said: str, options: str
) -> None:
    (path := tmp_path / "t.csv").write_text(text)
    (message,) = error_of(session, f"COPY t FROM '{path}'").message.splitlines()
    assert message.startswith(f"{path}, {said}")
    assert f"specify {options}" in message
    session.execute(f"COPY t FROM '{path}' ({options})")
    assert rows(session, "FROM t ORDER BY id") == LOADED
