"""A column that is written with its schema is planned like any other, and keeps its meaning."""

import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.postgres.dialect.additions.column_schemas import without_column_schemas

SETUP = (
    "SET dialect = 'postgresql'",
    "CREATE SCHEMA app",
    "CREATE TABLE t (tenant int, id int, v int, PRIMARY KEY (tenant, id)) SHARD BY HASH (tenant)",
    "CREATE TABLE app.t (tenant int, id int, v int) SHARD BY HASH (tenant)",
    "CREATE TABLE u (id int, t jsonb) SHARD BY HASH (id)",
    "INSERT INTO t VALUES (1, 1, 10), (2, 2, 20)",
    "INSERT INTO app.t VALUES (1, 1, 30)",
    """INSERT INTO u VALUES (1, '{"id": 2}')""",
)


def create(session):
    for sql in SETUP:
        session.execute(sql)
    return session


@pytest.fixture(scope="module")
def context():
    with Database.open(shards=2, threads=1) as database, database.session() as session:
        yield create(session).context


@pytest.mark.parametrize(
    "sql",
    [
        'SELECT <"public".>"t"."id", <public.>t.* FROM "public"."t" WHERE <PUBLIC.>T.tenant = 1',
        "SELECT <app.>t.v FROM app.t JOIN public.u ON <public.>u.id = <app.>t.id",
        "SELECT n FROM (SELECT sum(<public.>t.v) AS n FROM public.t GROUP BY <public.>t.id) AS sub",
        "SELECT <public.>t.id FROM public.t WHERE EXISTS (SELECT FROM public.u WHERE <public.>u.id = public.t.id)",
        "SELECT <public.>t.id FROM public.t WHERE EXISTS (FROM public.u WHERE id = public.t.id) FOR UPDATE",
        "SELECT <public.>t.id FROM public.t WHERE id IN (SELECT x.id FROM public.t x WHERE v = public.t.v)",
        "UPDATE public.t SET v = <public.>t.v + 1 WHERE <public.>t.id = $1 RETURNING <public.>t.id",
        "INSERT INTO public.t (id) VALUES (1) ON CONFLICT (id) DO UPDATE SET v = <public.>t.v RETURNING <public.>t.id",
        "DELETE FROM public.t WHERE <public.>t.id = 1 AND t.v = 1",
        "SELECT public.t.v, app.t.v FROM public.t JOIN app.t ON true",
        "SELECT public.t.v FROM public.t JOIN public.u AS t ON true",
        "SELECT public.t.v FROM public.t AS x",
        "SELECT public.t.v FROM t",
        "SELECT public.t.missing FROM public.t",
        "SELECT <public.>t.v FROM public.t WHERE public.t.",
        "SELECT extract(year FROM x.y), x.y.z FROM x",
        "SELECT pg_catalog.pg_class.oid FROM pg_catalog.pg_class",
        "CREATE VIEW w AS SELECT public.t.id FROM public.t",
        "COMMENT ON COLUMN public.t.id IS 'a'",
    ],
)
def test_only_the_marked_schemas_become_blanks(context, sql):
    pieces = sql.replace(">", "<").split("<")
    expected = "".join(" " * len(piece) if at % 2 else piece for at, piece in enumerate(pieces))
    assert without_column_schemas(context, "".join(pieces)) == expected


@pytest.mark.sql
def test_results_and_their_names_are_as_in_postgresql(session):
    create(session)
    result = session.execute(
        "SELECT public.t.id, max(public.t.v) FROM public.t WHERE public.t.tenant = 2 GROUP BY 1"
    )
    assert ([column.name for column in result.columns], result.fetchall()) == (["id", "max"], [(2, 20)])
    update = "UPDATE public.t SET v = public.t.v + 1 WHERE public.t.tenant = 1 AND public.t.id = 1"
    assert session.execute(f"{update} RETURNING public.t.v").fetchall() == [(11,)]
    assert session.execute("SELECT app.t.v FROM app.t WHERE app.t.tenant = 1").fetchall() == [(30,)]


@pytest.mark.sql
def test_an_unknown_column_is_not_taken_for_the_field_of_a_struct(session):
    create(session).execute("CREATE TABLE w (t STRUCT(field int))")
    with pytest.raises(Error) as raised:
        session.execute("SELECT public.t.field FROM public.t JOIN w ON true")
    assert raised.value.sqlstate == "42703"


@pytest.mark.sql
def test_a_query_of_one_tenant_is_routed(session):
    plan = create(session).execute(
        'EXPLAIN SELECT count(*) FROM "public"."t" WHERE "public"."t"."tenant" = 1'
    )
    assert plan.fetchall()[0][0].startswith("Route")
