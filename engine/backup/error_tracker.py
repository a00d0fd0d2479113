"""The error tracker records the errors of background threads that retry on their own."""

from __future__ import annotations

import logging
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager

from ..errors import Error, as_error

log = logging.getLogger("duckraft.archive")


class ErrorTracker:
    """This holds the last error of each kind of work until it succeeds again, and logs failure and recovery."""

    def __init__(self) -> None:
        self._errors: dict[str, Error] = {}
        self._counts: Counter[str] = Counter()

    @property
    def text(self) -> str:
        """Return the messages of all current errors, or an empty string."""
        return "; ".join(dict.fromkeys(error.message for error in list(self._errors.values())))

    @contextmanager
    def track(self, work: str) -> Iterator[None]:
        """Record and suppress any exception of the block, or clear the recorded error on success."""
        try:
            yield
        except Exception as error:
            failure = as_error(error)
            if work not in self._errors:
                log.warning("archive (%s): %s", work, failure.message, exc_info=failure is not error)
            self._errors[work] = failure
            self._counts[work] += 1
        else:
            if self._errors.pop(work, None) is not None:
                log.info("archive (%s): recovered", work)

    def has(self, work: str) -> bool:
        """Return whether the last attempt at this kind of work failed."""
        return work in self._errors

    def count(self, work: str) -> int:
        """Return how often this kind of work has failed."""
        return self._counts[work]

    def raise_after(self, work: str, count: int) -> None:
        """Raise the current error of this kind of work if it has failed more than `count` times."""
        if self._counts[work] > count and (error := self._errors.get(work)) is not None:
            raise type(error)(error.message, sqlstate=error.sqlstate, hint=error.hint, detail=error.detail)
