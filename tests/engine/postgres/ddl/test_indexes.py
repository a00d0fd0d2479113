"""PostgreSQL's forms of CREATE INDEX and ALTER INDEX are supported."""

from __future__ import annotations

import pytest

from tests.proxy.postgres.statements.client import Client


@pytest.mark.slow
def test_an_index_is_named_after_its_table_and_columns(client: Client) -> None:
    client.run("CREATE TABLE a (id INT, n TEXT)")
    for sql in ("INDEX ON a (id, n)", "INDEX ON public.a (id, n)", "UNIQUE INDEX ON a (n) WHERE id > 0"):
        assert client.tag(f"CREATE {sql}") == "CREATE INDEX"
    assert client.rows("SELECT indexname, split_part(indexdef, 'btree ', 2) FROM pg_indexes ORDER BY 1") == [
        ("a_id_n_idx", "(id, n)"),
        ("a_id_n_idx1", "(id, n)"),
        ("a_n_idx", "(n) WHERE (id > 0)"),
    ]


DEFINITIONS = (
    "SELECT indexname, split_part(indexdef, 'btree ', 2) FROM pg_indexes WHERE indexname NOT LIKE '%pkey'"
)


@pytest.mark.parametrize("keys", ["USING gin (d jsonb_path_ops)", "USING brin (id)", "((d ->> 'a'))"])
def test_an_unsupported_index_is_skipped_with_a_warning(client: Client, keys: str) -> None:
    client.run("CREATE TABLE a (id INT, d JSONB)")
    assert client.tag(f"CREATE INDEX i ON a {keys}") == "CREATE INDEX"
    assert [notice.severity for notice in client.state.take_notices()] == ["WARNING"]
    assert client.value("SELECT count(*) FROM duckdb_indexes()") == 0
    assert client.error(f"CREATE INDEX i ON nowhere {keys}").sqlstate == "42P01"
    client.error(f"CREATE UNIQUE INDEX i ON a {keys}")


@pytest.mark.slow
def test_order_and_condition_outlast_renaming(client: Client) -> None:
    client.run("CREATE TABLE a (id INT PRIMARY KEY, n TEXT, state INT)")
    client.run(
        "CREATE INDEX CONCURRENTLY i ON ONLY a USING btree (n text_pattern_ops DESC, id NULLS FIRST) INCLUDE (state)"
        " WITH (fillfactor = 80) WHERE state = 1"
    )
    client.run("COMMENT ON INDEX i IS 'live'")
    client.run("ALTER INDEX i RENAME TO j")
    client.run("ALTER TABLE a RENAME state TO status")
    assert client.rows(DEFINITIONS) == [("j", '(n DESC, id NULLS FIRST) WHERE ("status" = 1)')]
    assert client.value("SELECT obj_description('j'::regclass)") == "live"


@pytest.mark.slow
def test_a_renamed_unique_index_stays_unique(client: Client) -> None:
    client.run("CREATE TABLE a (id INT PRIMARY KEY, n TEXT)")
    client.run("CREATE UNIQUE INDEX i ON a (n) WHERE id > 0")
    client.run("ALTER INDEX i RENAME TO j")
    client.run("INSERT INTO a VALUES (0, 'x'), (1, 'x')")
    assert client.error("INSERT INTO a VALUES (2, 'x')").sqlstate == "23505"
    assert client.error("ALTER INDEX i RENAME TO k").sqlstate == "42P01"
    assert client.error("ALTER INDEX a_pkey RENAME TO k").sqlstate == "0A000"
    assert client.error("ALTER INDEX j SET (fillfactor = 70)").sqlstate == "0A000"
