"""The net changes of random histories leave a table as the single changes would."""

from __future__ import annotations

import random
from collections import Counter

import pytest

from duckraft.engine.cdc.mirror.changes import KeyedChanges, KeylessChanges
from duckraft.engine.cdc.mirror.pgoutput import UNCHANGED, Change
from duckraft.engine.errors import DataError


def apply(table, net):
    """Apply changes under the strictest SQL semantics: an UPDATE may not assign a key that any row had before it."""
    for key in net.deleted_keys:
        del table[key]
    for (known, moves), rows in net.patched.items():
        taken = set(table)
        for key, row in rows:
            assert moves == (row[:1] != key)
            assert not moves or row[:1] not in taken
            table[row[:1]] = tuple(row[at] if at in known else old for at, old in enumerate(table.pop(key)))
    for row in net.updated:
        assert row[:1] in table
        table[row[:1]] = row
    for row in net.inserted:
        assert row[:1] not in table
        table[row[:1]] = row


def random_change(chance, source):
    """Make a random change to a table keyed by its first column, and return what PostgreSQL would send."""
    key, other = ((b"%d" % chance.randrange(6),) for _ in range(2))
    values = [chance.choice([None, chance.randbytes(2)]) for _ in range(2)]
    if key not in source:
        source[key] = (*key, *values)
        return Change(1, True, None, source[key])
    old = source.pop(key)
    if chance.random() < 0.2:
        return Change(1, False, (*key, None, None), None)
    new_key = key if other in source else other
    sent = [
        UNCHANGED if before and chance.random() < 0.6 else value
        for before, value in zip(old[1:], values, strict=True)
    ]
    source[new_key] = (
        *new_key,
        *(before if one is UNCHANGED else one for before, one in zip(old[1:], sent, strict=True)),
    )
    return Change(1, False, None if new_key == key else (*key, None, None), (*new_key, *sent))


@pytest.mark.slow
def test_changes_of_rows_with_keys():
    for seed in range(2000):
        chance, source, mirror, changes = random.Random(seed), {}, {}, KeyedChanges([0])
        for _ in range(40):
            change = random_change(chance, source)
            if chance.random() < 0.1 or not changes.add(change):
                apply(mirror, changes.net())
                changes = KeyedChanges([0])
                assert changes.add(change)
        apply(mirror, changes.net())
        assert mirror == source, seed


def test_equal_rows_without_a_key_are_counted():
    changes = KeylessChanges()
    for old, new in [(None, b"a"), (None, b"a"), (b"a", b"b"), (b"c", None), (b"c", UNCHANGED), (b"c", None)]:
        changes.add(Change(1, old is None, old and (old,), new and (new,), is_full=True))
    net = changes.net()
    assert (Counter(net.inserted), net.deleted_rows) == ({(b"a",): 1, (b"b",): 1}, {(b"c",): 2})


@pytest.mark.parametrize(
    ("changes", "change"),
    [
        (KeylessChanges(), Change(1, False, None, (b"1", b"v"))),
        (KeylessChanges(), Change(1, False, (b"1", None), None)),
        (KeyedChanges([0]), Change(1, False, (None, b"v"), None)),
        (KeyedChanges([0]), Change(1, True, None, (b"1", UNCHANGED))),
    ],
)
def test_an_incomplete_change_is_rejected(changes, change):
    with pytest.raises(DataError):
        changes.add(change)
