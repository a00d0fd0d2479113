"""Crash points: named places at which a test has this very process killed.

`reach("decision-synced")` stands in the engine's code where a crash is most telling. If the environment variable
DUCKRAFT_CRASH_POINT says `decision-synced`, the process kills itself there by SIGKILL, so nothing is flushed and no
`finally` runs; with `decision-synced:3` it does so the third time it gets there, counted over all threads. With
`@DIRECTORY`, any point is armed by creating a file of its name there, and kills the one process that deletes the file.

Promises: every name that `reach()` is called with is in NAMES, so that tests can try each one. An unarmed `reach()` is
one comparison (50 ns). Names that do not exist, or counts that are no numbers, end the process when it starts, since a
test that waits for a crash would wait for ever.
Leaves to others: where the names stand (`transactions`, `storage`); what must hold after the crash (the tests).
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
    "checkpoint-written": "a shard's file has everything applied so far; its log is as long as before",
    "log-truncated": "segments that the checkpoint made superfluous are gone",
    "standby-saved": "a standby has saved a catalog of its source; it is not in force, nor is a pending change made",
    "standby-defined": "a standby's shards have made a pending change; its catalog says that they may not have",
    "standby-promoted": "the catalog is a standby's no longer; what the source had half done is as it was",
    "subscription-copied": "a subscription has committed a copy, and not recorded its position",
    "subscription-applied": "it has written a batch, and not committed it",
    "subscription-committed": "it has committed; the publisher has not been told",
    "migration-copied": "per-shard logs have been copied to a new WAL, which is not in force yet",
    "migration-deleting": "the new WAL is in force; a file of the per-shard logs is about to be deleted",
    "recovery-replayed": "a shard has replayed the WAL; the database is not open yet",
}
"""Every crash point, with what has happened when it is reached. The order is that of a transaction's life."""


def reach(name: str) -> None:
    """Die here if the crash point `name` is armed and this is the time that was asked for."""
    if _armed is not None:
        _die_if_due(name, _armed)


def parse(value: str) -> tuple[str, int]:
    """The name and the count in a value of DUCKRAFT_CRASH_POINT; without a count it is 1. Raises ValueError."""
    name, _, count = value.partition(":")
    if name not in NAMES:
        raise ValueError(f"{VARIABLE}: unknown crash point {name!r}; valid names are {', '.join(NAMES)}")
    if count and (not count.isascii() or not count.isdigit() or int(count) == 0):
        raise ValueError(f"{VARIABLE}: invalid count {count!r}; use {name}:1, {name}:2, …")
    return name, int(count or 1)


def _die_if_due(name: str, armed: str) -> None:
    if armed.startswith("@"):
        with suppress(FileNotFoundError):
            Path(armed[1:], name).unlink()
            os.kill(os.getpid(), signal.SIGKILL)
    elif name == armed and next(_reached) == _due:
        os.kill(os.getpid(), signal.SIGKILL)


_armed: str | None = None
_due = 0
_reached = itertools.count(1)  # Its next() is atomic, so two threads never count the same.
if os.environ.get(VARIABLE, "").startswith("@"):
    _armed = os.environ[VARIABLE]
elif VARIABLE in os.environ:
    _armed, _due = parse(os.environ[VARIABLE])
