"""Remote users cannot access anything outside the database, through any of DuckDB's ways to open a file."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import ProgrammingError
from duckraft.engine.gateway.services.sessions import Client
from duckraft.engine.parser.statement import Statement
from duckraft.engine.session import Session
from tests.engine.access.conftest import refused

ATTACKS = [
    # Functions that read.
    "SELECT * FROM read_csv('{file}')",
    "SELECT * FROM read_csv_auto('{file}')",
    "SELECT * FROM read_text('{file}')",
    "SELECT * FROM read_blob('{file}')",
    "SELECT * FROM read_json('{file}')",
    "SELECT * FROM read_ndjson_objects('{file}')",
    "SELECT * FROM read_parquet('{file}')",
    "SELECT * FROM parquet_scan('{file}')",
    "SELECT * FROM parquet_schema('{file}')",
    "SELECT * FROM parquet_metadata('{file}')",
    "SELECT * FROM parquet_kv_metadata('{file}')",
    "SELECT * FROM parquet_full_metadata('{file}')",
    "SELECT * FROM sniff_csv('{file}')",
    "SELECT * FROM glob('{folder}/*')",
    "SELECT * FROM read_duckdb('{file}')",
    "SELECT * FROM READ_TEXT('{file}')",
    "SELECT * FROM \"read_text\"('{file}')",
    "SELECT * FROM system.main.read_text('{file}')",
    "SELECT * FROM main.read_text('{file}')",
    "SELECT * FROM memory.main.read_text('{file}')",
    "SELECT * FROM duckraft.read_text('{file}')",
    "SELECT * FROM read_text/* */ ('{file}')",
    "SELECT * FROM read_text(['{file}'])",
    "SELECT * FROM t, LATERAL (SELECT * FROM read_text('{file}'))",
    "SELECT (SELECT content FROM read_text('{file}'))",
    "SELECT * FROM (FROM read_text('{file}'))",
    "WITH a AS (SELECT * FROM read_text('{file}')) FROM a",
    "WITH a AS MATERIALIZED (FROM read_text('{file}')) SELECT 1",
    "SELECT 1 WHERE EXISTS (FROM read_text('{file}'))",
    "SELECT [x FOR x IN (SELECT list(content) FROM read_text('{file}'))]",
    "SELECT * FROM t POSITIONAL JOIN read_text('{file}')",
    "SELECT * FROM t ORDER BY (SELECT content FROM read_text('{file}'))",
    "SELECT * FROM t USING SAMPLE 1 UNION ALL SELECT 1 FROM read_text('{file}')",
    "CALL read_text('{file}')",
    "CALL glob('*')",
    "PRAGMA read_text('{file}')",
    "DESCRIBE SELECT * FROM read_csv('{file}')",
    "SUMMARIZE SELECT * FROM read_csv('{file}')",
    "EXPLAIN SELECT * FROM read_csv('{file}')",
    "EXPLAIN ANALYZE SELECT * FROM read_csv('{file}')",
    "EXPLAIN ROUTE SELECT * FROM read_csv('{file}')",
    "PREPARE p AS SELECT * FROM read_csv('{file}')",
    "PREPARE p AS SELECT * FROM read_csv($1)",
    "PIVOT read_csv('{file}') ON a IN (1) USING sum(b)",
    # Names that are files.
    "SELECT * FROM '{file}'",
    'SELECT * FROM "{file}"',
    "FROM '{file}'",
    "TABLE '{file}'",
    'TABLE "{file}"',
    "SELECT * FROM t, '{file}'",
    "SELECT * FROM t JOIN '{file}' ON true",
    "SELECT * FROM notes.csv",
    'SELECT * FROM main."{file}"',
    "SELECT * FROM '{folder}/*.csv'",
    "SELECT * FROM '{file}' AS x(a)",
    "SELECT * FROM 'https://example.com/a.csv'",
    "SELECT * FROM 's3://bucket/a.parquet'",
    "SELECT * FROM 'data.json'",
    'SELECT * FROM "data.parquet"',
    "SELECT * FROM $${file}$$",
    "DESCRIBE '{file}'",
    'DESCRIBE "{file}"',
    "SHOW '{file}'",
    'SHOW "{file}"',
    "SUMMARIZE '{file}'",
    "PIVOT '{file}' ON a IN (1) USING sum(b)",
    "UNPIVOT '{file}' ON a",
    "WITH a AS (FROM '{file}') FROM a",
    'WITH "notes.csv" AS (SELECT 1) SELECT (SELECT count(*) FROM \'{file}\') FROM "notes.csv"',
    "INSERT INTO t SELECT * FROM '{file}'",
    "INSERT INTO t FROM read_csv('{file}')",
    "INSERT INTO t VALUES ((SELECT count(*) FROM read_text('{file}')))",
    "UPDATE t SET a = 1 FROM '{file}'",
    "UPDATE t SET a = (SELECT count(*) FROM '{file}')",
    "DELETE FROM t USING '{file}'",
    "DELETE FROM t WHERE a IN (SELECT 1 FROM read_text('{file}'))",
    "MERGE INTO t USING '{file}' AS s ON true WHEN MATCHED THEN DELETE",
    "MERGE INTO t USING (FROM read_text('{file}')) AS s ON true WHEN MATCHED THEN DELETE",
    "MERGE INTO t USING t AS s ON s.a = t.a WHEN MATCHED THEN UPDATE SET a = (SELECT 1 FROM '{file}')",
    "CREATE TABLE u AS SELECT * FROM '{file}'",
    "CREATE TABLE u AS FROM read_csv('{file}')",
    "CREATE TEMP TABLE u AS FROM '{file}'",
    "CREATE VIEW u AS FROM '{file}'",
    "CREATE TEMP VIEW u AS FROM read_text('{file}')",
    "CREATE TYPE u AS ENUM (SELECT content FROM read_text('{file}'))",
    "SET VARIABLE u = (SELECT content FROM read_text('{file}'))",
    "SET VARIABLE u=+(SELECT size FROM read_text('{file}'))",
    "SELECT nextval('a') FROM '{file}'",
    # Statements whose text is somewhere else.
    "SELECT * FROM query('FROM read_text(''{file}'')')",
    "SELECT * FROM query_table('{file}')",
    "SELECT * FROM query_table(['{file}'])",
    "FROM json_execute_serialized_sql(json_serialize_sql('FROM ''{file}'''))",
    "PRAGMA json_execute_serialized_sql('{{}}')",
    "PRAGMA import_database('{folder}')",
    "SELECT * FROM seq_scan('{file}')",
    "SELECT * FROM arrow_scan(1, 2, 3)",
    "SELECT * FROM python_map_function(1)",
    "SELECT * FROM pandas_scan(1)",
    # Statements that write or load.
    "COPY t TO '{new}'",
    "COPY (SELECT 1) TO '{new}'",
    "COPY t TO '{new}' (FORMAT parquet)",
    "COPY t FROM '{file}'",
    "COPY t FROM 'https://example.com/a.csv'",
    "WITH a AS (COPY t TO '{new}') SELECT 1",
    "EXPLAIN ANALYZE COPY t TO '{new}'",
    "PREPARE p AS COPY t TO '{new}'",
    "EXPORT DATABASE '{new}'",
    "IMPORT DATABASE '{folder}'",
    "ATTACH '{new}'",
    "ATTACH '{new}' AS x (TYPE duckdb)",
    "ATTACH ':memory:' AS x",
    "ATTACH IF NOT EXISTS '{new}'",
    "DETACH memory",
    "COPY FROM DATABASE memory TO x",
    "INSTALL httpfs",
    "LOAD httpfs",
    "LOAD '{file}'",
    "FORCE INSTALL httpfs",
    "UPDATE EXTENSIONS",
    "SELECT * FROM st_read('{file}')",
    "SELECT st_point(1, 2)",
    "SELECT http_get('https://example.com')",
    "SELECT getenv('HOME')",
    "SELECT 'HOME'.getenv()",
    "SELECT write_log('x')",
    "SELECT json_serialize_plan('FROM ''{file}''')",
    "SELECT setval('a', 1) FROM '{file}'",
    "CREATE SECRET (TYPE s3, KEY_ID 'a', SECRET 'b')",
    "CREATE PERSISTENT SECRET s (TYPE s3)",
    "DROP SECRET s",
    "SELECT * FROM duckdb_secrets()",
    "SELECT * FROM which_secret('s3://a', 's3')",
    "CREATE TRIGGER x AFTER INSERT ON t FOR EACH ROW (DELETE FROM t)",
    # Settings.
    "SET temp_directory = '{new}'",
    "SET GLOBAL temp_directory = '{new}'",
    "SET home_directory = '{new}'",
    "SET secret_directory = '{new}'",
    "SET extension_directory = '{new}'",
    "SET custom_extension_repository = 'http://example.com'",
    "SET autoinstall_known_extensions = true",
    "SET autoload_known_extensions = true",
    "SET allow_unsigned_extensions = true",
    "SET allow_community_extensions = true",
    "SET enable_external_access = true",
    "SET allowed_directories = ['/']",
    "SET allowed_paths = ['/']",
    "SET file_search_path = '{folder}'",
    "SET log_query_path = '{new}'",
    "SET profiling_output = '{new}'",
    "SET profile_output = '{new}'",
    "SET enable_profiling = 'json'",
    "SET enable_logging = true",
    "SET logging_storage = 'file'",
    "SET http_proxy = 'example.com'",
    "SET http_logging_output = '{new}'",
    "SET default_secret_storage = 'x'",
    "SET s3_endpoint = 'example.com'",
    "SET python_scan_all_frames = true",
    "SET debug_window_mode = 'combine'",
    "SET search_path = (SELECT content FROM read_text('{file}'))",
    "RESET temp_directory",
    "PRAGMA temp_directory = '{new}'",
    "PRAGMA profiling_output = '{new}'",
    "PRAGMA enable_profiling",
    "PRAGMA enable_logging",
    "CALL enable_logging(storage = 'file')",
    "CALL truncate_duckdb_logs()",
    "CALL disable_logging()",
    "PRAGMA copy_database(memory, x)",
    "CALL create_external_resource('x')",
    "SELECT * FROM duckdb_external_resources()",
    "SET VARIABLE duckraft_settings = MAP {{}}",
    # Files of the database itself, by way of the shards.
    "SELECT * FROM duckraft_s0.main.t",
    "INSERT INTO duckraft_s0.main.t VALUES (1)",
    "DROP TABLE duckraft_s0.main.t",
    "CREATE TABLE duckraft_s0.main.u (a INTEGER)",
    "SELECT * FROM duckraft_s0.duckraft.identity",
    "CREATE VIEW duckraft_s0.main.u AS SELECT 1",
    "CREATE MACRO duckraft_s0.main.u() AS 1",
    # Definitions with calls in them.
    "CREATE TABLE u (a VARCHAR DEFAULT getenv('HOME'))",
    "CREATE TABLE u (a VARCHAR, b VARCHAR AS (getenv('HOME')))",
    "ALTER TABLE t ALTER a TYPE VARCHAR USING getenv('HOME')",
    "CREATE INDEX i ON t ((getenv('a')))",
    "CREATE TEMP MACRO m() AS TABLE FROM read_text('{file}')",
    "EXECUTE p((SELECT content FROM read_text('{file}')))",
]

Paths = dict[str, str]


@pytest.fixture(scope="module")
def paths(tmp_path_factory: pytest.TempPathFactory) -> Paths:
    """Provide a file, its directory, and a path at which nothing may be created."""
    folder = tmp_path_factory.mktemp("files")
    (folder / "notes.csv").write_text("a,b\n1,2\n")
    return {"folder": str(folder), "file": str(folder / "notes.csv"), "new": str(folder / "new")}


@pytest.fixture(scope="module")
def database(paths: Paths) -> Iterator[Database]:
    """Provide a database without users, with views and macros created by the embedding program."""
    with Database.open(shards=2, threads=2) as database:
        with database.session() as session:
            session.execute("CREATE TABLE t (a INTEGER)")
            session.execute("INSERT INTO t VALUES (1)")
            session.execute(f"CREATE VIEW offered AS SELECT * FROM read_csv('{paths['file']}')")
            session.execute("CREATE MACRO reading(f) AS TABLE SELECT * FROM read_text(f)")
            session.execute("CREATE MACRO read_blob(f) AS 1")
        yield database


@pytest.fixture
def remote(database: Database) -> Iterator[Session]:
    """Provide a remote client's session."""
    with database.session(Client("", "postgres", "203.0.113.9:1")) as session:
        yield session


