"""A materialized relation stores the result of an executed statement."""

from __future__ import annotations

import duckdb
import pytest

from tests.engine.dbapi.deployments import DEPLOYMENTS, connected

TABLES = """
SET TimeZone = 'Asia/Tokyo';
CREATE TABLE one AS SELECT 1 AS k, INTERVAL '1 month' AS i, TIMESTAMP 'infinity' AS d, [INTERVAL '2 years'] AS l,
    TIMESTAMP_NS '2030-01-02 03:04:05.123456789' AS n, TIMESTAMPTZ '2030-01-02 03:04:05+00' AS z,
    TIMETZ '01:02:03+04' AS t, (2::HUGEINT << 125) + 1 AS h, '101'::BIT AS b, 'x'::ENUM ('y', 'x') AS e,
    union_value(m := 2)::UNION(s VARCHAR, m INTEGER) AS u, UUID '00000000-0000-0000-0000-000000000007' AS id;
CREATE TABLE two AS FROM one LIMIT 0
"""


@pytest.mark.slow
@pytest.mark.parametrize("place", DEPLOYMENTS)
def test_returning_rows_are_stored_losslessly(place: str) -> None:
    with connected(place) as connection, duckdb.connect() as plain:
        connection.execute(TABLES)
        plain.execute(TABLES)
        gone = connection.sql("DELETE FROM one RETURNING *")
        gone.insert_into("two")
        texts = "SELECT CAST(COLUMNS(*) AS VARCHAR) FROM "
        assert connection.execute(texts + "two").fetchall() == plain.execute(texts + "one").fetchall()
        assert repr(gone.fetchall()) == repr(plain.execute("FROM one").fetchall())
        assert gone.to_arrow_table().equals(plain.sql("FROM one").to_arrow_table())
        assert len(gone) == 1
        assert "1 month" in repr(gone)
        assert connection.sql("DELETE FROM one RETURNING *").fetchall() == []
        frame = connection.sql("DELETE FROM two RETURNING k, n, z, e").df()
        assert frame.equals(plain.sql("SELECT k, n, z, e FROM one").df())
