"""A key has the same plain form whether it comes from Arrow or from Python, and returns to Arrow unchanged."""

from __future__ import annotations

import pytest

from duckraft.engine.adapter import duck
from duckraft.engine.storage.key_values import has_plain_form, plain_keys, plain_value
from duckraft.engine.storage.tuple_batches import tuples_as_arrow

VALUES = {
    "BIGINT": "-9223372036854775808",
    "UBIGINT": "18446744073709551615",
    "HUGEINT": "-2",
    "UHUGEINT": "340282366920938463463374607431768211455",
    "DECIMAL(9,2)": "-1.50",
    "BOOLEAN": "true",
    "VARCHAR": "ä ",
    "BLOB": r"\x00\xFF",
    "UUID": "ffffffff-0000-4000-8000-000000000001",
    "DATE": "1969-12-31",
    "TIMESTAMP": "1969-12-31 23:59:59.999999",
    "TIMESTAMP WITH TIME ZONE": "2026-03-29 02:30:00+02",
}


@pytest.mark.parametrize("kind", VALUES)
def test_arrow_and_python_agree(duck_cursor, kind):
    query = f"SELECT CAST('{VALUES[kind]}' AS {kind}) AS k"
    ((value,),) = duck.rows(duck_cursor, query)
    (rows,) = duck.arrow_stream(duck_cursor, query, None, 10, plain_texts=True, is_plain=False)
    keys = plain_keys(rows, [0])
    assert has_plain_form(kind)
    assert keys == [(plain_value(value, kind),)]
    assert tuples_as_arrow([('"k"', kind)], [(value,)], rows.schema).equals(rows)


@pytest.mark.parametrize("kind", ["DOUBLE", "FLOAT", "INTERVAL", "INTEGER[]", "TIME WITH TIME ZONE"])
def test_a_type_whose_equal_values_may_differ_has_no_plain_form(kind):
    assert not has_plain_form(kind)
