"""The INSERT of a change batch can read its rows from another relation, whatever its names contain."""

import pytest

from duckraft.engine.storage.change_batches import insert_from, insert_sql


@pytest.mark.parametrize(("count", "ending"), [(2048, ""), (2049, " ORDER BY #1")])
def test_only_the_rows_of_several_vectors_are_sorted(count, ending):
    sql = insert_sql('"main"."t)"', ['") SELECT * FROM __duckraft_source'], [0], "ORDER BY #1")
    head = 'INSERT INTO "main"."t)" /*batch 0*/ (""") SELECT * FROM __duckraft_source") SELECT * FROM'
    assert insert_from(sql, "bound", count) == f"{head} bound{ending}"
