"""Values of PostgreSQL's types arrive without loss, by the copy and by the stream, or stop the subscription."""

from __future__ import annotations

import pytest

from duckraft.engine.types import quote_string

pytestmark = [pytest.mark.slow, pytest.mark.timed, pytest.mark.sql]

AWKWARD = "\ufefftab\t line\n\r back\\slash \\N \\n \"quote\" 'é' \b\f\v\x01 🦆"

# The type there, the type here, a literal there, and a literal here if it is another.
CASES = [
    ("boolean", "BOOLEAN", "true"),
    ("smallint", "SMALLINT", "-32768"),
    ("bigint", "BIGINT", "9223372036854775807"),
    ("oid", "UINTEGER", "4294967295"),
    ("real", "FLOAT", "1.17549435e-38"),
    ("real", "FLOAT", "NaN"),
    ("float8", "DOUBLE", "0.30000000000000004"),
    ("float8", "DOUBLE", "-Infinity"),
    ("numeric(38,12)", "DECIMAL(38,12)", "-99999999999999999999999999.999999999999"),
    ("numeric(3,-2)", "DECIMAL(5,0)", "12300"),
    ("numeric(2,4)", "DECIMAL(4,4)", "0.0012"),
    ("numeric(50,2)", "VARCHAR", "1" * 48 + ".25"),
    ("numeric", "DECIMAL(38,10)", "12345678901234567890.12345678910000"),
    ("text", "VARCHAR", AWKWARD),
    ("text", "VARCHAR", ""),
    ("text", "VARCHAR", "\\N"),
    ("varchar(5)", "VARCHAR", "a  "),
    ("char(5)", "VARCHAR", " a"),
    ("bytea", "BLOB", "\\x005cff", "\\x00\\x5C\\xFF"),
    ("date", "DATE", "infinity"),
    ("date", "DATE", "0044-03-15 BC", "0044-03-15 (BC)"),
    ("time", "TIME", "24:00:00"),
    ("timetz", "TIME WITH TIME ZONE", "12:00:00.000001+05:30"),
    ("timestamp", "TIMESTAMP", "0044-03-15 12:00:00.5 BC", "0044-03-15 (BC) 12:00:00.5"),
    ("timestamptz", "TIMESTAMP WITH TIME ZONE", "1582-10-10 01:02:03.456789+02"),
    ("timestamptz", "TIMESTAMP WITH TIME ZONE", "-infinity"),
    ("interval", "INTERVAL", "-1 year -2 months 3 days -04:05:06.000007"),
    ("interval", "INTERVAL", "-3 days 100:00:00"),
    ("uuid", "UUID", "ffffffff-0000-4000-8000-000000000001"),
    ("json", "JSON", '{"b":  1.10, "b": "\\n"}'),
    ("jsonb", "JSON", '{"a": [1, null]}'),
    ("int[]", "INTEGER[]", "{1,NULL,3}", "[1, NULL, 3]"),
    ("int[]", "INTEGER[]", "{}", "[]"),
    ("int[][]", "VARCHAR", "{{1,2},{3,4}}"),
    ("numeric(4,1)[]", "DECIMAL(4,1)[]", "{1.5}", "[1.5]"),
    ("bytea[]", "BLOB[]", '{"\\\\x61"}', "[a]"),
    ("timestamp[]", "TIMESTAMP[]", '{"2026-01-01 10:00:00"}', "['2026-01-01 10:00:00']"),
    ("mood", "VARCHAR", "so so"),
    ("mood[]", "VARCHAR[]", '{"so so"}', "[so so]"),
    ("price", "DECIMAL(6,2)", "12.50"),
    ("price[]", "DECIMAL(6,2)[]", "{12.50}", "[12.50]"),
    ("pair", "VARCHAR", '(1,"a b")'),
    ("inet", "VARCHAR", "192.0.2.1/24"),
    ("int4range", "VARCHAR", "[1,5)"),
    ("varbit", "VARCHAR", "0101"),
    ("box[]", "VARCHAR", "{(1,1),(0,0);(2,2),(1,1)}"),
]


