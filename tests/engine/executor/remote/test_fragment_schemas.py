"""Plans for different parameter values share the schemas of their fragments only if their row types are equal."""

from datetime import date
from decimal import Decimal

import pytest

pytestmark = pytest.mark.sql("distributed")


def test_each_value_gets_the_result_type_of_its_own(session):
    session.execute("CREATE TABLE t SHARD BY HASH (k) AS SELECT range::INTEGER AS k FROM range(10)")
    query = "SELECT max(CASE WHEN k > 0 THEN $1 END), count(*) FROM t WHERE k <> $2"
    values = [1, 2, 2**40, 0.5, Decimal("1.25"), Decimal("1.125"), "text", date(2026, 1, 1), [1, 2], 3]
    for skipped, value in enumerate(values):
        assert session.execute(query, [value, skipped]).fetchall() == [(value, 9)]
