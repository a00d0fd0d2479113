"""The resharding protocol synchronizes shadows with their tables and swaps them in.

    claim → catch_up → switch → finish

A crash before the decision restarts from `claim`, and one after it from `finish`.

A shard's WAL contains statements, which cannot be replayed on another layout. So the protocol tracks the keys that
commits have locked, and copies their current rows. That is idempotent and needs no snapshot, since a concurrent write
records its key again. Where the keys are unknown, because a write named none or a failover lost them, both sides are
compared.

Whatever the shadows contained at first, they have exactly the right rows when the switch is decided, and writes are
blocked from then until all sites have swapped. The backfill and throttling are in `mover.py`.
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
"""This many keys are always few enough to copy while the tables are fenced."""
KEYS_PER_BATCH = 8192
WHOLE_HASH = 64
_PIECES_PER_COMPARISON = 8
"""A row-by-row comparison covers this many pieces at a time."""


def claim(move: Move) -> Steps[None]:
    """Yield the steps that begin a resharding attempt: each group unblocks writes and starts tracking them.

    Each also records the attempt's epoch, to reject older ones. Raises errors.Error.
    """
    yield from _ask_all(Claim, (HOME, *move.groups))


def catch_up(move: Move) -> Steps[None]:
    """Yield the steps that compare whole tables with their resharded copies, and copy the rows that differ.

    This covers all writes from before the attempt began tracking them. Raises errors.Error.
    """
    written = yield from _collect_written_keys(move)
    yield from _repair(move, {family: keys for family, keys in written.items() if keys is not None})
    yield from _repair(move, dict.fromkeys(range(move.families)))


def copy_recent_writes(move: Move) -> Steps[float]:
    """Yield the steps that copy recently written rows to the new shards, and return their number of keys.

    The number is infinity if the keys are unknown. Raises errors.Error.
    """
    written = yield from _collect_written_keys(move)
    yield from _repair(move, written)
    return _key_count(written)


def switch(move: Move) -> Steps[None]:
    """Yield the steps that copy recent writes until few remain, then block writes and commit the cutover.

    The cutover is also tried once the backlog stops shrinking, and is retried until it succeeds. Raises errors.Error.
    """
    large_backlogs = 0
    while True:
        before, size = inf, (yield from copy_recent_writes(move))
        if size == inf:
            size = yield from copy_recent_writes(move)
        while FEW_KEYS < size < 0.8 * before:
            before, size = size, (yield from copy_recent_writes(move))
        # A large write that has slipped in is better copied without fences, unless that keeps happening.
        left = yield from _try_cutover(move, 4 * max(size, FEW_KEYS) if large_backlogs < 3 else inf)
        if left is None:
            return
        large_backlogs += bool(left)
        yield from _repair(move, left)
        yield BackOff()


def finish(groups: Sequence[str]) -> Steps[None]:
    """Yield the steps that swap in the resharded tables in all groups, and let statements use them.

    After an errors.Error, the caller must retry.
    """
    yield from _ask_all(Swap, (HOME, *groups))
    yield Conclude()


def _try_cutover(move: Move, max_keys: float) -> Steps[Written | None]:
    """Yield the steps that block writes everywhere, copy the last writes and commit the cutover; return None.

    If writes cannot be blocked, or more than `max_keys` keys remain, unblock them and return the keys still to copy.
    """
    fenced: list[str] = []
    written: Written = {}
    is_ready = False
    try:
        for site in (HOME, *move.groups):
            fenced.append(site)  # Record it first: a site whose answer is lost may be fenced, too.
            if not (yield Fence(site)):
                fenced.pop()
                break
        else:
            written = yield from _collect_written_keys(move)
            if is_ready := _key_count(written) <= max_keys:
                yield from _repair(move, written)
    except Error:
        with suppress(Error):  # The next claim lifts any remaining fences.
            yield from _ask_all(Unfence, fenced)
        raise
    if is_ready:
        yield Decide()  # If this fails the fences stay: it may be decided all the same.
        return None
    yield from _ask_all(Unfence, fenced)
    return written


def _ask_all(ask: Callable[[str], Ask], sites: Sequence[str]) -> Steps[None]:
    """Yield a step for every group, even if one fails, and then raise the first errors.Error.

    Writes thus do not stay blocked in the other groups.
    """
    failure = None
    for site in sites:
        try:
            yield ask(site)
        except Error as error:
            failure = failure or error
    if failure is not None:
        raise failure


def _collect_written_keys(move: Move) -> Steps[Written]:
    """Collect from all source groups the shard keys written since the last call, per set of linked tables.

    None in place of the keys means that any row may have changed.
    """
    written: dict[int, frozenset[Hashable] | None] = {}
    for site in move.sources:
        reported: Written = yield Take(site)
        for family, keys in reported.items():
            known = written.get(family, frozenset())
            written[family] = None if keys is None or known is None else known | keys
    return written


def _key_count(written: Written) -> float:
    """Return the total number of written shard keys, or infinity if those of any table are unknown."""
    return sum(inf if keys is None else len(keys) for keys in written.values())


def _repair(move: Move, written: Written) -> Steps[None]:
    """Yield the steps that copy the current rows of recently written shard keys to the resharded tables.

    Where the keys are unknown or have too many rows, checksums are compared to find the rows to copy.
    """
    for family, keys in written.items():
        if keys is None:
            yield from _compare(move, Scope(family))
            continue
        for some in _chunks(tuple(keys), KEYS_PER_BATCH):
            scope = Scope(family, some)
            if not (yield from _replace(move, scope, move.piece_rows)):
                # A key such as a country has many rows, and few have changed.
                yield from _compare(move, scope)


def _compare(move: Move, scope: Scope) -> Steps[None]:
    """Yield the steps that compare selected rows with their resharded copies by checksum, and recopy on mismatch."""
    buckets: Mapping[int, int] = yield Compare(scope, move.bits)
    if sum(buckets.values()) <= move.piece_rows:
        yield from _replace_buckets(move, replace(scope, bits=move.bits), buckets)
        return
    for some in _bucket_batches(buckets, _PIECES_PER_COMPARISON * move.piece_rows):
        rows: Mapping[int, int] = yield Compare(replace(scope, bits=move.bits, hashes=some), WHOLE_HASH)
        yield from _replace_buckets(move, replace(scope, bits=WHOLE_HASH), rows)


def _replace_buckets(move: Move, scope: Scope, buckets: Mapping[int, int]) -> Steps[None]:
    """Yield the steps that copy the rows of these hash buckets to the resharded tables, in bounded batches."""
    for some in _bucket_batches(buckets, move.piece_rows):
        yield from _replace(move, replace(scope, hashes=some), None)


def _replace(move: Move, scope: Scope, max_rows: int | None) -> Steps[bool]:
    """Yield the steps that read selected rows from all sources and replace their resharded copies.

    Return False, without writing, if a source has more than `max_rows`; otherwise True.
    """
    pieces: list[Any] = []
    for site in move.sources:
        read = yield Read(site, scope, max_rows)
        if read is None:
            return False
        pieces += read
    for site in move.targets:
        yield Write(site, scope, pieces)
    return True


def _bucket_batches(buckets: Mapping[int, int], max_rows: int) -> Iterator[tuple[int, ...]]:
    """Yield batches of buckets with at most `max_rows` rows each, or with a single bucket."""
    part: list[int] = []
    rows = 0
    for bucket, count in buckets.items():
        if part and rows + count > max_rows:
            yield tuple(part)
            part, rows = [], 0
        part.append(bucket)
        rows += count
    if part:
        yield tuple(part)


def _chunks(keys: tuple[Hashable, ...], size: int) -> Iterator[tuple[Hashable, ...]]:
    """Split keys into consecutive chunks of at most `size`."""
    return (keys[start : start + size] for start in range(0, len(keys), size))
