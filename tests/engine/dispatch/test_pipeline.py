"""The pipeline stages read a statement once, and skip leading comments and semicolons."""

import pytest

from duckraft.engine.database import Database
from tests.engine.dispatch.tracing import trace
from tests.engine.gateway.support import error_of, rows


def test_a_point_write_is_not_tokenized_and_another_only_once():
    with Database.open() as database, database.session() as session:
        session.execute("CREATE TABLE traced (id INT PRIMARY KEY, v INT)")
        session.execute("INSERT INTO traced SELECT range, 0 FROM range(9)")
        for key in range(4):
            session.execute(f"UPDATE traced SET v = 1 WHERE id = {key}")
        assert trace(session, "UPDATE traced SET v = 1 WHERE id = 5")[1] == {"fingerprint": 1}
        _, reads = trace(session, "UPDATE traced SET v = 2 WHERE v > 0")
        assert (reads["fingerprint"], reads["read_lexemes"], reads["parse_dml"]) == (1, 1, 1)


@pytest.mark.sql
@pytest.mark.parametrize("before", ["; ", "/* why */ "])
def test_a_semicolon_or_comment_does_not_hide_the_verb(session, before):
    session.execute("CREATE MATERIALIZED VIEW one AS SELECT 1 AS n")
    assert error_of(session, f"{before}CREATE OR REPLACE TABLE one (n INT)").sqlstate == "42809"
    assert rows(session, f"{before}SHOW lock_timeout") == [("0",)]
