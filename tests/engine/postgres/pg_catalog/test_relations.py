"""The `pg_catalog` relations describe the database accurately."""

from __future__ import annotations

import pytest

from duckraft.engine.errors import Error
from duckraft.engine.gateway.services.sessions import Client
from duckraft.engine.postgres.dialect.additions import translated
from duckraft.engine.postgres.pg_catalog.layout import builtin_types, relations
from duckraft.engine.postgres.pg_catalog.types import CHAR, pg_type
from tests.engine.postgres.pg_catalog.support import Asking

_MINE = "nspname NOT IN ('pg_catalog', 'information_schema')"


def test_relations_are_listed_once_each_with_their_kinds(ask: Asking) -> None:
    rows = ask(
        "SELECT n.nspname, c.relname, c.relkind FROM pg_catalog.pg_class c"
        f" JOIN pg_namespace n ON n.oid = c.relnamespace WHERE {_MINE} ORDER BY 1, 2"
    )
    assert rows == [
        ("public", "big_orders", "v"),
        ("public", "customers", "r"),
        ("public", "customers_pkey", "i"),
        ("public", "orders", "r"),
        ("public", "orders_customer", "i"),
        ("public", "orders_customer_id_note_key", "i"),
        ("public", "orders_pkey", "i"),
        ("public", "seq1", "S"),
        ("s2", "people", "r"),
    ]


def test_columns_have_their_types_and_attributes(ask: Asking) -> None:
    rows = ask(
        "SELECT attnum, attname, format_type(atttypid, atttypmod), attnotnull, pg_get_expr(adbin, adrelid)"
        " FROM pg_attribute LEFT JOIN pg_attrdef ON adrelid = attrelid AND adnum = attnum"
        " WHERE attrelid = 'public.customers'::regclass AND attnum > 0 ORDER BY attnum"
    )
    assert rows == [
        (1, "id", "integer", True, None),
        (2, "name", "text", True, None),
        (3, "balance", "numeric(12,2)", False, "0"),
        (4, "since", "timestamp without time zone", False, "now()"),
    ]


def test_a_generated_column_is_distinguished_from_a_default(ask: Asking) -> None:
    rows = ask(
        "SELECT attname, attgenerated FROM pg_attribute WHERE attrelid = 'orders'::regclass AND atthasdef"
    )
    assert rows == [("twice", "s")]


def test_constraints_have_keys_and_definitions(ask: Asking) -> None:
    rows = ask(
        "SELECT contype, conrelid::regclass, pg_get_constraintdef(oid), conkey, confrelid::regclass::text, confkey"
        " FROM pg_constraint ORDER BY conname"
    )
    assert rows == [
        ("c", "customers", "CHECK ((balance >= 0))", [3], "-", None),
        ("p", "customers", "PRIMARY KEY (id)", [1], "-", None),
        ("f", "orders", "FOREIGN KEY (customer_id) REFERENCES customers(id)", [2], "customers", [1]),
        ("u", "orders", 'UNIQUE (customer_id, "Note")', [2, 5], "-", None),
        ("p", "orders", "PRIMARY KEY (id, customer_id)", [1, 2], "-", None),
    ]


@pytest.mark.slow
def test_an_index_is_defined_by_columns_or_expressions(empty: Asking) -> None:
    empty.session.execute('CREATE TABLE t (id INTEGER PRIMARY KEY, "Odd one" VARCHAR, n INTEGER)')
    empty.session.execute('CREATE INDEX mixed ON t (lower("Odd one"), n, "Odd one")')
    [(keys, definition, first, third)] = empty(
        "SELECT indkey, pg_get_indexdef(indexrelid), pg_get_indexdef(indexrelid, 1, true),"
        " pg_get_indexdef(indexrelid, 3, true) FROM pg_index WHERE indexrelid = 'mixed'::regclass"
    )
    assert keys == [0, 3, 2]
    assert definition == 'CREATE INDEX mixed ON public.t USING btree ((lower("Odd one")), n, "Odd one")'
    assert (first, third) == ('(lower("Odd one"))', '"Odd one"')


