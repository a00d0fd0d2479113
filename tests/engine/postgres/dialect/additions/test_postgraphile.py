"""The lists of PostGraphile have the order of their subqueries."""

from __future__ import annotations

import json

import pytest

from tests.engine.row_security.support import SETUP, run

pytestmark = pytest.mark.sql

SORTED = "select x.* from t as x where x.tenant >= r.n order by x.id DESC"
LAST = f"with c as ({SORTED} limit 2) select * from c order by (row_number() over (partition by 1)) desc"


@pytest.mark.parametrize(("source", "ids"), [(SORTED, [3, 2, 1]), (LAST, [2, 3])], ids=["all", "last"])
def test_a_nested_list_is_sorted_and_numbered(session, source, ids):
    rows = f'select x.id, to_json(row_number() over (partition by 1)) as "__cursor" from ({source}) x'
    nested = f"with __local_0__ as ({rows}) select json_agg(to_json(__local_0__)) from __local_0__"
    ((found,),) = run(
        session, *SETUP[:2], "SET dialect = 'postgresql'", f"select ({nested}) from range(1) as r(n)"
    )
    assert [(row["__cursor"], row["id"]) for row in json.loads(found)] == list(enumerate(ids, 1))
