"""An upsert considers its rows in order, and compares keys bytewise."""

import random

import pytest

from tests.engine.gateway.support import rows

pytestmark = pytest.mark.sql
SOURCES = ["VALUES {}", "SELECT * FROM (VALUES {})"]


@pytest.mark.parametrize("source", SOURCES)
def test_a_row_that_do_nothing_skips_displaces_no_later_row(session, source):
    session.execute("CREATE TABLE k (t INT, a INT, c TEXT, UNIQUE (t, a), UNIQUE (t, c)) SHARD BY HASH (t)")
    choice, expected = random.Random(0).choice, []
    batches = [[(1, 1, "x")], [(1, 1, "y"), (1, 2, "y")], [(1, 3, "p"), (1, 4, "p"), (1, 4, "q")]]
    batches += [
        [(choice(range(9)), choice([None, *range(9)]), choice([None, *"pqrstuvwx"])) for _ in range(60)]
        for _ in range(2)
    ]
    for batch in batches:
        before = len(expected)
        for t, a, c in batch:
            if not any(
                t == old[0] and (None is not a == old[1] or None is not c == old[2]) for old in expected
            ):
                expected.append((t, a, c))
        listed = ", ".join(map(str, batch)).replace("None", "NULL")
        count = session.execute(f"INSERT INTO k {source.format(listed)} ON CONFLICT DO NOTHING").rowcount
        assert sorted(rows(session, "FROM k"), key=str) == sorted(expected, key=str)
        assert count == len(expected) - before


@pytest.mark.parametrize("source", SOURCES)
@pytest.mark.parametrize("key", ["t, c", "t, trim(c)"])
def test_a_collation_does_not_make_keys_equal(session, source, key):
    session.execute("CREATE TABLE k (t INT, c VARCHAR COLLATE NOCASE, v INT) SHARD BY HASH (t)")
    session.execute(f"CREATE UNIQUE INDEX by_name ON k ({key})")
    session.execute("INSERT INTO k VALUES (1, 'a', 1), (1, 'A', 2), (1, 'b', 3)")
    for listed, action in [
        ("(1, 'A', 9)", f"({key}) DO UPDATE SET v = excluded.v"),
        ("(1, 'B', 4), (1, 'c', 5), (1, 'C', 6), (1, 'b', 7)", "DO NOTHING"),
    ]:
        session.execute(f"INSERT INTO k {source.format(listed)} ON CONFLICT {action}")
    assert dict(rows(session, "SELECT c, v FROM k")) == {"a": 1, "A": 9, "b": 3, "B": 4, "c": 5, "C": 6}