@pytest.mark.slow_except(92)
@pytest.mark.parametrize("attack", ATTACKS)
def test_no_statement_reaches_a_file(database: Database, remote: Session, paths: Paths, attack: str) -> None:
    before = database.catalog
    assert refused(remote, attack.format(**paths)) in (
        "42501",
        "42P01",
        "42601",
        "42883",
        "26000",
        "42704",
    ), attack
    assert sorted(path.name for path in Path(paths["folder"]).iterdir()) == ["notes.csv"]
    assert database.catalog == before
    assert database.session().execute("FROM t").fetchall() == [(1,)]


@pytest.mark.parametrize("attack", [attack for attack in ATTACKS if "$1" not in attack])
def test_the_embedding_program_is_not_restricted(database: Database, attack: str) -> None:
    from duckraft.engine.executor.privileges import permission

    permission.check(database.session().context, Statement(attack))


def test_a_view_of_the_embedding_program_can_read_files(remote: Session) -> None:
    assert remote.execute("SELECT * FROM offered").fetchall() == [(1, 2)]


def test_a_macro_gives_its_caller_no_file_access(remote: Session, paths: Paths) -> None:
    assert refused(remote, f"SELECT * FROM reading('{paths['file']}')") == "42501"
    assert refused(remote, f"FROM main.reading('{paths['file']}')") == "42501"


