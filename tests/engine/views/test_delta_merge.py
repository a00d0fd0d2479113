"""An incremental view equals its query, whatever is done to its tables."""

from __future__ import annotations

import pytest

from . import model

pytestmark = pytest.mark.sql


@pytest.mark.slow
def test_generated_views_equal_their_queries(database):
    session, one = database.session(), model.Round(1, views=4)
    for sql in model.TABLES:
        session.execute(sql)
    one.create(session)
    while one.counts["changes"] < 60:
        one.step(session)
    one.check_all(session)
