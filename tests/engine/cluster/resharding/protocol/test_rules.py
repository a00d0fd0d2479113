"""Resharding issues its requests in the expected order. The simulation shows that this preserves all rows."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any

from duckraft.engine.cluster.resharding.protocol import rules
from duckraft.engine.cluster.resharding.protocol.steps import (
    Ask,
    BackOff,
    Claim,
    Compare,
    Conclude,
    Decide,
    Fence,
    Move,
    Read,
    Scope,
    Steps,
    Swap,
    Take,
    Unfence,
    Write,
)
from duckraft.engine.errors import Error, OperationalError
from duckraft.engine.transactions.distributed.steps import HOME

MOVE = Move(groups=("a", "b"), sources=("a",), targets=("b",), families=1, piece_rows=10, bits=4)
FENCES = [Fence(HOME), Fence("a"), Fence("b")]
UNFENCES = [Unfence(HOME), Unfence("a"), Unfence("b")]
LOST = OperationalError("the connection was lost")
_USUAL: dict[type, Any] = {Take: {}, Compare: {}, Read: ["piece"], Fence: True}


def issued_requests(steps: Steps[Any], answers: dict[Ask, Iterable[Any]] | None = None) -> list[Any]:
    """Return all requests, followed by the error if one is raised. `answers` overrides the first responses."""
    left = {wanted: iter(some) for wanted, some in (answers or {}).items()}
    found: list[Any] = []
    go_on: Callable[[Any], Ask] = steps.send
    answer = None
    while True:
        try:
            wanted = go_on(answer)
        except StopIteration:
            return found
        except Error as error:
            return [*found, error]
        found.append(wanted)
        some = next((some for known, some in left.items() if known == wanted), iter(()))
        answer = next(some, _USUAL.get(type(wanted)))
        go_on = steps.throw if isinstance(answer, Error) else steps.send


def keys(count: int) -> dict[int, frozenset[int]]:
    return {0: frozenset(range(count))}


def test_a_lost_site_does_not_prevent_claiming_the_others() -> None:
    assert issued_requests(rules.claim(MOVE), {Claim("a"): [LOST]}) == [
        Claim(HOME),
        Claim("a"),
        Claim("b"),
        LOST,
    ]


def test_catching_up_compares_though_nothing_was_written() -> None:
    assert issued_requests(rules.catch_up(MOVE)) == [Take("a"), Compare(Scope(0), 4)]


def test_many_keys_are_copied_in_parts() -> None:
    found = issued_requests(rules.copy_recent_writes(MOVE), {Take("a"): [keys(rules.KEYS_PER_BATCH + 1)]})
    assert [len(one.scope.keys) for one in found if isinstance(one, Write)] == [rules.KEYS_PER_BATCH, 1]


def test_a_key_with_many_rows_is_compared() -> None:
    scope = Scope(0, (0,))
    found = issued_requests(
        rules.copy_recent_writes(MOVE), {Take("a"): [keys(1)], Read("a", scope, 10): [None]}
    )
    assert found == [Take("a"), Read("a", scope, 10), Compare(scope, 4)]


def test_only_the_differing_rows_of_large_buckets_are_transferred() -> None:
    answers = {Compare(Scope(0), 4): [{3: 50}], Compare(Scope(0, None, 4, (3,)), 64): [{19: 1}]}
    assert issued_requests(rules.catch_up(MOVE), answers)[-1] == Write(
        "b", Scope(0, None, 64, (19,)), ["piece"]
    )


def test_the_last_keys_are_copied_between_the_fences_and_the_decision() -> None:
    scope = Scope(0, (0,))
    last = [Take("a"), Read("a", scope, 10), Write("b", scope, ["piece"])]
    assert issued_requests(rules.switch(MOVE), {Take("a"): [{}, keys(1)]}) == [
        Take("a"),
        *FENCES,
        *last,
        Decide(),
    ]


def test_catch_up_continues_while_the_backlog_shrinks() -> None:
    found = issued_requests(rules.switch(MOVE), {Take("a"): map(keys, (900, 300, 290))})
    assert found[: found.index(Fence(HOME))].count(Take("a")) == 3


def test_a_fence_that_times_out_lifts_the_others() -> None:
    found = issued_requests(rules.switch(MOVE), {Fence("b"): [False]})
    assert found[1:7] == [*FENCES, *UNFENCES[:2], BackOff()]
    assert found[-1] == Decide()


def test_a_fence_whose_answer_is_lost_is_lifted_too() -> None:
    assert issued_requests(rules.switch(MOVE), {Fence("b"): [LOST]})[1:] == [*FENCES, *UNFENCES, LOST]


def test_a_large_write_is_reconciled_outside_the_fences_unless_it_keeps_recurring() -> None:
    found = issued_requests(rules.switch(MOVE), {Take("a"): [{}, {0: None}] * 4})
    compared = Compare(Scope(0), 4)
    fenced = [Take("a"), *FENCES, Take("a")]
    assert found == [*fenced, *UNFENCES, compared, BackOff()] * 3 + [*fenced, compared, Decide()]


def test_the_fences_stay_when_the_decision_fails() -> None:
    assert issued_requests(rules.switch(MOVE), {Decide(): [LOST]})[-2:] == [Decide(), LOST]


def test_nothing_is_concluded_until_all_have_swapped() -> None:
    swaps = [Swap(HOME), Swap("a"), Swap("b")]
    assert issued_requests(rules.finish(MOVE.groups), {Swap("a"): [LOST]}) == [*swaps, LOST]
    assert issued_requests(rules.finish(MOVE.groups)) == [*swaps, Conclude()]