def test_a_view_and_its_definition(ask: Asking) -> None:
    [(definition,)] = ask("SELECT pg_get_viewdef('big_orders'::regclass, true)")
    assert definition == " SELECT id, total FROM orders WHERE (total > 100);"


@pytest.mark.slow
def test_main_is_called_public_unless_there_is_a_schema_of_this_name(empty: Asking) -> None:
    empty.session.execute("CREATE TABLE t (id INTEGER)")
    question = (
        "SELECT schemaname, current_schema(), current_schemas(false), current_schema FROM pg_tables"
        " WHERE tablename = 't'"
    )
    assert empty(question) == [("public", "public", ["public"], "public")]
    [row] = empty("SELECT count(*) FROM information_schema.tables WHERE table_schema = 'main'")
    assert row == (1,)
    assert empty("SELECT 'main.t'::regclass::text, 'public.t'::regclass::text") == [("t", "t")]
    empty("CREATE SCHEMA IF NOT EXISTS public")
    assert empty(question) == [("public", "public", ["public"], "public")]
    empty.session.execute("CREATE SCHEMA public")
    assert empty(question) == [("main", "main", ["main"], "main")]


def test_comments_are_found_by_their_object(ask: Asking) -> None:
    rows = ask(
        "SELECT obj_description('customers'::regclass, 'pg_class'), col_description('customers'::regclass, 2),"
        " obj_description('orders'::regclass)"
    )
    assert rows == [("people who buy", "full name", None)]


@pytest.mark.slow
def test_enums_sequences_and_functions(ask: Asking) -> None:
    labels = ask("SELECT enumlabel FROM pg_enum WHERE enumtypid = 'mood'::regtype ORDER BY enumsortorder")
    assert labels == [("sad",), ("ok",), ("happy",)]
    assert ask("SELECT start_value, increment_by FROM pg_sequences") == [(5, 2)]
    [function] = ask("SELECT pg_get_function_arguments(oid), prokind FROM pg_proc WHERE proname = 'plus1'")
    assert function == ("a", "f")


@pytest.mark.slow
def test_columns_of_an_enum_have_its_type(empty: Asking) -> None:
    empty.session.execute("CREATE SCHEMA s2")
    empty.session.execute("CREATE TYPE mood AS ENUM ('it''s sad', 'ok')")
    empty.session.execute("CREATE TYPE s2.size AS ENUM ('s', 'm')")
    empty.session.execute("CREATE TABLE t (a mood, b mood[], c s2.size, d ENUM('x', 'y'), e mood[][])")
    rows = empty(
        "SELECT attname, format_type(atttypid, atttypmod), typtype, typelem::regtype::text, typarray::regtype::text"
        " FROM pg_attribute JOIN pg_type t ON t.oid = atttypid WHERE attrelid = 't'::regclass ORDER BY attnum"
    )
    assert rows == [
        ("a", "mood", "e", "-", "mood[]"),
        ("b", "mood[]", "b", "mood", "-"),
        ("c", "s2.size", "e", "-", "s2.size[]"),
        ("d", "text", "b", "-", "text[]"),
        ("e", "json", "b", "-", "json[]"),
    ]
    rows = empty(
        "SELECT column_name, data_type, udt_schema, udt_name FROM information_schema.columns"
        " WHERE column_name IN ('a', 'b', 'c') ORDER BY 1"
    )
    assert rows == [
        ("a", "USER-DEFINED", "public", "mood"),
        ("b", "ARRAY", "public", "_mood"),
        ("c", "USER-DEFINED", "s2", "size"),
    ]


@pytest.mark.slow
def test_rows_and_bytes_follow_the_table(empty: Asking) -> None:
    question = "SELECT reltuples, pg_relation_size(oid) FROM pg_class WHERE relname = 't'"
    empty.session.execute("CREATE TABLE t (id BIGINT PRIMARY KEY)")
    assert empty(question) == [(0, 0)]
    empty.session.execute("INSERT INTO t SELECT range FROM range(500)")
    assert empty(question) == [(500, 4000)]