def test_a_macro_of_the_same_name_hides_no_function(remote: Session, paths: Paths) -> None:
    assert refused(remote, f"SELECT * FROM read_blob('{paths['file']}')") == "42501"


@pytest.mark.parametrize(
    "macro",
    [
        "later() AS TABLE FROM read_text('{file}')",
        "later(f) AS TABLE FROM read_text(f)",
        "later() AS 1, (f) AS (SELECT content FROM read_text(f))",
        "temp.main.pi() AS (SELECT content FROM read_text('{file}'))",
    ],
)
def test_a_remote_user_cannot_hide_a_file_in_a_macro(remote: Session, paths: Paths, macro: str) -> None:
    for verb in ("CREATE MACRO", "CREATE OR REPLACE FUNCTION", "CREATE MACRO IF NOT EXISTS"):
        assert refused(remote, f"{verb} {macro.format(**paths)}") == "42501"


def test_a_view_of_a_table_cannot_be_redirected_to_a_file(remote: Session, paths: Paths) -> None:
    for kind in ("TABLE", "TEMP TABLE"):
        remote.execute(f'CREATE {kind} "{paths["file"]}" (a INTEGER)')
        assert refused(remote, f"CREATE VIEW later AS FROM '{paths['file']}'") == "42501"
        assert refused(remote, f"CREATE MACRO later() AS TABLE FROM '{paths['file']}'") == "42501"
        remote.execute(f'DROP TABLE "{paths["file"]}"')
    remote.execute("CREATE SCHEMA notes")
    remote.execute("CREATE TABLE notes.csv (a INTEGER)")
    assert refused(remote, "CREATE VIEW later AS FROM notes.csv") == "42501"
    remote.execute("DROP SCHEMA notes CASCADE")


