"""DuckDB reads the Arrow form of a point write's values as the same values of the same type."""

import pyarrow as pa
import pytest

from duckraft.engine.adapter import duck
from duckraft.engine.storage.row_writes import type_name
from duckraft.engine.storage.tuple_batches import tuples_as_arrow

VALUES = {
    "BOOLEAN": ("true", "false"),
    **{
        kind: (-(2**bits), 2**bits - 1)
        for kind, bits in {"TINYINT": 7, "SMALLINT": 15, "INTEGER": 31, "BIGINT": 63}.items()
    },
    **{
        kind: (0, 2**bits - 1)
        for kind, bits in {"UTINYINT": 8, "USMALLINT": 16, "UINTEGER": 32, "UBIGINT": 64}.items()
    },
    "DOUBLE": ("-0.0", "nan", "-inf", "1e308"),
    "DECIMAL(4,1)": ("-999.9", "0"),
    "DECIMAL(18,0)": ("999999999999999999",),
    "DECIMAL(38,10)": ("-9999999999999999999999999999.9999999999", "0.0000000001"),
    "VARCHAR": ("", "ä🦆", "x" * 100),
    "JSON": ("{}", '"ä"'),
    "BLOB": ("", r"\x00\xFF"),
    "UUID": ("ffffffff-0000-4000-8000-000000000001", "00000000-0000-0000-0000-000000000000"),
    "DATE": ("0001-01-02", "1969-12-31", "9999-12-30"),
    "TIMESTAMP": ("1969-12-31 23:59:59.999999", "9999-12-30 00:00:00.000001"),
    "TIMESTAMP WITH TIME ZONE": ("2026-03-29 02:30:00+02", "1969-12-31 23:59:59.999999Z"),
}


@pytest.mark.parametrize("has_schema", [False, True])
@pytest.mark.parametrize("kind", VALUES)
def test_values_and_nulls_arrive_unchanged(duck_cursor, kind, has_schema):
    listed = ", ".join(f"'{value}'" for value in VALUES[kind])
    query = f'SELECT CAST(unnest([NULL, {listed}, NULL]) AS {kind}) AS "a""b"'
    (exported,) = duck.arrow_stream(duck_cursor, query, None, 10, plain_texts=True, is_plain=False)
    fields, schema = [('"a""b"', type_name(kind))], exported.schema if has_schema else None
    rows = tuples_as_arrow(fields, duck.rows(duck_cursor, query), schema)
    rows.validate(full=True)
    source = duck.register_source(duck_cursor, pa.table(rows))
    described = 'SELECT typeof("a""b"), CAST("a""b" AS VARCHAR) FROM {}'.format
    assert duck.rows(duck_cursor, described(source.name)) == duck.rows(duck_cursor, described(f"({query})"))


def test_a_schema_orders_the_columns_and_adds_nulls():
    schema = pa.schema([("v", pa.string()), ("list", pa.list_(pa.int32())), ("k", pa.int32())])
    rows = tuples_as_arrow(
        [('"k"', "INTEGER"), ('"unused"', "INTEGER"), ('"v"', "VARCHAR")], [(1, 2, "a")], schema
    )
    assert (rows.schema, rows.to_pylist()) == (schema, [{"v": "a", "list": None, "k": 1}])
