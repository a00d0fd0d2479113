"""The shell prints every type as DuckDB does, from Python values and from Arrow."""

from __future__ import annotations

import json
import subprocess
import sys

import duckdb
import pytest

from duckraft.engine.database import Database
from duckraft.engine.types import Column
from duckraft.shell.formats.batch_reader import batches, wants_arrow
from tests.shell.support import environment

_ZONE = "SET TimeZone = 'America/New_York'"


@pytest.mark.slow
@pytest.mark.parametrize("expects_many", [False, True])
def test_every_type_is_printed_as_duckdb_prints_it(database: Database, expects_many: bool) -> None:
    with duckdb.connect() as plain, database.session() as session:
        plain.execute(_ZONE)
        session.execute(_ZONE)
        names = [f'"{name}"' for name, *_ in plain.execute("DESCRIBE FROM test_all_types()").fetchall()]
        wants = wants_arrow(expects_many, takes_json=False)
        for together in [names], [[name] for name in names]:
            for some in together:
                texts = ", ".join(f"CAST({name} AS VARCHAR)" for name in some)
                expected = plain.execute(f"SELECT {texts} FROM test_all_types()").fetchall()
                result = session.execute(f"SELECT {', '.join(some)} FROM test_all_types()", arrow=wants)
                (batch,) = batches(result)
                printed = zip(*(column.to_list() for column in batch.texts()), strict=True)
                assert list(printed) == expected
                assert list(zip(*batch.cells(), strict=True)) == expected


def test_json_is_the_same_from_values_and_from_arrow(database: Database) -> None:
    sql = """
        SELECT unnest([1.5::FLOAT, 'nan', '-inf', NULL]) AS f, 10::DECIMAL(38, 5) AS d, '"\\'||chr(10)||chr(27) AS t,
        true AS b, ('{"a":'||chr(10)||'1}')::JSON AS j, TIME '10:00' AS c, 'ab'::BLOB AS x
    """
    with database.session() as session:
        parsed = []
        for arrow in (lambda _: False, wants_arrow(True, takes_json=True)):
            (batch,) = batches(session.execute(sql, arrow=arrow), takes_json=True)
            texts = [column.filled("null").to_list() for column in batch.texts()]
            parsed.append([[json.loads(text or "") for text in column] for column in texts])
    assert parsed[0] == parsed[1]
    assert parsed[0][0] == [1.5, "NaN", "-Infinity", None]
    assert parsed[0][2][0] == '"\\\n\x1b'


def test_json_timestamps_are_iso_8601(database: Database) -> None:
    with database.session() as session:
        session.execute(_ZONE)
        sql = "SELECT TIMESTAMPTZ '2026-03-01 12:00:00+00' AS t, TIMESTAMP_NS '2026-03-01 12:00:00.000000001' AS n"
        (batch,) = batches(session.execute(sql), takes_json=True)
        assert [column.to_list() for column in batch.texts()] == [
            ['"2026-03-01T07:00:00-05:00"'],
            ['"2026-03-01T12:00:00.000000001"'],
        ]


@pytest.mark.slow
def test_arrow_is_not_loaded_for_a_few_numbers_and_pandas_never() -> None:
    code = """
import sys
from duckraft.engine.database import Database
from duckraft.shell.formats import FORMATS, Style
from duckraft.shell.formats.batch_reader import batches, wants_arrow
with Database.open(None, shards=1) as database, database.session() as session:
    for sql in ("SELECT 42 AS n", "SELECT INTERVAL 1 MONTH AS i, 'ü|' AS t, NULL AS n"):
        result = session.execute(sql, arrow=wants_arrow(False, False))
        print(*FORMATS["box"].render(result.columns, batches(result), Style()))
        print([name for name in ("pyarrow", "pandas") if name in sys.modules])
"""
    done = subprocess.run(
        [sys.executable, "-c", code], env=environment(), capture_output=True, text=True, check=True
    )
    assert "1 month" in done.stdout
    assert [line for line in done.stdout.splitlines() if line.startswith("[")] == ["[]", "['pyarrow']"]


def test_values_that_python_cannot_represent_use_arrow() -> None:
    wants = wants_arrow(False, takes_json=False)
    assert wants([Column("a", "INTEGER"), Column("i", "INTERVAL")])
    assert wants([Column("i", "INTERVAL"), Column("h", "UHUGEINT")]) == ["", "VARCHAR"]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("beside", "text"),
    [
        ("sum(3)", "3"),
        ("'0101'::BIT", "0101"),
        ("union_value(a := INTERVAL 1 YEAR)", "1 year"),
        ("[INTERVAL 1 YEAR]::VARIANT", "[1 year]"),
        ("'01:02:03+05'::TIMETZ", "01:02:03+05"),
    ],
)
def test_months_and_infinity_are_preserved(database: Database, beside: str, text: str) -> None:
    sql = f"SELECT {beside} AS h, INTERVAL 1 MONTH AS i, DATE 'infinity' AS d"
    with database.session() as session:
        for arrow in wants_arrow(False, takes_json=False), None:
            (batch,) = batches(session.execute(sql, arrow=arrow))
            assert [column.to_list() for column in batch.texts()] == [[text], ["1 month"], ["infinity"]]