@pytest.mark.slow
def test_ddl_is_visible_to_the_next_query(empty: Asking) -> None:
    question = "SELECT tablename FROM pg_tables WHERE schemaname = 'public'"
    assert empty(question) == []
    empty.session.execute("CREATE TABLE t (id INTEGER)")
    assert empty(question) == [("t",)]
    empty.session.execute("ALTER TABLE t RENAME TO u")
    assert empty(question) == [("u",)]
    empty.session.execute("DROP TABLE u")
    assert empty(question) == []


@pytest.mark.slow
def test_the_catalog_can_be_queried_in_a_transaction(empty: Asking) -> None:
    empty.session.execute("CREATE TABLE t (id INTEGER)")
    empty.session.execute("BEGIN")
    empty.session.execute("INSERT INTO t VALUES (1)")
    assert empty("SELECT 't'::regclass::text") == [("t",)]
    empty.session.execute("COMMIT")


@pytest.mark.slow
def test_roles_show_ownership_and_grants(empty: Asking) -> None:
    for sql in (
        "CREATE TABLE t (id INTEGER)",
        "CREATE USER ann PASSWORD 'a secret of ann'",
        "GRANT SELECT, UPDATE ON t TO ann",
    ):
        empty.session.execute(sql)
    assert ("ann", True) in empty("SELECT rolname, rolcanlogin FROM pg_roles")
    [(owner, acl)] = empty("SELECT pg_get_userbyid(relowner), relacl FROM pg_class WHERE relname = 't'")
    assert (owner, acl) == ("duckraft", ["ann=rw/duckraft"])


@pytest.mark.slow
def test_privileges_are_reported_for_the_caller_and_other_roles(empty: Asking) -> None:
    for sql in (
        "CREATE TABLE t (id INTEGER)",
        "CREATE TABLE u (id INTEGER)",
        "CREATE ROLE readers",
        "GRANT SELECT ON t TO readers",
        "CREATE USER ann PASSWORD 'a secret of ann' ",
        "GRANT readers TO ann",
    ):
        empty.session.execute(sql)
    question = "SELECT has_table_privilege('ann', '{0}', 'select'), has_table_privilege('ann', '{0}', 'insert, delete')"
    assert empty(question.format("t")) == [(True, False)]
    assert empty(question.format("u")) == [(False, False)]
    assert empty(question.format("pg_class")) == [(True, False)]
    with empty.session.database.session(Client("ann", "postgres")) as session:
        asking = Asking(session)
        seen = asking(
            "SELECT relname FROM pg_class WHERE relname IN ('t', 'u') AND has_table_privilege(oid, 'SELECT')"
        )
        assert seen == [("t",)]
        assert asking("SELECT has_column_privilege('t', 'id', 'UPDATE')") == [(False,)]


def test_without_users_all_privileges_are_granted(ask: Asking) -> None:
    assert ask("SELECT has_table_privilege('whoever', 'orders', 'DELETE')") == [(True,)]


@pytest.mark.slow
def test_passwords_are_not_shown(empty: Asking) -> None:
    empty.session.execute("CREATE USER ann PASSWORD 'a secret of ann'")
    assert empty("SELECT DISTINCT rolpassword FROM pg_authid") == [(None,)]
    assert empty("SELECT DISTINCT passwd FROM pg_user") == [("********",)]


def test_the_caller_is_the_current_user_and_appears_in_activity(ask: Asking) -> None:
    with ask.session.database.session(Client("bob", "postgres", "10.0.0.7:4242", "a test")) as session:
        asking = Asking(session)
        assert asking("SELECT current_user, session_user") == [("bob", "bob")]
        rows = asking(
            "SELECT application_name, client_addr, client_port, state FROM pg_stat_activity WHERE usename = 'bob'"
        )
    assert rows == [("a test", "10.0.0.7", 4242, "active")]


def test_single_letter_columns_have_the_char_type(ask: Asking) -> None:
    [kind] = ask.types("SELECT relkind FROM pg_class")
    assert pg_type(kind).oid == CHAR


