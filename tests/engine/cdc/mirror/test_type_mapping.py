"""Values of PostgreSQL's types arrive without loss, by the copy and by the stream, or with a notice."""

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


UNFIT = [
    ("numeric", "0.666666666666", "0.6666666667", "rounded"),
    ("numeric", "1e30", None, "NULL"),
    ("numeric(5,2)", "NaN", None, "NULL"),
    ("text[]", '{{a,"}"},{NULL,d}}', "[a, '}', NULL, d]", "flattened"),
    ("int[]", "[0:0]={1}", "[1]", "flattened"),
]


@pytest.mark.sql("embedded", "distributed")
def test_a_value_that_does_not_fit_arrives_with_a_notice(mirror):
    columns = ", ".join(f"c{at} {case[0]}" for at, case in enumerate(UNFIT))
    insert = f"""INSERT INTO t VALUES ({", ".join(quote_string(case[1]) for case in UNFIT)}, '"\\ud800"')"""
    mirror.subscribe(f"CREATE TABLE t ({columns}, odd json); {insert}")
    mirror.wait()
    mirror.publisher.run(insert)
    notices = mirror.wait().notices.splitlines()
    assert all(case[3] in notice for case, notice in zip(UNFIT, notices, strict=True))
    expected = (*(case[2] for case in UNFIT), '"\\ud800"')
    assert mirror.rows("SELECT COLUMNS('c.')::VARCHAR, odd ->> '$' FROM t") == [expected] * 2


@pytest.mark.sql("embedded")
def test_a_key_is_never_rounded(mirror):
    mirror.rows("CREATE TABLE t (id DECIMAL(9, 2)) SHARD BY EVENLY")
    mirror.subscribe("CREATE TABLE t (id numeric PRIMARY KEY); INSERT INTO t VALUES (0.001), (0.002)")
    assert "VARCHAR holds any value" in mirror.failing().hint
    mirror.rows("ALTER TABLE t ALTER COLUMN id TYPE VARCHAR")
    mirror.rows("ALTER SUBSCRIPTION s ENABLE")
    mirror.check("SELECT id::text FROM t")
