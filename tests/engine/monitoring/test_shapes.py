"""Statement shapes share a fingerprint across values, hide those values, and use bounded memory."""

from __future__ import annotations

import pytest

from duckraft.engine.monitoring import shapes
from duckraft.engine.monitoring.shapes import Shapes, shape_of


@pytest.mark.parametrize(
    ("one", "other"),
    [
        ("SELECT a FROM t WHERE b = 1", "SELECT a FROM t WHERE b = 27.5"),
        ("SELECT a FROM t WHERE b = 1", "select  A\nfrom t where b=$1;  -- the same"),
        ("SELECT a FROM t WHERE b IN (1, 2)", "SELECT a FROM t WHERE b IN (1, 2, 3, 4)"),
        ("INSERT INTO t VALUES (1, 'a'), (2, 'b')", "INSERT INTO t VALUES (1, 'a'), (2, 'b'), (3, NULL)"),
        ("SELECT 'it''s'", "SELECT E'it\\'s'"),
    ],
)
def test_statements_that_differ_in_values_only_have_one_fingerprint(one: str, other: str) -> None:
    known = Shapes()
    assert known.of(one).fingerprint == known.of(other).fingerprint


@pytest.mark.parametrize(
    ("one", "other"),
    [
        ("SELECT a FROM t", "SELECT b FROM t"),
        ("SELECT a FROM t WHERE b = 1", "SELECT a FROM t WHERE b > 1"),
        ("SELECT f(1)", "SELECT f(1, 2)"),
        ("SELECT a b", "SELECT ab"),
        ("INSERT INTO t VALUES (1)", "INSERT INTO t VALUES (1, 2)"),
    ],
)
def test_different_statements_have_different_fingerprints(one: str, other: str) -> None:
    assert shape_of(one).fingerprint != shape_of(other).fingerprint


def test_a_shape_shows_no_values() -> None:
    shape = shape_of("SELECT * FROM t WHERE a IN (1, 2) AND b = 'secret' AND c = ?  -- who wants to know")
    assert (shape.statement, shape.kind) == ("SELECT * FROM t WHERE a IN (?, …) AND b = ? AND c = ?", "query")


@pytest.mark.slow
def test_any_number_of_texts_and_any_length_take_bounded_memory(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(shapes, "MAX_CACHED_TEXTS", 10)
    known = Shapes()
    for number in range(100):
        known.of(f"SELECT a{number}" + " + a" * 10_000)
        assert len(known._cache) <= 10
        assert all(len(text) <= shapes.MAX_TEXT_LENGTH for text in known._cache)
