"""Staged writes defer automatic checkpoints for a limited time."""

from __future__ import annotations

from duckraft.engine.adapter import duck
from duckraft.engine.storage.staged_writes import CHECKPOINT_DELAY_S, StagedWrites


def test_overlapping_large_transactions_cannot_defer_a_checkpoint_for_ever() -> None:
    now_s = 0.0
    staged = StagedWrites(lambda: now_s)
    with duck.open_instance(threads=1) as instance:
        staged.add("small", 0, instance.cursor(), is_large=False)
        assert not staged.defers_checkpoint()
        staged.add("first", 0, instance.cursor(), is_large=True)
        assert staged.defers_checkpoint()
        now_s += CHECKPOINT_DELAY_S
        staged.discard("first")
        staged.add("second", 0, instance.cursor(), is_large=True)
        assert not staged.defers_checkpoint()
        staged.discard()
        assert staged.take("second", 0) is None
        staged.add("third", 0, instance.cursor(), is_large=True)
        assert staged.defers_checkpoint()
