"""What goes wrong in threads that nobody waits for, and that try again by themselves."""

from __future__ import annotations

import logging
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager

from ..errors import Error, as_error

log = logging.getLogger("duckraft.archive")


class Troubles:
    """The last error of each kind of work, until that succeeds again. Each is logged when it begins and ends."""

    def __init__(self) -> None:
        self._errors: dict[str, Error] = {}
        self._counts: Counter[str] = Counter()

    @property
    def text(self) -> str:
        """All that are there now; empty if all is well."""
        return "; ".join(dict.fromkeys(error.message for error in list(self._errors.values())))

    @contextmanager
    def noted(self, work: str) -> Iterator[None]:
        """Errors of the block end here."""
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
        """Whether its last try has failed."""
        return work in self._errors

    def count(self, work: str) -> int:
        """How often it has failed."""
        return self._counts[work]

    def raise_after(self, work: str, count: int) -> None:
        """Raise what is wrong with it, if it has failed more often than that."""
        if self._counts[work] > count and (error := self._errors.get(work)) is not None:
            raise type(error)(error.message, sqlstate=error.sqlstate, hint=error.hint, detail=error.detail)
