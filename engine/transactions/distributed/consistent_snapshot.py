"""One moment over several groups, so that a query sees each transaction in all of them or in none.

All groups hold their commits while the reader looks at one after the other. What is prepared may be decided already,
and be committed in some groups: that is finished first, whoever coordinates it, and all are looked at again.
Promises: what was acknowledged before is seen, and nothing without what it could know of.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress

from ...errors import Error, LockTimeoutError
from .names import PREFIX, decider_of
from .steps import End, Hold, IsDecided, LetGo, RollBack, Steps

_TRIES = 5


def cut(groups: Sequence[str]) -> Steps[None]:
    """Begin a transaction in each of these groups, all of which see the same moment. Raises errors.Error."""
    ordered = sorted(groups)  # As everybody does: two readers who wait for each other would wait for long.
    for _ in range(_TRIES):
        try:
            while (yield from _finish_decided((yield from _look(ordered)))):
                pass
            if (yield from _let_go(ordered)):
                return
        except Error as error:
            with suppress(Error):
                yield from _let_go(ordered)
            # A commit that is in the way of a hold may be at a primary that is about to be replaced.
            if not isinstance(error, LockTimeoutError):
                yield from _roll_back(ordered)
                raise
        yield from _roll_back(ordered)
    raise LockTimeoutError(
        f"could not take a consistent snapshot of replication groups {', '.join(ordered)}: one of them is "
        "responding too slowly"
    )


def _look(groups: Sequence[str]) -> Steps[Sequence[tuple[str, str]]]:
    """Have all groups hold their commits and show what is there. What is prepared, as (name, group)."""
    prepared: list[tuple[str, str]] = []
    for group in groups:
        names: Sequence[str] = yield Hold(group)
        prepared += [(name, group) for name in names if name.startswith(PREFIX)]
    return prepared


def _finish_decided(prepared: Sequence[tuple[str, str]]) -> Steps[bool]:
    """Commit what is decided; whether there was some. What is not decided now, behind all looks, was seen nowhere."""
    decided: dict[str, bool] = {}
    for name, group in prepared:
        if name not in decided:
            decided[name] = yield IsDecided(decider_of(name), name)
        if decided[name]:
            yield End(group, name, commits=True)
    return any(decided.values())


def _let_go(groups: Sequence[str]) -> Steps[bool]:
    """Whether no commit was faster in any of them."""
    is_whole = True
    for group in groups:
        is_whole &= yield LetGo(group)
    return is_whole


def _roll_back(groups: Sequence[str]) -> Steps[None]:
    for group in groups:
        yield RollBack(group)