def test_common_types(mirror):
    """The published database has formats of its own, which must not matter."""
    ((name,),) = mirror.publisher.run("SELECT current_database()")
    columns = ", ".join(f"c{at} {case[0]}" for at, case in enumerate(CASES))
    values = ", ".join(quote_string(case[2]) for case in CASES)
    texts = ["NULL", None, "", "a,b", "{}", " x ", AWKWARD]
    listed = ", ".join("NULL" if text is None else quote_string(text) for text in texts)
    insert = f"INSERT INTO t VALUES ({values}, ARRAY[{listed}], 1); INSERT INTO t (id) VALUES (2)"
    settings = (
        "DateStyle = German",
        "TimeZone = 'Asia/Kolkata'",
        "bytea_output = escape",
        "extra_float_digits = -3",
    )
    mirror.subscribe(
        "CREATE TYPE mood AS ENUM ('so so'); CREATE DOMAIN price AS numeric(6,2); CREATE TYPE pair AS (n int, v text);"
        f"CREATE TABLE t ({columns}, texts text[], id int PRIMARY KEY); {insert}; UPDATE t SET id = id + 10;"
        + "".join(f"ALTER DATABASE {name} SET {one};" for one in (*settings, "IntervalStyle = iso_8601"))
    )
    mirror.wait()
    mirror.publisher.run(insert)
    mirror.wait()
    table = mirror.database.catalog.listed_table("main", "t")
    assert [column.type for column in table.columns[:-2]] == [case[1] for case in CASES]
    found = ", ".join(f"c{at}::VARCHAR" for at in range(len(CASES)))
    expected = ", ".join(f"{quote_string(case[-1])}::{case[1]}::VARCHAR" for case in CASES)
    (row,) = mirror.rows(f"SELECT {expected}")
    assert mirror.rows(f"SELECT {found}, texts FROM t ORDER BY id") == 2 * [
        (*row, texts),
        (None,) * (len(row) + 1),
    ]


@pytest.mark.sql("embedded", "distributed")
def test_rows_are_found_by_keys_of_any_type(mirror):
    keys = {"bytea": "\\x00ff", "char(4)": "a", "date": "0044-03-15 BC", "numeric": "1.50", "text": AWKWARD}
    keys |= {"timestamptz": "2026-01-01 10:00:00+02", "uuid": "ffffffff-0000-4000-8000-000000000001"}
    columns = ", ".join(f"c{at} {kind}" for at, kind in enumerate(keys))
    names, values = (
        ", ".join(f"c{at}" for at in range(len(keys))),
        ", ".join(map(quote_string, keys.values())),
    )
    mirror.subscribe(
        f"CREATE TABLE t ({columns}, n int, v int, PRIMARY KEY ({names}, n));"
        f"INSERT INTO t SELECT {values}, g, 0 FROM generate_series(1, 3) g"
    )
    mirror.wait()
    mirror.publisher.run("DELETE FROM t WHERE n = 1; UPDATE t SET v = 1 WHERE n = 2")
    mirror.check("SELECT n, v FROM t")


@pytest.mark.sql("embedded", "distributed")
@pytest.mark.parametrize(
    ("kind", "value"),
    [("numeric", "0.333333333333"), ("numeric(5,2)", "NaN"), ("int[]", "{{1},{2}}"), ("int[]", "[0:0]={1}")],
)
def test_a_value_that_does_not_fit_stops_it_until_the_column_is_altered(mirror, kind, value):
    mirror.subscribe(f"CREATE TABLE t (id int PRIMARY KEY, v {kind})")
    mirror.wait()
    mirror.publisher.run(f"INSERT INTO t VALUES (1, NULL), (2, '{value}')")
    mirror.publisher.run("INSERT INTO t VALUES (3, NULL)")
    status = mirror.stopped()
    assert status.error.startswith('table "t": ')
    assert value in status.error
    assert "VARCHAR holds any value" in status.hint
    assert mirror.rows("FROM t") == []
    mirror.rows("ALTER TABLE t ALTER COLUMN v TYPE VARCHAR")
    mirror.rows("ALTER SUBSCRIPTION s ENABLE")
    mirror.check("SELECT id, v::text FROM t")


@pytest.mark.sql("embedded")
def test_a_value_that_was_corrected_on_the_publisher_is_copied_again(mirror):
    mirror.subscribe("CREATE TABLE t (id int PRIMARY KEY, v numeric); CREATE TABLE other (n int)")
    mirror.wait()
    mirror.publisher.run("INSERT INTO t VALUES (1, 'Infinity'); INSERT INTO other VALUES (1)")
    mirror.stopped()
    mirror.publisher.run("UPDATE t SET v = 5")
    mirror.rows("ALTER SUBSCRIPTION s REFRESH PUBLICATION")
    mirror.check("SELECT id, v::int FROM t", "other")
