"""How shadows come to have the rows of their tables, and take their place.

    claim → catch_up → switch → finish          a crash before the decision: from the start; behind it: `finish`

The log of a shard has statements, which mean nothing to another layout. So what is followed is the keys that commits
have locked, and their rows are copied as they are by then. That can be done twice, and needs no moment: who changes a
row meanwhile has its key noted again. Where the keys are not known, since a change has named none or a primary has
taken them along, both sides are compared.
Promises: whatever the shadows had at first, they have all rows and no others when the switch is decided, and nobody
writes from then until all sites have swapped.
Leaves to others: filling the shadows faster than comparing would, and how fast all this goes (`resharding`).
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from math import inf
from typing import Any

from ....errors import Error
from ....transactions.distributed.steps import HOME
from .steps import (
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
    Written,
)

FEW_KEYS = 64
"""So many are copied behind a fence without a thought."""
KEYS_AT_ONCE = 8192
WHOLE_HASH = 64
_LOOKED_AT = 8
"""So many pieces' worth of rows are compared one by one at a time."""


def claim(move: Move) -> Steps[None]:
    """Begin an attempt. Raises errors.Error."""
    yield from _ask_all(Claim, (HOME, *move.groups))


def catch_up(move: Move) -> Steps[None]:
    """Make good all that was written before the claim. Raises errors.Error."""
    written = yield from _take(move)
    yield from _repair(move, {family: keys for family, keys in written.items() if keys is not None})
    yield from _repair(move, dict.fromkeys(range(move.families)))


def follow(move: Move) -> Steps[float]:
    """Make good what was written since; gives how many keys that were, infinity for any. Raises errors.Error."""
    written = yield from _take(move)
    yield from _repair(move, written)
    return _size(written)


def switch(move: Move) -> Steps[None]:
    """Follow until little is left, or no less, and decide behind fences. Raises errors.Error."""
    surprises = 0
    while True:
        before, size = inf, (yield from follow(move))
        if size == inf:
            size = yield from follow(move)
        while FEW_KEYS < size < 0.8 * before:
            before, size = size, (yield from follow(move))
        # A large change that has slipped in is better made good while others go on, unless there always is one.
        left = yield from _decide(move, 4 * max(size, FEW_KEYS) if surprises < 3 else inf)
        if left is None:
            return
        surprises += bool(left)
        yield from _repair(move, left)
        yield BackOff()


def finish(groups: Sequence[str]) -> Steps[None]:
    """Carry out what is decided. Raises errors.Error; it is to be tried again then."""
    yield from _ask_all(Swap, (HOME, *groups))
    yield Conclude()


def _decide(move: Move, most_keys: float) -> Steps[Written | None]:
    """Gives None if it is decided. Else no fence is left, and it gives what it has taken and not made good."""
    fenced: list[str] = []
    written: Written = {}
    is_ready = False
    try:
        for site in (HOME, *move.groups):
            fenced.append(site)  # First: one whose answer is lost may be fenced, too.
            if not (yield Fence(site)):
                fenced.pop()
                break
        else:
            written = yield from _take(move)
            if is_ready := _size(written) <= most_keys:
                yield from _repair(move, written)
    except Error:
        with suppress(Error):  # The next claim lifts what is left.
            yield from _ask_all(Unfence, fenced)
        raise
    if is_ready:
        yield Decide()  # If this fails the fences stay: it may be decided all the same.
        return None
    yield from _ask_all(Unfence, fenced)
    return written


def _ask_all(ask: Callable[[str], Ask], sites: Sequence[str]) -> Steps[None]:
    """One that does not answer keeps no other fenced. Raises errors.Error."""
    failure = None
    for site in sites:
        try:
            yield ask(site)
        except Error as error:
            failure = failure or error
    if failure is not None:
        raise failure


def _take(move: Move) -> Steps[Written]:
    written: dict[int, frozenset[Hashable] | None] = {}
    for site in move.sources:
        told: Written = yield Take(site)
        for family, keys in told.items():
            known = written.get(family, frozenset())
            written[family] = None if keys is None or known is None else known | keys
    return written


def _size(written: Written) -> float:
    return sum(inf if keys is None else len(keys) for keys in written.values())


def _repair(move: Move, written: Written) -> Steps[None]:
    for family, keys in written.items():
        if keys is None:
            yield from _compare(move, Scope(family))
            continue
        for some in _in_parts(tuple(keys), KEYS_AT_ONCE):
            scope = Scope(family, some)
            if not (yield from _replace(move, scope, move.piece_rows)):
                # A key such as a country has many rows, and few have changed.
                yield from _compare(move, scope)


def _compare(move: Move, scope: Scope) -> Steps[None]:
    """Replace the rows that differ, and few others."""
    buckets: Mapping[int, int] = yield Compare(scope, move.bits)
    if sum(buckets.values()) <= move.piece_rows:
        yield from _replace_buckets(move, replace(scope, bits=move.bits), buckets)
        return
    for some in _filled(buckets, _LOOKED_AT * move.piece_rows):
        rows: Mapping[int, int] = yield Compare(replace(scope, bits=move.bits, hashes=some), WHOLE_HASH)
        yield from _replace_buckets(move, replace(scope, bits=WHOLE_HASH), rows)


def _replace_buckets(move: Move, scope: Scope, buckets: Mapping[int, int]) -> Steps[None]:
    for some in _filled(buckets, move.piece_rows):
        yield from _replace(move, replace(scope, hashes=some), None)


def _replace(move: Move, scope: Scope, most_rows: int | None) -> Steps[bool]:
    """Gives False, and nothing is done, if a site has more rows."""
    pieces: list[Any] = []
    for site in move.sources:
        read = yield Read(site, scope, most_rows)
        if read is None:
            return False
        pieces += read
    for site in move.targets:
        yield Write(site, scope, pieces)
    return True


def _filled(buckets: Mapping[int, int], most_rows: int) -> Iterator[tuple[int, ...]]:
    """The buckets in parts that have so many rows at most, or one bucket."""
    part: list[int] = []
    rows = 0
    for bucket, count in buckets.items():
        if part and rows + count > most_rows:
            yield tuple(part)
            part, rows = [], 0
        part.append(bucket)
        rows += count
    if part:
        yield tuple(part)


def _in_parts(keys: tuple[Hashable, ...], size: int) -> Iterator[tuple[Hashable, ...]]:
    return (keys[start : start + size] for start in range(0, len(keys), size))
