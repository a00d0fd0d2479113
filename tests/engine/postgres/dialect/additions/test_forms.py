"""Forms of PostgreSQL's SQL that DuckDB lacks are understood in what clients ask of the catalog."""

from __future__ import annotations

import pytest

from tests.engine.postgres.pg_catalog.support import Asking

_KEY = "FROM pg_index i JOIN pg_class c ON c.oid = i.indrelid AND c.relname = 'orders' AND i.indisprimary"


def test_vectors_are_subscripted_from_zero(ask: Asking) -> None:
    assert ask(f"SELECT i.indkey[0], i.indkey[2 - 1], i.indkey[0:1], i.indkey[2] {_KEY}") == [
        (1, 2, [1, 2], None)
    ]


def test_the_columns_of_a_key_are_found_by_subscripts(ask: Asking) -> None:
    rows = ask(
        "SELECT a.attname FROM (SELECT i.*, generate_subscripts(indkey, 1) AS n FROM pg_index i WHERE indisprimary"
        " AND indrelid = 'orders'::regclass) AS i JOIN pg_attribute a ON a.attrelid = i.indrelid"
        " AND a.attnum = i.indkey[i.n] ORDER BY i.n"
    )
    assert rows == [("id",), ("customer_id",)]


def test_subscripts_can_be_generated_in_from(ask: Asking) -> None:
    rows = ask(
        "SELECT ARRAY(SELECT pg_get_indexdef(i.indexrelid, k + 1, true) FROM generate_subscripts(i.indkey, 1) AS k"
        f" ORDER BY k) AS names {_KEY}"
    )
    assert rows == [(["id", "customer_id"],)]


def test_several_lists_are_unnested_side_by_side(ask: Asking) -> None:
    rows = ask(
        "SELECT k.number, k.option, k.place FROM pg_index i, unnest(i.indkey, i.indoption) WITH ORDINALITY"
        " k(number, option, place) WHERE i.indrelid = 'orders'::regclass AND i.indisprimary ORDER BY 3"
    )
    assert rows == [(1, 0, 1), (2, 0, 2)]


def test_a_series_in_a_select_list_gives_rows(ask: Asking) -> None:
    assert ask("SELECT unnest(ARRAY(SELECT pg_catalog.generate_series(1, 2) AS n)) AS i") == [(1,), (2,)]
    rows = ask(
        "SELECT generate_series(array_lower(conkey, 1), array_upper(conkey, 1)) AS i FROM pg_constraint"
        " WHERE conrelid = 'orders'::regclass AND contype = 'p' ORDER BY 1"
    )
    assert rows == [(1,), (2,)]


@pytest.mark.parametrize(
    ("item", "names", "row"),
    [
        ("current_schema()", ["current_schema"], ("public",)),
        ("pg_catalog.current_database() AS d", ["d"], ("duckraft",)),
        ("has_table_privilege('orders', 'SELECT') may WHERE may", ["may"], (True,)),
        ("current_schemas(false) s(names)", ["names"], (["public"],)),
    ],
)
def test_a_function_can_be_used_in_from(
    ask: Asking, item: str, names: list[str], row: tuple[object, ...]
) -> None:
    sql = f"SELECT * FROM {item}"
    assert ask.names(sql) == names
    assert ask(sql) == [row]


def test_any_of_an_array_of_a_query(ask: Asking) -> None:
    assert ask(
        "SELECT 'btree' = ANY(ARRAY(SELECT amname FROM pg_am)), 'x' = ANY(ARRAY(SELECT amname FROM pg_am))"
    ) == [(True, False)]


def test_functions_of_types_are_joined_by_oid_in_both_orders(ask: Asking) -> None:
    rows = ask(
        "SELECT t.typname, r.proname, s.proname FROM pg_type t JOIN pg_proc r ON r.oid = t.typreceive"
        " JOIN pg_proc s ON t.typsend = s.oid WHERE t.typname IN ('_int4', 'bool') ORDER BY 1"
    )
    assert rows == [("_int4", "array_recv", "array_send"), ("bool", "boolrecv", "boolsend")]


