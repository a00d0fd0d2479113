"""A fan-out sends requests to several groups in parallel, with one thread for each."""

from __future__ import annotations

import contextvars
from collections.abc import Callable, Sequence

from ....threads import start_thread


def run_in_parallel[Given, Found](run: Callable[[Given], Found], items: Sequence[Given]) -> list[Found]:
    """Call `run` on all items in parallel and return the results. The first error is raised once all calls end."""
    results: dict[int, Found] = {}
    errors: list[BaseException] = []

    def keep(index: int) -> None:
        try:
            results[index] = run(items[index])
        except BaseException as error:  # Raised again below.
            errors.append(error.with_traceback(None))

    threads = [
        start_thread(contextvars.copy_context().run, keep, index, name="duckraft-group")
        for index in range(1, len(items))
    ]
    if items:
        keep(0)
    for thread in threads:
        thread.join()
    if errors:
        raise errors[0]
    return [results[index] for index in range(len(items))]
