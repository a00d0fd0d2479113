"""The installed psql works with `\\d…`, `\\copy`, `\\watch` and Ctrl-C."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.clients.programs import DATABASE, USER, Server, Terminal, program


@pytest.fixture(scope="module", autouse=True)
def _tables(server: Server) -> None:
    done = server.psql(
        "-c",
        f"""
        CREATE TABLE people (id INTEGER PRIMARY KEY, name VARCHAR NOT NULL, born DATE DEFAULT '2000-01-01');
        CREATE INDEX people_born ON people (born);
        CREATE TABLE pets (owner INTEGER REFERENCES people (id), name TEXT) {server.beside("owner", "people")};
        CREATE VIEW old AS SELECT name FROM people WHERE born < '1950-01-01';
        COMMENT ON TABLE people IS 'who there is';
        INSERT INTO people VALUES (1, 'Ada', '1815-12-10'), (2, 'Grace', '1906-12-09'), (3, 'Zoë', NULL);
        """,
    )
    assert done.returncode == 0, done.stderr


@pytest.mark.parametrize(
    ("command", "expected"),
    [
        (r"\d", ["people|table", "pets|table", "old|view"]),
        (r"\dt+", ["people|table", "pets|table", "who there is"]),
        (r"\di", ["people_born|index"]),
        (r"\dv", ["old|view"]),
        (r"\df", []),
        (r"\df pg_catalog.lower", ["lower"]),
        (r"\dn", ["|"]),
        (r"\du", [""]),
        (r"\l", ["duckraft"]),
        (r"\dT", []),
        (r"\d people", ["id|integer||not null", "name|", "born|date", "people_born", "PRIMARY KEY", "pets"]),
        (r"\d+ people", ["id|integer||not null", "born|date"]),
        (r"\d pets", ["owner|integer", "REFERENCES people(id)"]),
        (r"\d old", ["name|"]),
        (r"\d people_born", ["born"]),
        (r"\dp", ["people"]),
        (r"\dx", []),
        (r"\db", []),
        (r"\conninfo", ["duckraft"]),
        (r"\encoding", ["UTF8"]),
        (r"\sv old", ["old"]),
    ],
)
def test_listing_meta_commands(server: Server, command: str, expected: list[str]) -> None:
    done = server.psql("-A", "-c", command)
    assert (done.returncode, done.stderr) == (0, server.greeting)
    for text in expected:
        assert text in done.stdout


def test_materialized_views(server: Server) -> None:
    assert (
        server.psql("-c", "CREATE MATERIALIZED VIEW answer AS SELECT 42 AS n").stdout
        == "CREATE MATERIALIZED VIEW\n"
    )
    try:
        assert "answer | materialized view" in server.psql("-c", "\\dm").stdout
        assert "answer" not in server.psql("-c", "\\dt").stdout
        described = server.psql("-c", "\\d+ answer").stdout
        assert 'Materialized view "public.answer"' in described
        assert "SELECT 42 AS n;" in described
        assert server.psql("-Atc", "SELECT matviewname, ispopulated FROM pg_matviews").stdout == "answer|t\n"
    finally:
        server.psql("-c", "DROP MATERIALIZED VIEW answer")


def test_describing_a_missing_object(server: Server) -> None:
    assert 'Did not find any relation named "nosuch"' in server.psql("-c", r"\d nosuch").stderr


def test_copy_in_and_out(server: Server, tmp_path: Path) -> None:
    out, back = tmp_path / "people.csv", tmp_path / "back.txt"
    assert server.psql("-c", rf"\copy people TO '{out}' (FORMAT csv, HEADER)").stdout == "COPY 3\n"
    assert sorted(out.read_text().splitlines()) == [
        "1,Ada,1815-12-10",
        "2,Grace,1906-12-09",
        "3,Zoë,",
        "id,name,born",
    ]
    server.psql("-c", "CREATE TABLE copied (id INTEGER, name VARCHAR, born DATE)")
    assert server.psql("-c", rf"\copy copied FROM '{out}' (FORMAT csv, HEADER)").stdout == "COPY 3\n"
    assert server.rows("SELECT * FROM copied ORDER BY id") == "1|Ada|1815-12-10\n2|Grace|1906-12-09\n3|Zoë|\n"
    assert server.psql("-c", rf"\copy (SELECT name FROM copied ORDER BY id) TO '{back}'").stdout == "COPY 3\n"
    assert back.read_text() == "Ada\nGrace\nZoë\n"
    done = server.psql("-c", r"\copy copied FROM STDIN", stdin="7\tx\\ty\t\\N\n\\.\n")
    assert (done.stdout, done.stderr) == ("COPY 1\n", server.greeting)
    assert server.rows("SELECT name FROM copied WHERE id = 7") == "x\ty\n"


def test_rows_have_the_usual_psql_format(server: Server) -> None:
    sql = "SELECT true, 1.50, NULL, 'ä', ARRAY[1, 2], CAST(1e300 AS DOUBLE PRECISION)"
    assert server.rows(sql) == "t|1.50||ä|{1,2}|1e+300\n"
    assert "(3 rows)" in server.psql("-c", "SELECT * FROM people").stdout
    assert server.psql("-c", "UPDATE people SET name = name WHERE id < 3").stdout == "UPDATE 2\n"


def test_an_error_shows_its_position_and_stops_the_script(server: Server) -> None:
    done = server.psql("-c", "SELECT nosuch FROM people")
    assert done.returncode == 1
    assert done.stderr.startswith(f"{server.greeting}ERROR:")
    assert "LINE 1: SELECT nosuch FROM people\n               ^" in done.stderr
    script = "BEGIN;\nINSERT INTO pets VALUES (1, 'cat');\nSELECT 1/nosuch;\nCOMMIT;\n"
    done = server.psql("-f", "-", stdin=script)
    assert done.returncode == 3
    assert server.rows("SELECT count(*) FROM pets") == "0\n"


def test_watch_repeats_the_query(server: Server) -> None:
    with Terminal(_interactive(server)) as terminal:
        terminal.until("=")
        terminal.send("SELECT 40 + 2 AS answer \\watch 0.05\n")
        for _ in range(3):
            terminal.until("42")
        terminal.interrupt("=")


def test_ctrl_c_cancels_the_statement_and_not_the_session(server: Server) -> None:
    with Terminal(_interactive(server)) as terminal:
        terminal.until("=")
        # One line: when the first statement has answered, psql reads no more from the terminal until the second has.
        terminal.send("SELECT 'go' || 'ing'; SELECT count(*) FROM generate_series(1, 1000000000000);\n")
        terminal.until("going")
        terminal.interrupt("canceling statement due to user request")
        terminal.ask("SELECT 'ali' || 've';\n", "alive")


def _interactive(server: Server) -> list[str]:
    return [program("psql"), "-X", "-h", server.host, "-p", str(server.port), "-U", USER, "-d", DATABASE]


def test_copy_reports_a_reordered_header_and_a_wrong_encoding(server: Server, tmp_path: Path) -> None:
    file = tmp_path / "people.csv"
    file.write_text("name,id\nEve,21\n")
    table = "CREATE TABLE loaded (id VARCHAR, name VARCHAR)"
    done = server.psql("-c", table, "-c", rf"\copy loaded FROM '{file}' CSV HEADER")
    assert done.returncode == 0
    assert "order in the header (name, id) differs from the target columns (id, name)" in done.stderr
    file.write_text("id,name\n21,Eve\n", encoding="utf-16")
    done = server.psql("-c", rf"\copy loaded FROM '{file}' CSV HEADER")
    assert (done.returncode != 0, "looks like UTF-16" in done.stderr) == (True, True)
