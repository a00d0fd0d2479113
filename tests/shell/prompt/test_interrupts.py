"""Ctrl-C in the interactive shell."""

from __future__ import annotations

import signal

from duckraft.shell.prompt.interrupts import Interrupts


def strike() -> None:
    signal.raise_signal(signal.SIGINT)


def test_what_runs_is_stopped_and_nothing_else() -> None:
    done: list[str] = []

    def struck() -> None:
        strike()
        done.append("too much")

    before = signal.getsignal(signal.SIGINT)
    with Interrupts() as interrupts:
        assert not interrupts.run(struck)
        interrupts.forget()
        assert interrupts.run(lambda: done.append("whole"))
        strike()  # Between two statements it raises nothing.
    assert done == ["whole"]
    assert signal.getsignal(signal.SIGINT) is before


def test_a_second_one_does_not_strike_while_the_first_is_distributed_with() -> None:
    done: list[str] = []

    def struck() -> None:
        try:
            strike()
        finally:
            strike()
            done.append("tidied up")

    with Interrupts() as interrupts:
        assert not interrupts.run(struck)
    assert done == ["tidied up"]


def test_one_that_comes_before_the_work_begins_is_not_lost() -> None:
    with Interrupts() as interrupts:
        strike()
        assert not interrupts.run(lambda: None)
        interrupts.forget()
        assert interrupts.run(lambda: None)
