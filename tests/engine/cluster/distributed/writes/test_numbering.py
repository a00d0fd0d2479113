"""Rows of distributed tables get values from sequences."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.engine.cluster.distributed.both import Both, opened
from tests.engine.gateway.support import error_of, rows

pytestmark = pytest.mark.slow

COLUMNS = "(id BIGINT PRIMARY KEY DEFAULT nextval('s'), v INTEGER DEFAULT 7, tag VARCHAR DEFAULT 'no' || nextval('r'))"


@pytest.fixture
def both():
    with opened("east", "west") as both:
        for sql in ("CREATE SEQUENCE s", "CREATE SEQUENCE r START 50"):
            both.session.execute(sql)
            both.plain.execute(sql)
        both.create("t", COLUMNS, "ON GROUPS (east, west)")
        yield both


def test_sequence_values_match_duckdb(both: Both, tmp_path: Path) -> None:
    (tmp_path / "v.csv").write_text("1\n2\n3\n")
    for sql, parameters in [
        ("INSERT INTO t (v) VALUES (1)", None),
        ("INSERT INTO t (v) VALUES (2)", None),
        ("INSERT INTO t (v) VALUES (?), (?), (DEFAULT)", [3, 4]),
        ("INSERT INTO t DEFAULT VALUES", None),
        ("INSERT INTO t VALUES (DEFAULT, 5, 'nextval'), (-1, 6, DEFAULT)", None),
        ("INSERT INTO t VALUES (1000 + nextval('s'), 8, NULL)", None),
        ("INSERT INTO t (id) VALUES (-2)", None),
        ("INSERT INTO t (v) SELECT range FROM range(?)", [20]),
        ("INSERT INTO t (v) SELECT 1 WHERE false", None),
        ("INSERT INTO t BY NAME SELECT v FROM t WHERE id < 4 ORDER BY id", None),
        (f"COPY t (v) FROM '{tmp_path}/v.csv' (HEADER false)", None),
    ]:
        both.change(sql, parameters)
        both.check("FROM t")
    both.check("INSERT INTO t (v) VALUES (9) ON CONFLICT DO NOTHING RETURNING id, tag")
    both.check("SELECT column_name, column_default FROM duckdb_columns() WHERE table_name = 't'")
    assert error_of(both.session, "INSERT INTO t (v) VALUES (1, 2)").sqlstate[:2] == "42"


def test_a_sequence_cannot_be_dropped_while_a_table_uses_it(both: Both) -> None:
    for sql in ("DROP SEQUENCE s", "CREATE OR REPLACE SEQUENCE s"):
        assert error_of(both.session, sql).sqlstate == "2BP01"
    both.session.execute("ALTER TABLE t ADD COLUMN more INTEGER")
    assert rows(both.session, "INSERT INTO t (more) VALUES (1) RETURNING id") == [(1,)]
    both.session.execute("ALTER TABLE t ALTER id DROP DEFAULT")
    both.session.execute("DROP SEQUENCE s")
    both.session.execute("ALTER TABLE t ALTER id SET DEFAULT nextval('r')")
    assert rows(both.session, "INSERT INTO t (tag) VALUES ('x') RETURNING id") == [(51,)]
