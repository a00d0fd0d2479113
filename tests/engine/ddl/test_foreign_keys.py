"""Foreign keys work between tables of any strategies, including legacy keys that DuckDB enforces."""

from __future__ import annotations

from pathlib import Path

import pytest

from duckraft.engine.database import Database
from duckraft.engine.session import Session
from tests.engine.gateway.support import contents, create_legacy_table, error_of, rows, tables_on_shards

pytestmark = pytest.mark.sql

PARENT = "CREATE TABLE p (id INT PRIMARY KEY, a INT, UNIQUE (a, id)) SHARD BY HASH (id)"
KEPT = [
    (PARENT, "CREATE TABLE c (x INT REFERENCES p (id), y INT) SHARD BY HASH (x)"),
    (PARENT, "CREATE TABLE c (x INT REFERENCES p, y INT) SHARD BY HASH (x) COLOCATE WITH p"),
    (PARENT, "CREATE TABLE c (y INT, x INT, FOREIGN KEY (y, x) REFERENCES p (a, id)) SHARD BY HASH (x)"),
    (PARENT, "CREATE TABLE c (x BIGINT REFERENCES p, y INT) SHARD BY CONSISTENT HASH (y) SHARDS 2"),
    (PARENT, "CREATE TABLE c (x DECIMAL(9, 2) REFERENCES p, y INT)"),
    (PARENT, "CREATE TABLE c (x INT, y INT, FOREIGN KEY (x, y) REFERENCES p (id, a)) REFERENCE"),
    (
        PARENT.replace("SHARD BY HASH (id)", "REFERENCE"),
        "CREATE TABLE c (x INT REFERENCES main.p (id), y INT) REFERENCE",
    ),
]


@pytest.mark.parametrize(("parent", "child"), KEPT, ids=range(len(KEPT)))
def test_a_key_is_enforced(database: Database, session: Session, parent: str, child: str) -> None:
    session.execute(parent)
    session.execute(child)
    session.execute("INSERT INTO p SELECT range, range FROM range(10)")
    session.execute("INSERT INTO c (x, y) SELECT range, range FROM range(10)")
    before = contents(database)
    for sql in (
        "INSERT INTO c (x, y) VALUES (77, 77)",
        "INSERT INTO c (x, y) SELECT range, range FROM range(20)",
        "DELETE FROM p WHERE id = 3",
        "TRUNCATE p",
    ):
        assert error_of(session, sql).sqlstate == "23503"
        assert contents(database) == before
    session.execute("DELETE FROM c WHERE x = 3")
    session.execute("DELETE FROM p WHERE id = 3")
    for sql in ("DROP TABLE p", "CREATE OR REPLACE TABLE p (id INT)"):
        assert error_of(session, sql).sqlstate == "2BP01"
    assert rows(session, "SELECT count(*) FROM c JOIN p ON x = id") == [(9,)]
    session.execute("DROP TABLE c")
    session.execute("DROP TABLE p")
    assert tables_on_shards(database) == set()


def test_a_table_may_refer_to_itself(session: Session) -> None:
    session.execute("CREATE TABLE e (id INT PRIMARY KEY, boss INT REFERENCES e (id))")
    session.execute("INSERT INTO e VALUES (1, NULL)")
    session.execute("INSERT INTO e VALUES (2, 1)")
    assert error_of(session, "INSERT INTO e VALUES (3, 9)").sqlstate == "23503"


def test_a_table_is_replaced_by_one_with_a_foreign_key(session: Session) -> None:
    session.execute(PARENT)
    session.execute("CREATE TABLE c (x INT) SHARD BY HASH (x)")
    session.execute("CREATE OR REPLACE TABLE c (x INT UNIQUE REFERENCES p, y INT REFERENCES c (x))")
    for row in ("(1, NULL)", "(NULL, 1)"):
        assert error_of(session, f"INSERT INTO c VALUES {row}").sqlstate == "23503"
    session.execute("CREATE OR REPLACE TABLE c (x INT) SHARD BY HASH (x)")
    session.execute("DROP TABLE p")