def test_functions_of_a_type_are_found_by_subqueries(ask: Asking) -> None:
    called = "(SELECT p.proname FROM pg_proc p WHERE p.oid = t.{}::oid)"
    sql = f"SELECT {called.format('typinput')}, {called.format('typmodin')} FROM pg_type t WHERE typname = 'mood'"
    assert ask(sql) == [("enum_in", None)]


@pytest.mark.parametrize("pattern", [r"'cust%\_pkey'", r"E'cust%\\_pkey'", r"'cust%!_pkey' ESCAPE '!'"])
def test_a_backslash_escapes_in_a_pattern(ask: Asking, pattern: str) -> None:
    assert ask(f"SELECT relname FROM pg_class WHERE relname LIKE {pattern}") == [("customers_pkey",)]


def test_catalog_rows_have_an_xmin(ask: Asking) -> None:
    assert ask("SELECT c.xmin AS state FROM pg_class c WHERE c.relname = 'orders'") == [(0,)]
    assert ask.names("SELECT c.oid, c.xmin, c.relname AS Name FROM pg_class c") == ["oid", "xmin", "name"]


def test_every_oid_can_be_cast_to_an_integer(ask: Asking) -> None:
    for relation in (
        "pg_class",
        "pg_constraint",
        "pg_type",
        "pg_enum",
        "pg_proc",
        "pg_namespace",
        "pg_authid",
    ):
        [(most,)] = ask(f"SELECT max(oid)::integer AS most FROM {relation}")
        assert most > 0, relation


def test_tables_are_updatable_and_views_are_not(ask: Asking) -> None:
    rows = ask(
        "SELECT relname, pg_relation_is_updatable(oid, true) FROM pg_class"
        " WHERE relname IN ('orders', 'big_orders') ORDER BY 1"
    )
    assert rows == [("big_orders", 0), ("orders", 28)]


def test_the_backend_pid_identifies_the_session(ask: Asking) -> None:
    assert ask("SELECT a.state, a.query[1:6] FROM pg_stat_activity a WHERE a.pid = pg_backend_pid()") == [
        ("active", "SELECT")
    ]


_RIGHTS = "ARRAY['duckraft=r*w/duckraft', '=r/nobody']"


def test_records_in_a_select_list_are_expanded(ask: Asking) -> None:
    rows = ask(
        f"SELECT (d).grantee, (d).privilege_type FROM (SELECT aclexplode({_RIGHTS}) AS d) a ORDER BY 1, 2"
    )
    assert rows == [(0, "SELECT"), (10, "SELECT"), (10, "UPDATE")]
    rows = ask(f"SELECT (d).* FROM (SELECT aclexplode({_RIGHTS}) AS d) a")
    assert sorted(rows) == [(0, 0, "SELECT", False), (10, 10, "SELECT", True), (10, 10, "UPDATE", False)]


def test_aclexplode_works_laterally_in_from(ask: Asking) -> None:
    rows = ask(
        f"SELECT a.grantee, a.is_grantable FROM (SELECT {_RIGHTS} AS acl) AS x, aclexplode(x.acl) AS a"
        " WHERE a.privilege_type = 'SELECT' ORDER BY 1"
    )
    assert rows == [(0, False), (10, True)]


@pytest.mark.slow
def test_types_of_parameters_are_named(ask: Asking) -> None:
    assert ask("SELECT oidvectortypes([23, 25, 1009])") == [("integer, text, text[]",)]
    assert ask("SELECT DISTINCT oidvectortypes(proargtypes) FROM pg_proc WHERE proname = 'plus1'") == [
        ("anyelement",)
    ]


def test_a_qualified_name_is_parsed(ask: Asking) -> None:
    assert ask("""SELECT parse_ident('Main . "A ""b"".c"') FROM pg_class LIMIT 1""") == [
        (["main", 'A "b".c'],)
    ]


@pytest.mark.parametrize("first", ["CAST([7] AS int[])", "'{7}'::int[]", "ARRAY[7]"])
def test_ordinality_numbers_the_longest_of_several_arrays(ask: Asking, first: str) -> None:
    rows = ask(f"SELECT * FROM unnest({first}, ARRAY[8, 9]) WITH ORDINALITY")
    assert rows == [(7, 8, 1), (None, 9, 2)]
