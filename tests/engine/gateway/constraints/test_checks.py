"""Keys enforced by duckraft hold on every write path and across sessions."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from duckraft.engine.database import Database
from duckraft.engine.dbapi import connect
from duckraft.engine.gateway.constraints import checks
from duckraft.engine.session import Session
from tests.engine.gateway.support import contents, error_of, rows

pytestmark = pytest.mark.sql


def fill(session: Session) -> None:
    """Create p with rows 1 to 3, and c with one row that references 1 and one that references nothing."""
    session.execute("CREATE TABLE p (id INT PRIMARY KEY, name VARCHAR UNIQUE)")
    session.execute("CREATE TABLE c (id INT PRIMARY KEY, p_id INT REFERENCES p) SHARDS 2")
    session.execute("INSERT INTO p VALUES (1, 'one'), (2, 'two'), (3, 'three')")
    session.execute("INSERT INTO c VALUES (1, 1), (2, NULL)")


@pytest.fixture
def database(database_with) -> Database:
    return database_with(fill)


@pytest.mark.parametrize(
    "sql",
    [
        "INSERT INTO c VALUES (3, 9)",
        "INSERT INTO c SELECT range + 10, range FROM range(3, 5)",
        "INSERT INTO c VALUES (1, 2) ON CONFLICT (id) DO UPDATE SET p_id = 9",
        "INSERT OR REPLACE INTO c VALUES (1, 9)",
        "COPY c FROM '{file}'",
        "UPDATE c SET p_id = 9 WHERE id = 1",
        "UPDATE c SET p_id = p_id + 8",
        "UPDATE c SET p_id = (random() + 9)::INT",
        "UPDATE p SET id = 9 WHERE id = 1",
        "UPDATE p SET id = id + 1",
        "DELETE FROM p WHERE id = 1",
        "DELETE FROM p WHERE random() < 2",
        "DELETE FROM p USING c WHERE c.p_id = p.id",
        "TRUNCATE p",
        "MERGE INTO c USING (SELECT 7 AS id) s ON c.id = s.id WHEN NOT MATCHED THEN INSERT VALUES (7, 9)",
        "MERGE INTO p USING c ON p.id = c.p_id WHEN MATCHED THEN DELETE",
        "WITH s AS (SELECT 9 AS x) INSERT INTO c SELECT 5, x FROM s",
    ],
)
@pytest.mark.parametrize("begins", [False, True])
def test_no_path_leaves_an_orphan(
    database: Database, session: Session, tmp_path: Path, sql: str, begins: bool
) -> None:
    (tmp_path / "rows.csv").write_text("id,p_id\n8,9\n")
    before = contents(database)
    if begins:
        session.execute("BEGIN")
        session.execute("INSERT INTO c VALUES (20, 2)")
    error = error_of(session, sql.format(file=tmp_path / "rows.csv"))
    assert (error.sqlstate, error.message) == ("23503", error.message)
    assert error.violated is not None
    assert (error.violated.table, error.violated.constraint) == ("c", "c_p_id_fkey")
    if begins:
        session.execute("ROLLBACK")
    assert contents(database) == before


@pytest.mark.parametrize(
    "statements",
    [
        ["UPDATE p SET name = 'uno' WHERE id = 1"],
        ["BEGIN", "DELETE FROM c", "DELETE FROM p", "COMMIT"],
        ["BEGIN", "INSERT INTO p VALUES (4, 'four')", "INSERT INTO c VALUES (4, 4)", "COMMIT"],
        [
            "BEGIN",
            "SAVEPOINT s",
            "INSERT INTO c VALUES (4, 3)",
            "ROLLBACK TO s",
            "DELETE FROM p WHERE id = 3",
            "COMMIT",
        ],
        ["INSERT INTO c VALUES (1, 2) ON CONFLICT (id) DO UPDATE SET p_id = excluded.p_id"],
        ["DELETE FROM p WHERE id > 1"],
        ["TRUNCATE c", "TRUNCATE p"],
    ],
)
def test_writes_that_leave_no_orphan_succeed(
    database: Database, session: Session, statements: list[str]
) -> None:
    before = contents(database)
    for sql in statements:
        session.execute(sql)
    assert contents(database) != before
    assert rows(session, "FROM c ANTI JOIN p ON p.id = c.p_id WHERE c.p_id IS NOT NULL") == []


def test_errors_match_postgresql(session: Session) -> None:
    error = error_of(session, "INSERT INTO c VALUES (3, 9)")
    assert error.message == 'insert or update on table "c" violates foreign key constraint "c_p_id_fkey"'
    assert error.detail == 'Key (p_id)=(9) is not present in table "p".'
    error = error_of(session, "DELETE FROM p")
    assert error.message == (
        'update or delete on table "p" violates foreign key constraint "c_p_id_fkey" on table "c"'
    )
    assert error.detail == 'Key (id)=(1) is still referenced from table "c".'


def test_a_deferred_key_is_checked_at_commit(session: Session) -> None:
    session.execute("CREATE TABLE d (p_id INT REFERENCES p DEFERRABLE INITIALLY DEFERRED) REFERENCE")
    assert error_of(session, "INSERT INTO d VALUES (9)").sqlstate == "23503"
    session.execute("BEGIN")
    session.execute("INSERT INTO d VALUES (9)")
    session.execute("INSERT INTO p VALUES (9, 'nine')")
    session.execute("COMMIT")
    session.execute("BEGIN")
    session.execute("DELETE FROM p WHERE id = 9")
    assert error_of(session, "COMMIT").sqlstate == "23503"
    assert rows(session, "SELECT count(*) FROM p") == [(4,)]


def test_constraints_can_be_set(session: Session) -> None:
    session.execute("CREATE TABLE d (p_id INT CONSTRAINT k REFERENCES p DEFERRABLE) REFERENCE")
    session.execute("BEGIN")
    assert error_of(session, "INSERT INTO d VALUES (9)").sqlstate == "23503"
    session.execute("ROLLBACK")
    session.execute("BEGIN")
    session.execute("SET CONSTRAINTS k DEFERRED")
    session.execute("INSERT INTO d VALUES (9)")
    session.execute("SAVEPOINT s")
    assert error_of(session, "SET CONSTRAINTS ALL IMMEDIATE").sqlstate == "23503"
    session.execute("ROLLBACK TO s")
    session.execute("UPDATE d SET p_id = 3")
    session.execute("SET CONSTRAINTS ALL IMMEDIATE")
    session.execute("COMMIT")
    assert error_of(session, "SET CONSTRAINTS nosuch DEFERRED").sqlstate == "42704"
    assert error_of(session, "SET CONSTRAINTS c_p_id_fkey DEFERRED").sqlstate == "42809"


def test_an_uncommitted_child_protects_its_parent(database: Database, session: Session) -> None:
    other = database.session()
    other.execute("SET lock_timeout = 20")
    session.execute("BEGIN")
    session.execute("INSERT INTO c VALUES (3, 2)")
    assert error_of(other, "DELETE FROM p WHERE id = 2").sqlstate == "55P03"
    other.execute("UPDATE p SET name = 'zwei' WHERE id = 2")
    session.execute("COMMIT")
    assert error_of(other, "DELETE FROM p WHERE id = 2").sqlstate == "23503"


def test_a_child_cannot_reference_a_parent_being_deleted(database: Database, session: Session) -> None:
    other = database.session()
    other.execute("SET lock_timeout = 20")
    other.execute("BEGIN")
    other.execute("CREATE TEMP TABLE looked AS SELECT count(*) FROM p")
    session.execute("BEGIN")
    session.execute("DELETE FROM p WHERE id = 2")
    late = database.session()
    late.execute("SET lock_timeout = 20")
    assert error_of(late, "INSERT INTO c VALUES (3, 2)").sqlstate == "55P03"
    session.execute("COMMIT")
    assert error_of(late, "INSERT INTO c VALUES (3, 2)").sqlstate == "23503"
    assert error_of(other, "INSERT INTO c VALUES (3, 2)").sqlstate == "23503"


@pytest.mark.parametrize(
    ("first", "second"),
    [
        ("DELETE FROM p WHERE id = 2", "INSERT INTO c VALUES (3, 2)"),
        ("INSERT INTO c VALUES (3, 2)", "DELETE FROM p WHERE id = 2"),
    ],
)
def test_a_snapshot_hides_no_orphan(database: Database, session: Session, first: str, second: str) -> None:
    session.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
    rows(session, "SELECT count(*) FROM p")
    database.session().execute(first)
    assert error_of(session, second).sqlstate == "40001"


@pytest.mark.slow
@pytest.mark.internals
def test_executemany_is_checked(tmp_path: Path) -> None:
    with connect(tmp_path / "db") as connection:
        cursor = connection.cursor()
        cursor.execute("CREATE TABLE p (id INT PRIMARY KEY) REFERENCE")
        cursor.execute("CREATE TABLE c (p_id INT REFERENCES p) REFERENCE")
        cursor.execute("INSERT INTO p VALUES (1)")
        connection.commit()
        for values in ([(1,), (2,)], [(1,)] * 20 + [(2,)]):
            with pytest.raises(connection.IntegrityError, match="violates foreign key"):
                cursor.executemany("INSERT INTO c VALUES (?)", values)
            connection.rollback()


@pytest.fixture
def linked(session: Session) -> None:
    """Create children of p that cascade or lose their reference, and grandchildren."""
    session.execute("CREATE TABLE a (id INT PRIMARY KEY, p_id INT REFERENCES p ON DELETE CASCADE) REFERENCE")
    session.execute("CREATE TABLE b (a_id INT REFERENCES a ON DELETE CASCADE ON UPDATE CASCADE) REFERENCE")
    session.execute("CREATE TABLE n (id INT, a_id INT REFERENCES a ON DELETE SET NULL) REFERENCE")
    session.execute("CREATE TABLE e (id INT PRIMARY KEY, up INT REFERENCES e ON DELETE CASCADE) REFERENCE")
    session.execute("INSERT INTO a VALUES (1, 2), (2, 2), (3, 3), (4, NULL)")
    session.execute("INSERT INTO b VALUES (1), (3), (NULL)")
    session.execute("INSERT INTO n VALUES (1, 1), (3, 3)")
    session.execute("INSERT INTO e VALUES (1, NULL), (2, 1), (3, 2), (4, 3), (5, 5)")


@pytest.mark.usefixtures("linked")
@pytest.mark.parametrize("begins", [False, True])
def test_actions_cascade_to_referencing_rows(session: Session, begins: bool) -> None:
    if begins:
        session.execute("BEGIN")
        session.execute("INSERT INTO b VALUES (2)")
        session.execute("SAVEPOINT s")
    session.execute("DELETE FROM p WHERE id = 2")
    session.execute("DELETE FROM e WHERE id = 2")
    assert rows(session, "SELECT id FROM a ORDER BY id") == [(3,), (4,)]
    assert rows(session, "FROM b ORDER BY 1") == [(3,), (None,)]
    assert rows(session, "FROM n ORDER BY id") == [(1, None), (3, 3)]
    assert rows(session, "SELECT id FROM e ORDER BY id") == [(1,), (5,)]
    if begins:
        session.execute("ROLLBACK TO s")
        assert rows(session, "SELECT count(*) FROM a") == [(4,)]
        assert rows(session, "SELECT count(*) FROM b") == [(4,)]
        session.execute("COMMIT")
        assert rows(session, "SELECT count(*) FROM e") == [(5,)]


@pytest.mark.usefixtures("linked")
def test_a_restricting_grandchild_fails_the_whole_cascade(database: Database, session: Session) -> None:
    session.execute("CREATE TABLE kept (a_id INT REFERENCES a) REFERENCE")
    session.execute("INSERT INTO kept VALUES (1)")
    before = contents(database)
    error = error_of(session, "DELETE FROM p WHERE id = 2")
    assert error.violated is not None
    assert (error.sqlstate, error.violated.constraint) == ("23503", "kept_a_id_fkey")
    assert contents(database) == before


@pytest.mark.slow
@pytest.mark.internals
def test_cascaded_deletes_survive_a_crash(tmp_path: Path) -> None:
    with Database.open(tmp_path / "db") as database:
        session = database.session()
        session.execute("CREATE TABLE p (id INT PRIMARY KEY) REFERENCE")
        session.execute("CREATE TABLE c (p_id INT REFERENCES p ON DELETE CASCADE) REFERENCE")
        session.execute("INSERT INTO p VALUES (1), (2)")
        session.execute("INSERT INTO c VALUES (1), (2)")
        session.execute("DELETE FROM p WHERE id = 1")
        shutil.copytree(tmp_path / "db", tmp_path / "killed")
    with Database.open(tmp_path / "killed") as database:
        assert rows(database.session(), "FROM c") == [(2,)]


def test_truncate_empties_no_other_table(database: Database, session: Session) -> None:
    session.execute("CREATE TABLE d (p_id INT REFERENCES p ON DELETE CASCADE) REFERENCE")
    session.execute("TRUNCATE c")
    session.execute("INSERT INTO d VALUES (2)")
    assert error_of(session, "TRUNCATE p").sqlstate == "23503"
    assert rows(session, "FROM d") == [(2,)]
    session.execute("TRUNCATE p, d")
    assert rows(session, "SELECT (SELECT count(*) FROM p), (SELECT count(*) FROM d)") == [(0, 0)]


@pytest.mark.parametrize(
    "sql",
    [
        "INSERT INTO p VALUES (9, 'one')",
        "INSERT INTO p VALUES (8, 'new'), (9, 'new')",
        "INSERT INTO p SELECT i, CASE i WHEN 1500 THEN 'two' ELSE 'n' || i END FROM range(10, 2000) AS r(i)",
        "INSERT INTO p SELECT i, 'n' || i % 1989 FROM range(10, 2000) AS r(i)",
        "INSERT INTO p SELECT i, 'n' || i % 69989 FROM range(10, 70000) AS r(i)",
        "INSERT INTO p VALUES (2, 'x') ON CONFLICT (id) DO UPDATE SET name = 'one'",
        "COPY p FROM '{file}'",
        "UPDATE p SET name = 'one' WHERE name = 'two'",
        "UPDATE p SET name = 'same'",
        "MERGE INTO p USING (SELECT 7 AS id) s ON p.id = s.id WHEN NOT MATCHED THEN INSERT VALUES (7, 'one')",
    ],
)
def test_no_path_leaves_a_duplicate(database: Database, session: Session, tmp_path: Path, sql: str) -> None:
    (tmp_path / "rows.csv").write_text("id,name\n8,one\n")
    before = contents(database)
    error = error_of(session, sql.format(file=tmp_path / "rows.csv"))
    assert (error.sqlstate, error.violated.constraint) == ("23505", "p_name_key")
    assert contents(database) == before


@pytest.mark.slow
@pytest.mark.internals
def test_a_large_table_is_checked_in_several_passes(
    session: Session, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(checks, "_MAX_SORTED_HASHES", 100)
    session.execute("CREATE TABLE many AS SELECT i, i % 999 AS j FROM range(1000) AS r(i)")
    session.execute("ALTER TABLE many ADD UNIQUE (i)")
    assert error_of(session, "ALTER TABLE many ADD UNIQUE (j)").message.startswith('Duplicate key "j: 0"')


def test_values_may_pass_from_row_to_row(session: Session) -> None:
    """A value can move within one statement, or across several if the key is deferrable."""
    session.execute("CREATE TABLE seat (id INT PRIMARY KEY, a INT UNIQUE, b INT UNIQUE DEFERRABLE)")
    session.execute("INSERT INTO seat VALUES (1, 1, 1), (2, 2, 2)")
    session.execute("UPDATE seat SET a = 3 - a")
    for last, sqlstate in (("UPDATE seat SET b = 1 WHERE id = 2", None), ("SELECT 1", "23505")):
        session.execute("BEGIN")
        session.execute("SET CONSTRAINTS seat_b_key DEFERRED")
        session.execute("UPDATE seat SET b = 3 - b WHERE id = 1")
        session.execute(last)
        if sqlstate is None:
            session.execute("COMMIT")
        else:
            assert error_of(session, "COMMIT").sqlstate == sqlstate
    assert rows(session, "FROM seat ORDER BY id") == [(1, 2, 2), (2, 1, 1)]


@pytest.mark.slow
@pytest.mark.internals
@pytest.mark.parametrize("end", ["COMMIT", "SET CONSTRAINTS ALL IMMEDIATE"])
def test_unflushed_rows_are_checked_too(session: Session, end: str) -> None:
    session.execute(
        "CREATE TABLE d (id INT PRIMARY KEY, p_id INT REFERENCES p DEFERRABLE INITIALLY DEFERRED)"
    )
    session.execute("INSERT INTO d VALUES (?, ?)", [1, 1])  # From now on its shape is known.
    session.execute("BEGIN")
    session.execute("INSERT INTO d VALUES (?, ?)", [2, 9])
    assert session.context.connections.transactions.explicit.write_sets
    assert error_of(session, end).sqlstate == "23503"


@pytest.mark.parametrize("count", [1, 2000])
def test_texts_are_compared_by_bytes_as_in_duckdb(session: Session, count: int) -> None:
    session.execute("CREATE TABLE word (w VARCHAR COLLATE nocase PRIMARY KEY)")
    session.execute("CREATE TABLE use (w VARCHAR COLLATE nocase REFERENCES word ON DELETE CASCADE)")
    numbered = f"SELECT letter || i FROM range({count}) AS r(i), (VALUES {{}}) AS v(letter)"
    session.execute(f"INSERT INTO word {numbered.format('(chr(97)), (chr(65)), (chr(98))')}")
    assert error_of(session, f"INSERT INTO use {numbered.format('(chr(66))')}").sqlstate == "23503"
    session.execute(f"INSERT INTO use {numbered.format('(chr(97)), (chr(65))')}")
    session.execute("DELETE FROM word WHERE ascii(w) = 97")
    assert rows(session, "SELECT ascii(w), count(*) FROM use GROUP BY ALL") == [(65, count)]


@pytest.mark.parametrize(
    ("kind", "one", "same"),
    [
        ("DOUBLE", "0.0", "-0.0::DOUBLE"),
        ("FLOAT", "'nan'", "'-nan'"),
        ("TIMESTAMPTZ", "'2026-01-01 00:00:00+00'", "'2026-01-01 09:00:00'"),
        ("BLOB", "'\\x00''a'", "'\\x00\\x27a'"),
        ("UUID", "'0000000a-0000-0000-0000-000000000000'", "'0000000A000000000000000000000000'"),
        ("DATE", "'2026-01-02'", "'2026-1-2'"),
        ("ENUM('a', 'b')", "'b'", "'b'"),
    ],
)
def test_equal_values_conflict_however_they_are_spelled(
    session: Session, kind: str, one: str, same: str
) -> None:
    session.execute(f"CREATE TABLE v (id INT PRIMARY KEY, v {kind} UNIQUE)")
    session.execute(f"CREATE TABLE w (id INT PRIMARY KEY, v {kind} REFERENCES v (v) ON DELETE CASCADE)")
    session.execute(f"INSERT INTO v VALUES (1, {one})")
    session.execute("SET TimeZone = 'Asia/Tokyo'")
    assert error_of(session, f"INSERT INTO v VALUES (2, {same})").sqlstate == "23505"
    session.execute(f"INSERT INTO w VALUES (1, {same})")
    session.execute("DELETE FROM v")
    assert rows(session, "FROM w") == []