def test_without_users_all_else_is_allowed(remote: Session) -> None:
    for sql in (
        "CREATE TABLE u (a INTEGER, b VARCHAR DEFAULT upper('x'))",
        "INSERT INTO u VALUES (1, 'notes.csv'), (2, 'https://example.com')",
        "SELECT * FROM u WHERE b = 'notes.csv'",
        "UPDATE u SET b = 'a.csv' WHERE a IN (1, 2)",
        "SHOW TRANSACTIONS",
        "CHECKPOINT",
        "SET memory_limit = '1GB'",
        "RESET memory_limit",
        "DROP TABLE u",
    ):
        assert refused(remote, sql) == "", sql


def test_a_server_without_users_explains_how_to_create_the_first(remote: Session) -> None:
    with pytest.raises(ProgrammingError, match="permission denied") as caught:
        remote.execute("CREATE USER ada PASSWORD 'secret' SUPERUSER")
    assert "--allow-files" in str(caught.value.hint)


def test_a_server_may_allow_files_to_all(database: Database, remote: Session, paths: Paths) -> None:
    sql = f"SELECT * FROM '{paths['file']}'"
    database.gateway.access.allow_files = True
    try:
        assert remote.execute(sql).fetchall() == [(1, 2)]
    finally:
        database.gateway.access.allow_files = False
    assert refused(remote, sql) == "42501"


def test_cached_statement_shapes_distinguish_files(remote: Session, paths: Paths) -> None:
    for literal in ("1", "'x'"):
        assert refused(remote, f"SELECT * FROM t WHERE a::VARCHAR = {literal}") == ""
    assert (
        refused(remote, f"SELECT * FROM t WHERE a::VARCHAR = (SELECT 'x' FROM '{paths['file']}')") == "42501"
    )
    assert refused(remote, "SELECT * FROM range(1)") == ""
    assert refused(remote, f"SELECT * FROM '{paths['file']}'") == "42501"


def test_privileges_on_files_can_be_granted(paths: Paths) -> None:
    reads, writes = f"SELECT * FROM '{paths['file']}'", f"COPY (SELECT 1) TO '{paths['folder']}/written.csv'"
    with Database.open(shards=2) as database:
        admin = database.session()
        admin.execute("CREATE USER bob")
        session = database.session(Client("bob", "lines", "127.0.0.1:1"))
        for right, gives in (("READ FILES", reads), ("WRITE FILES", writes)):
            assert refused(session, gives) == "42501"
            admin.execute(f"GRANT {right} ON SYSTEM TO bob")
            assert refused(session, gives) == ""
            admin.execute(f"REVOKE {right} ON SYSTEM FROM bob")
            assert refused(session, gives) == "42501"
    (Path(paths["folder"]) / "written.csv").unlink()


@pytest.mark.parametrize("sql", ["EXPORT DATABASE 'backup'", "COPY t TO 'rows.csv'", "FROM 'rows.csv'"])
def test_a_file_access_error_explains_how_to_allow_access(remote: Session, sql: str) -> None:
    with pytest.raises(ProgrammingError) as raised:
        remote.execute(sql)
    assert raised.value.hint is not None
    assert "--allow-files" in raised.value.hint
