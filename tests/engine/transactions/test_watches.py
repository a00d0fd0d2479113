"""A watch records the keys that transactions write."""

from __future__ import annotations

from duckraft.engine.transactions import watches
from duckraft.engine.transactions.locks import rows_on
from duckraft.engine.transactions.watches import Watches

TABLES = {("main", "t"): 0, ("main", "u"): 1}


def test_keys_are_reported_once_and_only_for_watched_tables():
    watch = Watches().begin(TABLES)
    watch.note(
        [
            (rows_on(("main", "t"), 3), (1,)),
            (rows_on(("main", "other"), 0), (2,)),
            (("keys", "main", "u"), None),
        ]
    )
    assert (watch.take(), watch.take()) == ({0: {(1,)}}, {})


def test_a_whole_shard_write_or_too_many_keys_marks_all_keys_as_written(monkeypatch):
    monkeypatch.setattr(watches, "MAX_KEYS", 2)
    watch = Watches().begin(TABLES)
    watch.note([(rows_on(("main", "t"), 0), None), (rows_on(("main", "t"), 0), (1,))])
    watch.note((rows_on(("main", "u"), 0), (key,)) for key in range(3))
    assert watch.take() == {0: None, 1: None}


def test_watches_end_individually_or_together():
    known = Watches()
    first, second, third = (known.begin(TABLES) for _ in range(3))
    known.end(first)
    assert (first.is_whole, known.all) == (False, (second, third))
    known.end()
    assert (second.is_whole, third.is_whole, known.all) == (False, False, ())
