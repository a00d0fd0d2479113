"""A job gets its locks among overlapping transactions, and leaves writers alone while one never ends."""

from itertools import accumulate

from duckraft.engine.commands.job_pacing import Backlog, Contention


def timeouts_s(blockers, step_s=1):
    states = accumulate(
        enumerate(blockers),
        lambda state, at: state.after_defeat(frozenset(at[1]), at[0] * step_s),
        initial=Contention(),
    )
    return [state.lock_timeout_s for state in states]


def test_a_job_waits_longer_while_its_blockers_change():
    assert timeouts_s("abcd") == [1, 2, 4, 5, 5]
    assert timeouts_s("abcd", step_s=100) == [1, 2, 4, 8, 15]


def test_a_job_only_probes_while_the_same_transaction_blocks_it():
    assert timeouts_s(["ab", "ac", "ad", "d"]) == [1, 2, 0.02, 0.02, 4]


def test_a_slow_batch_shrinks_only_if_the_ttl_catches_up():
    assert Backlog(2, 30).after_full_batch(took_s=3, lag_s=31).doublings == 3
    assert Backlog(2, 30).after_full_batch(took_s=3, lag_s=20).doublings == 1
