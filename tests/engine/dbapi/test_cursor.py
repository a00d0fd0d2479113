"""A cursor ingests data frames into tables in each ADBC mode."""

from __future__ import annotations

import pyarrow as pa
import pytest

from duckraft.engine.errors import ProgrammingError

from .deployments import connected

ROWS = pa.table({"id": [1, 2], "name": ["a", None]})


@pytest.mark.parametrize("place", ["embedded", "server"])
@pytest.mark.parametrize("temporary", [False, True])
def test_each_mode_takes_all_rows_of_a_stream(place: str, temporary: bool) -> None:
    with connected(place) as connection:

        def count_after(mode: str, rows: pa.Table = ROWS) -> int:
            name = 'a "table"'
            assert connection.cursor().adbc_ingest(name, rows.to_reader(), mode, temporary=temporary) == 2
            return connection.execute('SELECT count(id) FROM "a ""table"""').fetchall()[0][0]

        assert [count_after("create_append"), count_after("create_append")] == [2, 4]
        assert count_after("append", ROWS.select(["name", "id"])) == 6
        assert count_after("replace") == 2
        with pytest.raises(ProgrammingError, match="already exists"):
            count_after("create")
        with pytest.raises(ProgrammingError, match="invalid mode 'upsert'"):
            count_after("upsert")
