"""PREPARE takes the types of its parameters."""

from __future__ import annotations

import pytest

from duckraft.engine.postgres.dialect.additions.typed_prepare import with_casts
from tests.engine.postgres.pg_catalog.support import Asking

pytestmark = pytest.mark.sql("embedded", "distributed")


def test_parameters_have_the_types_that_are_listed(empty: Asking) -> None:
    empty("CREATE TABLE t (a INTEGER, b bytea, c VARCHAR)")
    empty("PREPARE add (int, bytea, unknown) AS INSERT INTO t VALUES ($1, $2, $3)")
    empty(r"EXECUTE add(1, '\x4142', '\x4142')")
    assert empty("SELECT * FROM t") == [(1, b"AB", r"\x4142")]
    empty("PREPARE one(numeric(5, 2)) AS SELECT $1 AS n")
    assert str(empty("EXECUTE one('1.5')")[0][0]) == "1.50"


def test_other_statements_are_unchanged() -> None:
    for sql in ("PREPARE p AS SELECT (1)", "PREPARE p"):
        assert with_casts(sql) is sql
