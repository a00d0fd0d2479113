"""The same rows give the same table."""

from __future__ import annotations

import duckdb
import pyarrow as pa
import pytest

from duckraft.engine.gateway.results import sorted_rows as module
from duckraft.engine.gateway.results.sorted_rows import sorted_rows


def test_order_and_batches_do_not_depend_on_those_of_the_input(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "_BATCH_ROWS", 4)
    rows = [{"l": [k % 3], "k": k} for k in range(10)]
    for given, batch_rows in ((rows, 10), (rows[::-1], 3)):
        table = sorted_rows(pa.Table.from_batches(pa.Table.from_pylist(given).to_batches(batch_rows)))
        assert table["k"].to_pylist() == [0, 3, 6, 9, 1, 4, 7, 2, 5, 8]
        assert [batch.num_rows for batch in table.to_batches()] == [4, 4, 2]


def test_all_types_and_repeated_names_stay_as_they_are() -> None:
    query = "SELECT int, * REPLACE (nullif(float, float) AS float) FROM test_all_types() ORDER BY int"
    table = duckdb.connect().sql(query).to_arrow_table()
    turned = sorted_rows(pa.concat_tables([table.slice(at, 1) for at in (2, 0, 1)]))
    assert turned.schema == table.schema
    differing = [
        name
        for name, a, b in zip(table.column_names, table, turned, strict=True)
        if str(a.combine_chunks()) != str(b.combine_chunks())
    ]
    assert differing == []
