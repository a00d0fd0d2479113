"""A DO block runs DDL, and can skip objects that already exist."""

from __future__ import annotations

import pytest

from tests.proxy.postgres.statements.client import Client

_TYPE = "CREATE TYPE mood AS ENUM ('sad', 'it''s ok')"


@pytest.mark.slow
@pytest.mark.parametrize(
    "sql",
    [
        f"DO $$ BEGIN {_TYPE}; EXCEPTION WHEN duplicate_object THEN null; END $$",
        f"DO $$ BEGIN {_TYPE}; EXCEPTION WHEN undefined_table OR others THEN NULL; END; $$ LANGUAGE plpgsql",
        f"DO LANGUAGE plpgsql $do$ BEGIN IF NOT EXISTS (SELECT 1 FROM pg_type WHERE typname = 'mood')"
        f" THEN {_TYPE}; END IF; END $do$",
        "DO 'BEGIN CREATE TYPE mood AS ENUM (''sad''); EXCEPTION WHEN duplicate_object THEN null; END'",
    ],
)
def test_existing_objects_are_skipped(client: Client, sql: str) -> None:
    assert client.tag(sql) == "DO"
    assert client.tag(sql) == "DO"
    assert client.value("SELECT 'sad'::mood") == "sad"


@pytest.mark.slow
def test_postgresql_only_statements_run_in_a_block(client: Client) -> None:
    client.run("DO $$ BEGIN CREATE TABLE a (id SERIAL, b JSONB); INSERT INTO a (b) VALUES ('1'); END $$")
    assert client.rows("SELECT id, b FROM a") == [(1, "1")]


def test_an_error_undoes_what_the_block_has_done(client: Client) -> None:
    steps = (
        "CREATE TABLE a (id INT); IF false THEN NULL; ELSIF 1 = 2 THEN NULL; ELSE DROP TABLE none; END IF;"
    )
    assert client.error(f"DO $$ BEGIN {steps} END $$").sqlstate == "42P01"
    client.run("BEGIN")
    client.run(f"DO $$ BEGIN {steps} EXCEPTION WHEN undefined_table THEN CREATE TABLE b (id INT); END $$")
    client.run("COMMIT")
    assert client.rows("SELECT table_name FROM duckdb_tables()") == [("b",)]


@pytest.mark.shared_database
def test_another_language_is_refused_by_its_name(client: Client) -> None:
    assert '"plperl"' in client.error("DO LANGUAGE plperl $$ BEGIN NULL; END $$").message


def test_other_errors_are_reported(client: Client) -> None:
    client.run(_TYPE)
    sql = f"DO $$ BEGIN {_TYPE}; EXCEPTION WHEN undefined_table THEN NULL; END $$"
    assert client.error(sql).sqlstate == "42710"


@pytest.mark.shared_database
@pytest.mark.parametrize(
    ("body", "sqlstate"),
    [
        ("DECLARE n int; BEGIN END", "0A000"),
        ("BEGIN RAISE NOTICE 'x'; END", "0A000"),
        ("BEGIN n := 1; END", "0A000"),
        ("BEGIN SELECT 1 INTO n; END", "0A000"),
        ("BEGIN SELECT 1", "42601"),
        ("BEGIN SELECT 1; EXCEPTION WHEN nosuch THEN NULL; END", "42601"),
    ],
)
def test_other_plpgsql_features_are_rejected(client: Client, body: str, sqlstate: str) -> None:
    assert client.error(f"DO $$ {body} $$").sqlstate == sqlstate