def test_a_schema_is_dropped_with_its_foreign_keys(database: Database, session: Session) -> None:
    session.execute("CREATE SCHEMA s")
    session.execute("CREATE TABLE s.p (id INT PRIMARY KEY) SHARD BY HASH (id)")
    session.execute("CREATE TABLE s.a (id INT REFERENCES s.p) SHARD BY HASH (id)")
    session.execute("CREATE TABLE s.z (id INT REFERENCES p) SHARD BY HASH (id)")
    session.execute("CREATE TABLE c (id INT REFERENCES s.p) SHARD BY HASH (id)")
    assert error_of(session, "INSERT INTO c VALUES (1)").sqlstate == "23503"
    session.execute("DROP SCHEMA s CASCADE")
    session.execute("INSERT INTO c VALUES (1)")
    session.execute("DROP TABLE c")
    assert tables_on_shards(database) == set()
    assert database.catalog.tables == {}


@pytest.mark.slow
@pytest.mark.internals
@pytest.mark.usefixtures("legacy")
def test_a_duckdb_enforced_key_of_a_reference_table_can_be_migrated(
    database: Database, session: Session
) -> None:
    """Tables created before duckraft enforced foreign keys have such keys."""
    session.execute("CREATE TABLE p (id INT PRIMARY KEY, v VARCHAR UNIQUE) REFERENCE")
    create_legacy_table(session, "CREATE TABLE c (p_id INT REFERENCES p) REFERENCE")
    table = database.catalog.table("main", "c")
    assert table is not None
    assert table.foreign_keys == ()
    session.execute("INSERT INTO p VALUES (1, 'a')")
    session.execute("INSERT INTO c VALUES (1)")
    for sql in ("INSERT INTO c VALUES (2)", "DELETE FROM p", "UPDATE p SET v = 'b'"):
        error = error_of(session, sql)
        assert error.sqlstate == "23503"
    assert error_of(session, "DROP TABLE p").sqlstate == "2BP01"
    session.execute("ALTER TABLE c DROP CONSTRAINT c_p_id_fkey")
    session.execute("ALTER TABLE c ADD FOREIGN KEY (p_id) REFERENCES p")
    session.execute("UPDATE p SET v = 'b'")
    assert error_of(session, "DELETE FROM p").sqlstate == "23503"


@pytest.mark.slow
@pytest.mark.internals
@pytest.mark.usefixtures("legacy")
def test_a_duckdb_enforced_self_reference_is_dropped_first(session: Session, tmp_path: Path) -> None:
    session.execute("CREATE TABLE p (id INT PRIMARY KEY) REFERENCE")
    create_legacy_table(
        session, "CREATE TABLE c (id INT PRIMARY KEY, up INT REFERENCES c, p INT REFERENCES p) REFERENCE"
    )
    session.execute("INSERT INTO p VALUES (1)")
    session.execute("INSERT INTO c VALUES (1, NULL, 1)")
    session.execute("INSERT INTO c VALUES (2, 1, 1)")
    session.execute(f"EXPORT DATABASE '{tmp_path}'")
    with Database.open() as other, other.session() as there:
        there.execute(f"IMPORT DATABASE '{tmp_path}'")
        for row in ("(3, 4, 1)", "(3, 1, 2)"):
            assert error_of(there, f"INSERT INTO c VALUES {row}").sqlstate == "23503"
    error = error_of(session, "ALTER TABLE c DROP CONSTRAINT c_p_fkey")
    assert "references itself" in str(error.hint)
    listed = "SELECT constraint_name FROM duckdb_constraints() WHERE constraint_type = 'FOREIGN KEY'"
    assert rows(session, listed) == [("c_up_id_fkey",), ("c_p_id_fkey",)]
    session.execute("ALTER TABLE c DROP CONSTRAINT c_up_id_fkey")
    session.execute("ALTER TABLE c DROP CONSTRAINT c_p_fkey")
    session.execute("DROP TABLE p")


def test_several_foreign_keys_may_precede_the_columns(session: Session) -> None:
    session.execute("CREATE TABLE ends (k INT PRIMARY KEY)")
    session.execute(
        "CREATE TABLE edges (FOREIGN KEY (a) REFERENCES ends, FOREIGN KEY (b) REFERENCES ends, a INT, b INT)"
    )
    assert error_of(session, "INSERT INTO edges VALUES (NULL, 1)").sqlstate == "23503"
