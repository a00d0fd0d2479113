"""A table with bare shards looks like a legacy table, whose keys and indexes DuckDB describes itself."""

from __future__ import annotations

import pytest

from duckraft.engine.database import Database
from duckraft.engine.ddl.blueprints import declared_blueprint
from duckraft.engine.errors import Error
from tests.engine.gateway.support import rows
from tests.engine.legacy_tables import legacy_tables

LISTS = [
    "SELECT sql, has_primary_key, index_count FROM duckdb_tables()",
    "SELECT COLUMNS('^constraint_(type|text|name|column)') FROM duckdb_constraints() ORDER BY constraint_index",
    "SELECT index_name, table_name, comment, tags, is_unique, expressions, sql FROM duckdb_indexes()",
]
SCRIPTS = {
    "declarations": """
        CREATE TABLE t (Id INT NOT NULL PRIMARY KEY DEFAULT 3, a INT CONSTRAINT c CHECK (a > 0) UNIQUE NOT NULL,
            name TEXT COLLATE nocase DEFAULT 'x, y' CONSTRAINT n UNIQUE, b INT, UNIQUE (b), CHECK (b > 1),
            CONSTRAINT m UNIQUE (name, a), g AS (a + 1), z INT NOT NULL) REFERENCE;
        CREATE UNIQUE INDEX "j j" ON t USING art (t.b, (a + 1) DESC, lower(name));
        CREATE INDEX i ON t (g); COMMENT ON INDEX i IS 'it''s'
    """,
    "implied not null": "CREATE TABLE t (a INT, b INT NOT NULL, c INT, d INT UNIQUE, PRIMARY KEY (c, a))",
    "renames": """
        CREATE TABLE t (a INT PRIMARY KEY, b INT, CONSTRAINT n UNIQUE (a, b));
        CREATE UNIQUE INDEX i ON t (a, (b + 1));
        CREATE UNIQUE INDEX p ON t (b) WHERE a > 0; ALTER TABLE t RENAME b TO "order"; ALTER TABLE t RENAME a TO k;
        ALTER TABLE t RENAME CONSTRAINT t_pkey TO pk; ALTER TABLE t RENAME TO u
    """,
    "fields": """
        CREATE TABLE t (d INT, v INT, f STRUCT(d INT, e INT)); CREATE INDEX j ON t ((f.d), d, abs(v));
        COMMENT ON INDEX j IS 'kept'; ALTER TABLE t RENAME d TO e; ALTER TABLE t RENAME v TO abs;
        ALTER TABLE t ADD PRIMARY KEY (e)
    """,
    "added keys": """
        CREATE TABLE t (a INT, b INT CHECK (b > 0), l INT[]) REFERENCE; ALTER TABLE t ADD PRIMARY KEY (a);
        ALTER TABLE t ADD CONSTRAINT u UNIQUE (b); ALTER TABLE t ADD k INT UNIQUE; CREATE INDEX l ON t (l);
        CREATE INDEX i ON t (b); ALTER TABLE t ADD UNIQUE (k, b); ALTER TABLE t ADD m INT UNIQUE;
        ALTER TABLE t ADD UNIQUE (l)
    """,
    "drops": """
        CREATE TABLE t (a INT PRIMARY KEY, b INT, c INT, CHECK (a > 0), UNIQUE (a, c), CHECK (c > 0), UNIQUE (a, b));
        CREATE INDEX i ON t (b); CREATE INDEX j ON t (c); ALTER TABLE t DROP b; ALTER TABLE t ALTER c TYPE BIGINT;
        ALTER TABLE t ALTER c TYPE INT[] USING [c]; ALTER TABLE t DROP CONSTRAINT t_a_check;
        ALTER TABLE t DROP CONSTRAINT t_a_pkey
    """,
    "rollback": """
        CREATE TABLE t (a INT PRIMARY KEY, b INT); CREATE INDEX i ON t (b); BEGIN; DROP INDEX i;
        CREATE UNIQUE INDEX j ON t (a, b); ALTER TABLE t DROP CONSTRAINT t_pkey; ROLLBACK
    """,
    "resharding": """
        CREATE TABLE t (b INT CONSTRAINT c CHECK (b > 0), a INT CONSTRAINT p PRIMARY KEY, d INT UNIQUE);
        CREATE UNIQUE INDEX i ON t (a, b); COMMENT ON INDEX i IS 'kept'; ALTER TABLE t SHARDS 3;
        ALTER TABLE t SHARD BY HASH (b)
    """,
}


def outcome(script: str, *, is_bare: bool) -> list[object]:
    found: list[object] = []
    with Database.open(None, shards=2) as database, database.session() as session:
        for sql in script.split(";"):
            try:
                session.execute(sql).close()
            except Error as error:
                found.append((sql, error.sqlstate))
        (table,) = database.catalog.ready_tables()
        with database.gateway.flushed_connection() as connection:
            blueprint = declared_blueprint(connection, table)
            (indexes,) = connection.execute(
                "SELECT sum(index_count) FROM system.main.duckdb_tables()"
            ).fetchone()
        assert (table.has_bare_shards, indexes == 0) == (is_bare, is_bare)
        found += [*blueprint.statements("s"), blueprint.table.constraint_names]
        queries = [*LISTS, f"DESCRIBE {table.name}", f"FROM pragma_table_info('{table.name}')"]
        return found + [row for query in queries for row in rows(session, query)]


@pytest.mark.slow_except(2)
@pytest.mark.parametrize("name", SCRIPTS)
def test_bare_and_legacy_tables_are_shown_alike(name):
    with legacy_tables():
        expected = outcome(SCRIPTS[name], is_bare=False)
    assert outcome(SCRIPTS[name], is_bare=True) == expected
