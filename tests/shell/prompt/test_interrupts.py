"""Ctrl-C interrupts work in the interactive shell."""

from __future__ import annotations

import signal

from duckraft.shell.prompt.interrupts import Interrupts


def press_ctrl_c() -> None:
    signal.raise_signal(signal.SIGINT)


def test_ctrl_c_stops_only_running_work() -> None:
    done: list[str] = []

    def struck() -> None:
        press_ctrl_c()
        done.append("too much")

    before = signal.getsignal(signal.SIGINT)
    with Interrupts() as interrupts:
        assert not interrupts.run(struck)
        interrupts.forget()
        assert interrupts.run(lambda: done.append("whole"))
        press_ctrl_c()  # Between two statements it raises nothing.
    assert done == ["whole"]
    assert signal.getsignal(signal.SIGINT) is before


def test_a_second_ctrl_c_does_not_interrupt_handling_of_the_first() -> None:
    done: list[str] = []

    def struck() -> None:
        try:
            press_ctrl_c()
        finally:
            press_ctrl_c()
            done.append("tidied up")

    with Interrupts() as interrupts:
        assert not interrupts.run(struck)
    assert done == ["tidied up"]


def test_ctrl_c_before_work_begins_is_not_lost() -> None:
    with Interrupts() as interrupts:
        press_ctrl_c()
        assert not interrupts.run(lambda: None)
        interrupts.forget()
        assert interrupts.run(lambda: None)
