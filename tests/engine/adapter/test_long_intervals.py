"""An interval that is too long for Arrow is rejected, never silently changed."""

from __future__ import annotations

import pyarrow as pa
import pytest

from duckraft.engine.adapter import duck
from duckraft.engine.database import Database
from duckraft.engine.errors import Error

LONGEST_US = 9_223_372_036_854_775
PLACES = (
    "{}",
    "[NULL, {}]",
    "array_value({})",
    "MAP {{1: {}}}",
    "MAP {{{}: 1}}",
    "(1, {})",
    "{{'a': [[{}]], 'b': INTERVAL 1 DAY}}",
    "union_value(b := {})::UNION(a INTEGER, b INTERVAL)",
)


@pytest.mark.parametrize("place", PLACES)
def test_the_longest_interval_is_exported_unchanged_and_a_longer_one_is_rejected(
    duck_cursor, place: str
) -> None:
    for sign in (1, -1):
        query = f"SELECT {place.format(f'to_months(99999) + to_microseconds({sign} * $1)')} AS v"
        own = duck_cursor.sql(query, params=[LONGEST_US]).to_arrow_table()
        assert pa.Table.from_batches(duck.arrow_stream(duck_cursor, query, [LONGEST_US], 10)) == own
        with pytest.raises(Error, match="292 years"):
            list(duck.arrow_stream(duck_cursor, query, [LONGEST_US + 1], 10))


def test_a_load_never_alters_an_interval() -> None:
    with Database.open(None) as database:
        session = database.session()
        session.execute("CREATE TABLE t (k INTEGER, span INTERVAL) SHARD BY HASH (k) SHARDS 2")
        with pytest.raises(Error, match="292 years"):
            session.execute("INSERT INTO t SELECT range, INTERVAL 3000000 HOURS FROM range(4)")
        session.execute("INSERT INTO t SELECT range, INTERVAL 125000 DAYS FROM range(4)")
        assert session.execute("SELECT span::VARCHAR FROM t").fetchall() == [("125000 days",)] * 4
