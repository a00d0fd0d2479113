"""Many values are locked at once, with the same effect as one by one."""

from unittest.mock import patch

import pytest

from duckraft.engine.errors import SerializationError
from duckraft.engine.transactions import key_locks
from duckraft.engine.transactions.key_locks import Purpose, ValueLock
from duckraft.engine.transactions.lock_manager import Locks
from duckraft.engine.transactions.snapshots import Snapshots
from duckraft.engine.transactions.transaction import Transaction


def lock(locks, transaction, purpose, numbers, snapshots=None):
    wanted = ValueLock(purpose, ("main", "tenants"), "id", frozenset((str(number),) for number in numbers))
    return key_locks.acquire(locks, snapshots or Snapshots(), transaction, wanted, None, "skip")


def test_free_values_are_locked_together_and_recorded_once():
    locks, writer, remover = Locks(), Transaction("writer", "a"), Transaction("remover", "b")
    with patch.object(locks, "acquire", side_effect=AssertionError):
        assert lock(locks, writer, Purpose.REFERRED, range(100))
        assert lock(locks, writer, Purpose.REFERRED, range(50, 150))
    assert sorted(int(number) for _, (_, number) in writer.locked) == list(range(150))
    assert not lock(locks, remover, Purpose.TAKEN, [149])
    assert lock(locks, remover, Purpose.TAKEN, [150])


def test_a_busy_value_leaves_the_later_ones_free():
    locks, writer, remover = Locks(), Transaction("writer", "a"), Transaction("remover", "b")
    assert lock(locks, remover, Purpose.TAKEN, [2])
    assert not lock(locks, writer, Purpose.REFERRED, [1, 2, 3])
    assert [value for _, value in writer.locked] == [("id", "1")]
    assert lock(locks, remover, Purpose.TAKEN, [3])


def test_a_value_that_was_removed_after_the_snapshot_is_a_conflict():
    snapshots, remover = Snapshots(), Transaction("remover", "b")
    snapshots.hold(1)
    assert lock(Locks(), remover, Purpose.TAKEN, [2])
    snapshots.changed(2, remover.locked)
    assert lock(Locks(), Transaction("other", "a", snapshot=1), Purpose.REFERRED, [1, 3], snapshots)
    with pytest.raises(SerializationError):
        lock(Locks(), Transaction("writer", "a", snapshot=1), Purpose.REFERRED, [1, 2, 3], snapshots)
