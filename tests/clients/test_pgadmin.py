"""The queries behind pgAdmin 4's pages work as it sends them through psycopg 3."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

from tests.clients.programs import DATABASE, USER, Server, package


@pytest.fixture(scope="module")
def connection(server: Server) -> Iterator[Any]:
    """Connect to a server that has two tables."""
    psycopg = package("psycopg")
    with psycopg.connect(
        host=server.host,
        port=server.port,
        user=USER,
        dbname=DATABASE,
        autocommit=True,
        row_factory=psycopg.rows.dict_row,
    ) as connection:
        for sql in (
            "DROP TABLE IF EXISTS visit",
            "DROP TABLE IF EXISTS guest",
            "CREATE TABLE guest (id INTEGER PRIMARY KEY, name TEXT NOT NULL, paid NUMERIC(8, 2) DEFAULT 0)",
            "CREATE TABLE visit (guest_id INTEGER REFERENCES guest (id), day DATE, PRIMARY KEY (guest_id, day))"
            f" {server.beside('guest_id', 'guest')}",
            "CREATE INDEX by_day ON visit (day)",
            "COMMENT ON COLUMN guest.paid IS 'so far'",
        ):
            connection.execute(sql)
        yield connection


def test_session_setup_queries(connection: Any) -> None:
    connection.execute(
        "SET DateStyle=ISO; SET client_min_messages=notice; SELECT set_config('bytea_output', 'hex', false)"
        " FROM pg_show_all_settings() WHERE name = 'bytea_output'; SET client_encoding='utf-8';"
    )
    row = connection.execute(
        "SELECT d.oid AS did, d.datname, pg_encoding_to_char(d.encoding) AS encoding, datistemplate,"
        " has_database_privilege(d.oid, 'CREATE') AS can_create FROM pg_catalog.pg_database d"
        " WHERE d.datname = current_database()"
    ).fetchone()
    assert (row["datname"], row["encoding"], row["can_create"]) == (DATABASE, "UTF8", True)


def test_the_dashboard_shows_sessions(connection: Any) -> None:
    rows = connection.execute(
        "SELECT pid, pg_catalog.to_char(backend_start, 'YYYY-MM-DD HH24:MI:SS TZ') AS since,"
        " array_to_string(pg_catalog.pg_blocking_pids(pid), ', ') AS blocked_by,"
        " CASE WHEN state = 'active' THEN round((extract(epoch FROM now() - query_start) / 60)::numeric, 2) ELSE 0 END"
        " AS minutes FROM pg_catalog.pg_stat_activity WHERE pid = pg_backend_pid()"
    ).fetchall()
    assert [(row["since"][:2], row["since"][-4:], row["blocked_by"]) for row in rows] == [("20", " UTC", "")]
    chart = connection.execute(
        "SELECT 'sessions' AS name, pg_catalog.row_to_json(t) AS data FROM (SELECT (SELECT count(*)"
        " FROM pg_catalog.pg_stat_activity WHERE state = 'active') >= 1 AS \"Active\") t"
    ).fetchone()
    assert chart == {"name": "sessions", "data": {"Active": True}}


def test_the_tree_shows_schemas_tables_and_columns(connection: Any) -> None:
    rows = connection.execute(
        "SELECT nsp.OID, nsp.nspname AS Name FROM pg_catalog.pg_namespace nsp"
        r" WHERE nsp.nspname NOT LIKE E'pg\\_%' AND nsp.nspname <> 'information_schema'"
    ).fetchall()
    [schema] = [row["oid"] for row in rows if row["name"] == "public"]
    rows = connection.execute(
        "SELECT rel.oid, rel.relname AS name, (SELECT count(*) FROM pg_catalog.pg_trigger WHERE tgrelid = rel.oid"
        " AND tgisinternal = FALSE) AS triggers, substring(array_to_string(rel.reloptions, ',')"
        " FROM 'fillfactor=([0-9]*)') AS fillfactor, (substring(pg_catalog.array_to_string(rel.reloptions, ',')"
        " FROM 'autovacuum_enabled=([a-z|0-9]*)'))::BOOL AS vacuums, rel.xmin FROM pg_catalog.pg_class rel"
        f" WHERE rel.relkind IN ('r', 's', 't', 'p') AND rel.relnamespace = {schema}::oid"
        " AND NOT rel.relispartition ORDER BY rel.relname"
    ).fetchall()
    assert [(row["name"], row["triggers"], row["fillfactor"]) for row in rows] == [
        ("guest", 0, None),
        ("visit", 0, None),
    ]
    rows = connection.execute(
        "SELECT att.attname AS name, att.attnum AS OID, format_type(ty.oid, NULL) AS datatype, des.description,"
        " att.attnotnull AS not_null FROM pg_catalog.pg_attribute att JOIN pg_catalog.pg_type ty ON ty.oid = atttypid"
        " LEFT OUTER JOIN pg_catalog.pg_description des ON des.objoid = att.attrelid AND des.objsubid = att.attnum"
        f" AND des.classoid = 'pg_class'::regclass WHERE att.attrelid = {rows[0]['oid']}::oid AND att.attnum > 0"
        " AND att.attisdropped IS FALSE ORDER BY att.attnum"
    ).fetchall()
    assert [tuple(row.values()) for row in rows] == [
        ("id", 1, "integer", None, True),
        ("name", 2, "text", None, True),
        ("paid", 3, "numeric", "so far", False),
    ]


def test_plain_indexes_are_distinguished_from_constraint_indexes(connection: Any) -> None:
    rows = connection.execute(
        "SELECT cls.relname AS name FROM pg_catalog.pg_index idx JOIN pg_catalog.pg_class cls ON cls.oid = indexrelid"
        " LEFT JOIN pg_catalog.pg_depend dep ON (dep.classid = cls.tableoid AND dep.objid = cls.oid"
        " AND dep.refobjsubid = '0' AND dep.refclassid = (SELECT oid FROM pg_catalog.pg_class"
        " WHERE relname = 'pg_constraint') AND dep.deptype = 'i') LEFT OUTER JOIN pg_catalog.pg_constraint con"
        " ON (con.tableoid = dep.refclassid AND con.oid = dep.refobjid)"
        " WHERE indrelid = 'visit'::regclass::OID AND conname IS NULL"
    ).fetchall()
    assert rows == [{"name": "by_day"}]
    rows = connection.execute(
        "SELECT i.attnum, pg_get_indexdef(i.indexrelid, i.attnum, true) AS part FROM (SELECT indexrelid,"
        " pg_catalog.unnest(ARRAY(SELECT pg_catalog.generate_series(1, i.indnkeyatts) AS n)) AS attnum"
        " FROM pg_catalog.pg_index i WHERE i.indexrelid = 'by_day'::regclass) i ORDER BY i.attnum"
    ).fetchall()
    assert rows == [{"attnum": 1, "part": "day"}]


def test_privileges_are_shown(connection: Any) -> None:
    rows = connection.execute(
        "SELECT 'relacl' AS deftype, coalesce(gt.rolname, 'PUBLIC') AS grantee, array_agg(privilege_type) AS privileges"
        " FROM (SELECT (d).grantee AS grantee, (d).privilege_type AS privilege_type FROM (SELECT"
        " pg_catalog.aclexplode(relacl) AS d FROM pg_catalog.pg_class WHERE relname = 'guest') a) d"
        " LEFT JOIN pg_catalog.pg_roles gt ON (d.grantee = gt.oid) GROUP BY gt.rolname"
    ).fetchall()
    assert rows == []  # Nobody was granted anything.


def test_data_are_edited(connection: Any) -> None:
    rows = connection.execute(
        "SELECT at.attname, at.attnum, ty.typname FROM pg_catalog.pg_attribute at LEFT JOIN pg_catalog.pg_type ty"
        " ON (ty.oid = at.atttypid) JOIN pg_catalog.pg_class AS cl ON cl.oid=AT.attrelid"
        " WHERE attrelid = 'guest'::regclass::oid AND attnum = ANY ((SELECT con.conkey FROM pg_catalog.pg_class rel"
        " LEFT OUTER JOIN pg_catalog.pg_constraint con ON con.conrelid = rel.oid AND con.contype = 'p'"
        " WHERE rel.oid = ('guest'::regclass)::oid)::oid[])"
    ).fetchall()
    assert rows == [{"attname": "id", "attnum": 1, "typname": "int4"}]
    made = connection.execute(
        "INSERT INTO public.guest (id, name, paid) VALUES (%(a)s::integer, %(b)s::text, %(c)s::numeric) returning id;",
        {"a": "7", "b": "Ada", "c": "1.50"},
    ).fetchall()
    assert made == [{"id": 7}]
    connection.execute("UPDATE public.guest SET name = %(b)s::text WHERE id = '7';", {"b": "Eve"})
    rows = connection.execute("SELECT * FROM public.guest ORDER BY id ASC LIMIT 100").fetchall()
    assert [(row["name"], str(row["paid"])) for row in rows] == [("Eve", "1.50")]
    assert connection.execute("DELETE FROM public.guest WHERE id IN ('7');").rowcount == 1
