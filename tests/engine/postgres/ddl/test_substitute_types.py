"""Types that DuckDB lacks are stored as text, domains as their base types, and the client is warned."""

from __future__ import annotations

from tests.proxy.postgres.statements.client import Client


def warnings(client: Client) -> list[str]:
    return [notice.message for notice in client.state.take_notices() if notice.severity == "WARNING"]


def test_a_missing_type_is_text(client: Client) -> None:
    client.run(
        "CREATE TABLE a (id SERIAL, ip inet DEFAULT '::1'::inet, nets cidr[],"
        " words tsvector GENERATED ALWAYS AS (to_tsvector('english', ip)) STORED)"
    )
    client.run("ALTER TABLE a ADD COLUMN sheet xml DEFAULT '<a/>'::xml")
    assert [message.split()[1] for message in warnings(client)] == ['"ip"', '"nets"', '"words"', '"sheet"']
    client.copy_in("COPY a (nets) FROM STDIN", b"{10.0.0.0/8}\n")
    assert client.rows("FROM a") == [(1, "::1", ["10.0.0.0/8"], None, "<a/>")]


def test_a_user_defined_type_keeps_its_name(client: Client) -> None:
    client.run("CREATE TYPE point AS STRUCT(x INT, y INT)")
    client.run("CREATE TABLE a (p point)")
    client.run("INSERT INTO a VALUES ('{x: 1, y: 2}'::point)")
    assert (warnings(client), client.value("SELECT p.y FROM a")) == ([], 2)


def test_a_domain_is_its_base_type(client: Client) -> None:
    assert client.tag("CREATE DOMAIN public.amount AS numeric CHECK (VALUE >= 0)") == "CREATE DOMAIN"
    client.run("CREATE DOMAIN ips inet[] NOT NULL")
    client.run("CREATE TYPE address AS (street text, zip integer)")
    assert len(warnings(client)) == 3
    client.run("CREATE TABLE a (n public.amount, i ips, home address)")
    assert [row[1] for row in client.rows("DESCRIBE a")] == ["DECIMAL(38,10)", "VARCHAR[]", "VARCHAR"]
    assert client.copy_error("COPY a (n) FROM STDIN", b"0.000000000001\n").sqlstate == "22003"
    assert client.error("ALTER DOMAIN amount SET NOT NULL").sqlstate == "0A000"
    assert client.tag("DROP DOMAIN ips") == "DROP DOMAIN"


def test_table_ddl_from_a_dump_needs_no_dialect(client: Client) -> None:
    client.run("CREATE TABLE a (at date, s text CHECK (s = ANY (ARRAY['x'::text, 'y'::text])))")
    client.run("INSERT INTO a VALUES (NULL, 'x')")
    assert client.error("INSERT INTO a VALUES (NULL, 'z')").sqlstate == "23514"