@pytest.mark.slow_except(79)
@pytest.mark.parametrize("name", sorted(relations()))
def test_every_relation_can_be_read(ask: Asking, name: str) -> None:
    relation = relations()[name]
    schema = "information_schema" if relation.in_information_schema else "pg_catalog"
    assert ask.names(f"SELECT * FROM {schema}.{relation.name}") == [column for column, _ in relation.columns]


@pytest.mark.slow
def test_every_built_in_type_has_the_name_it_is_found_by(ask: Asking) -> None:
    shown = dict(
        ask("SELECT oid, format_type(oid, NULL) FROM pg_type WHERE typnamespace = 11 AND typtype <> 'c'")
    )
    assert shown == {known.oid: known.shown for known in builtin_types()}
    for known in builtin_types():
        assert ask("SELECT to_regtype($1)", known.shown) == [(known.oid,)], known


def test_information_schema_uses_postgresql_type_names(ask: Asking) -> None:
    rows = ask(
        "SELECT column_name, data_type, udt_name, is_nullable FROM information_schema.columns"
        " WHERE table_schema = 'public' AND table_name = 'orders' ORDER BY ordinal_position"
    )
    assert rows == [
        ("id", "bigint", "int8", "NO"),
        ("customer_id", "integer", "int4", "NO"),
        ("total", "double precision", "float8", "NO"),
        ("tags", "ARRAY", "_text", "YES"),
        ("Note", "text", "text", "YES"),
        ("twice", "double precision", "float8", "YES"),
    ]


def test_a_missing_object_has_no_oid(ask: Asking) -> None:
    assert ask("SELECT to_regclass('nothing'), to_regtype('nothing')") == [(None, None)]
    with pytest.raises(Error, match='relation "nothing" does not exist'):
        ask("SELECT 'nothing'::regclass")


def test_internal_schemas_stay_hidden(ask: Asking) -> None:
    ask("SELECT 1 FROM pg_class")
    schemas = ask.session.execute("SELECT schema_name FROM duckdb_schemas()").fetchall()
    assert not [name for (name,) in schemas if name.startswith("duckraft")]
    assert translated(ask.session.context, "SELECT 1") == "SELECT 1"


def test_dependencies_are_reported(ask: Asking) -> None:
    """Clients use dependencies to recognize the indexes of keys, and to find referencing tables."""
    rows = ask(
        "SELECT c.conname, i.relname FROM pg_depend d JOIN pg_class i ON d.classid = i.tableoid AND d.objid = i.oid"
        " JOIN pg_constraint c ON d.refclassid = c.tableoid AND d.refobjid = c.oid"
        " WHERE d.deptype = 'i' AND i.relname LIKE 'customers%'"
    )
    assert rows == [("customers_pkey", "customers_pkey")]
    rows = ask(
        "SELECT c.conrelid::regclass::text FROM pg_depend d JOIN pg_constraint c ON c.oid = d.objid"
        " WHERE d.deptype = 'n' AND d.refobjid = 'customers'::regclass"
    )
    assert rows == [("orders",)]


@pytest.mark.slow
def test_the_sequence_of_a_serial_column_is_found(empty: Asking) -> None:
    empty('CREATE SEQUENCE "Tags_id_seq"')
    empty("""CREATE TABLE "Tags" (id INTEGER DEFAULT nextval('"Tags_id_seq"'), n INTEGER DEFAULT 1)""")
    rows = empty(
        "SELECT a.attname, pg_get_serial_sequence(a.attrelid::regclass::text, a.attname), EXISTS (SELECT"
        " FROM pg_attrdef d WHERE d.adrelid = a.attrelid AND d.adnum = a.attnum AND pg_get_expr(d.adbin, d.adrelid)"
        " = 'nextval(''' || pg_get_serial_sequence(a.attrelid::regclass::text, a.attname)::regclass || '''::regclass)')"
        """ FROM pg_attribute a WHERE a.attrelid = '"Tags"'::regclass ORDER BY a.attnum"""
    )
    assert rows == [("id", 'public."Tags_id_seq"', True), ("n", None, False)]
