"""A commit over several shards that share one log: a single entry decides it and says what each shard does.

Promises: as `commit.py` does for shards with logs of their own: all shards commit or none, and no snapshot sees a part.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import ExitStack

from ..testing import crashpoints
from .commit_log import ClusterLog
from .gate import CommitGate
from .store import Applying
from .transaction import Transaction
from .writer import ShardWriter


def commit_together(
    log: ClusterLog,
    gate: CommitGate,
    applying: Applying,
    transaction: Transaction,
    writers: Sequence[ShardWriter],
    *,
    is_asynchronous: bool,
) -> None:
    """Commit on all these shards or on none. Raises errors.Error."""
    ordered = sorted(writers, key=lambda writer: writer.number)
    with ExitStack() as held:
        for writer in ordered:
            held.enter_context(writer.store.mutex)
            writer.store.check()
            if not writer.rows:
                writer.store.memtable.flush()
        operations = {writer.number: writer.inline() for writer in ordered}
        transaction.enter("decide")
        sequence = log.commit(transaction.log_id, operations, is_asynchronous=is_asynchronous)
        crashpoints.reach("decision-synced")
        transaction.enter("apply")
        with applying([writer.number for writer in ordered]), gate.committing() as commit:
            for writer in ordered:
                writer.apply(sequence)
                writer.committed = commit
        log.applied(sequence)
    crashpoints.reach("acknowledged")
