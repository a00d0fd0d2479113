"""Crash points are named places in the code at which a test can kill the process.

The engine calls `reach("decision-synced")` where a crash is most likely to expose a bug. If the environment variable
DUCKRAFT_CRASH_POINT is `decision-synced`, the process sends itself SIGKILL there, so nothing is flushed and no
`finally` runs. With `decision-synced:3` it does so on the third hit, counted over all threads. With `@DIRECTORY`, any
point is armed by creating a file of its name there, and kills the one process that deletes the file.

Every name passed to `reach()` is in `NAMES`, so that tests can try each one. An unarmed `reach()` costs one comparison
(50 ns). An unknown name or invalid count fails at startup, since a test would otherwise wait forever for the crash.
"""

from __future__ import annotations

import itertools
import os
import signal
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

VARIABLE = "DUCKRAFT_CRASH_POINT"

NAMES: Mapping[str, str] = {
    "decision-appended": "a COMMIT was handed to the operating system, but is not durable",
    "decision-synced": "a COMMIT is durable: the transaction is decided; nobody has heard of it",
    "decision-applied": "a shard has applied the transaction; others may not have",
    "abort-appended": "an ABORT was handed to the operating system",
    "acknowledged": "the session knows that its transaction is committed",
    "definitions-committing": "a transaction that has changed definitions is about to commit",
    "definitions-committed": "it has committed; the catalog still has the way back",
    "definitions-dropped": "it is being undone: the tables that it has changed are gone, and not back yet",
    "ddl-noted": "the catalog has DDL as pending; no shard has committed it",
    "ddl-applied": "the shards have committed it; the catalog still has it as pending",
    "ddl-recorded": "the catalog has DDL on a distributed table as pending; no group has it",
    "ddl-forwarded": "a group has applied it; others may not have",
    "ddl-concluding": "all groups have applied it; the catalog has the old definition",
    "checkpoint-begun": "a shard is about to write a checkpoint",
    "key-runs-written": "a shard's file is written, and the runs of its key maps; the manifest is the old one",
    "key-manifest-written": "the manifest is the new one; the runs that it no longer lists are still there",
    "checkpoint-written": "a shard's file has everything applied so far; its log is as long as before",
    "log-truncated": "segments that the checkpoint made superfluous are gone",
    "standby-saved": "a standby has saved a catalog of its source; it is not in force, nor is a pending change made",
    "standby-defined": "a standby's shards have made a pending change; its catalog says that they may not have",
    "standby-promoted": "the catalog is a standby's no longer; what the source had half done is as it was",
    "source-applied": "a source has written a batch, and not committed it",
    "source-committed": "it has committed, and its reader does not know",
    "request-committed": "a request with an idempotency key has committed, and is not answered",
    "subscription-copied": "a subscription has committed a copy, and not recorded its position",
    "subscription-applied": "it has written a batch, and not committed it",
    "subscription-committed": "it has committed; the publisher has not been told",
    "migration-copied": "per-shard logs have been copied to a new WAL, which is not in force yet",
    "migration-deleting": "the new WAL is in force; a file of the per-shard logs is about to be deleted",
    "recovery-replayed": "a shard has replayed the WAL; the database is not open yet",
}
"""This maps each crash point to the state in which it is reached, in the order of a transaction's life."""


def reach(name: str) -> None:
    """Kill the process if the crash point `name` is armed and has been hit the requested number of times."""
    if _armed is not None:
        _die_if_due(name, _armed)


def parse(value: str) -> tuple[str, int]:
    """Parse a value of DUCKRAFT_CRASH_POINT into a name and a count (1 by default). Raises ValueError."""
    name, _, count = value.partition(":")
    if name not in NAMES:
        raise ValueError(f"{VARIABLE}: unknown crash point {name!r}; valid names are {', '.join(NAMES)}")
    if count and (not count.isascii() or not count.isdigit() or int(count) == 0):
        raise ValueError(f"{VARIABLE}: invalid count {count!r}; use {name}:1, {name}:2, …")
    return name, int(count or 1)


def _die_if_due(name: str, armed: str) -> None:
    """Send this process SIGKILL if `name` is armed by a file, or is armed and has reached its hit count."""
    if armed.startswith("@"):
        with suppress(FileNotFoundError):
            Path(armed[1:], name).unlink()
            os.kill(os.getpid(), signal.SIGKILL)
    elif name == armed and next(_hit_counter) == _target_hits:
        os.kill(os.getpid(), signal.SIGKILL)


_armed: str | None = None
_target_hits = 0
_hit_counter = itertools.count(1)  # next() is atomic, so two threads never get the same count.
if os.environ.get(VARIABLE, "").startswith("@"):
    _armed = os.environ[VARIABLE]
elif VARIABLE in os.environ:
    _armed, _target_hits = parse(os.environ[VARIABLE])
