"""This module sends requests to several groups in parallel, with one thread for each."""

from __future__ import annotations

import contextvars
from collections.abc import Callable, Sequence
from typing import TypeVar

from ....threads import start_thread

Given = TypeVar("Given")
Found = TypeVar("Found")


def run_in_parallel(run: Callable[[Given], Found], given: Sequence[Given]) -> list[Found]:
    """Call `run` on all items in parallel and return the results. The first error is raised once all calls end."""
    found: dict[int, Found] = {}
    errors: list[BaseException] = []

    def keep(place: int) -> None:
        try:
            found[place] = run(given[place])
        except BaseException as error:  # Raised again below.
            errors.append(error.with_traceback(None))

    threads = [
        start_thread(contextvars.copy_context().run, keep, place, name="duckraft-group")
        for place in range(1, len(given))
    ]
    if given:
        keep(0)
    for thread in threads:
        thread.join()
    if errors:
        raise errors[0]
    return [found[place] for place in range(len(given))]
