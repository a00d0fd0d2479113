"""The coordinator sends the input rows of a write to the groups that store a shard.

If the rows cannot all be sent, no group keeps any, and its session is ready for the next statement. The receiver is in
`load_stream.py`, and `remote.py` manages the transaction.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING

from .... import interruption
from ....errors import Error
from ....executor.remote.group_sessions import GroupSessions
from ....executor.remote.session import primary_changed
from ....node_requests import Execute
from ....tasks import complete_all
from ....wal.rows import slice_batch, without_views
from .fan_out import run_in_parallel

if TYPE_CHECKING:
    import pyarrow as pa

    from ....gateway.services.groups import GroupSession

STREAMED_FROM_BYTES = 1 << 20
"""A smaller load is sent ahead of its statement, which saves a round trip and a thread."""
_PART_BYTES = 2 << 20
"""A part must be smaller than the connection's flow control window (`proxy/node/sessions.py`)."""


def send_ahead(sessions: GroupSessions, groups: Sequence[str], batches: Iterable[pa.RecordBatch]) -> None:
    """Send Arrow batches to groups, which spool them as the input of a later statement. Raises errors.Error."""
    with _receiving(sessions, groups) as receivers:
        for part in _parts(batches):
            _send(receivers, part)


def load(
    sessions: GroupSessions,
    groups: Sequence[str],
    request: Execute,
    batches: Iterable[pa.RecordBatch],
) -> int:
    """Send Arrow batches to each group, run a write on them there, and return one group's row count.

    Raises errors.Error.
    """
    rest, sent_bytes = _parts(batches), 0
    with _receiving(sessions, groups) as receivers:
        for part in rest:
            _send(receivers, part)
            sent_bytes += part.nbytes
            if sent_bytes >= STREAMED_FROM_BYTES:
                break
        else:
            return complete_all([sessions.submit(group, request) for group in groups])[0].rowcount
        for group in groups:
            sessions.begin_load(group, request)
        for part in rest:
            _send(receivers, part)
        return run_in_parallel(sessions.end_load, groups)[0]


@contextmanager
def _receiving(sessions: GroupSessions, groups: Sequence[str]) -> Iterator[Sequence[GroupSession]]:
    """Yield the groups' sessions, ready for input rows. On an error, discard the rows already sent."""
    receivers = [sessions.open_group(group) for group in groups]
    try:
        _send(receivers, None)
        yield receivers
    except BaseException as error:
        lost = [group for group, session in zip(groups, receivers, strict=True) if session.closed]
        for session in receivers:
            with suppress(Error):
                session.upload_rows(None)
        if lost and isinstance(error, Error) and error.sqlstate == "08006":
            raise primary_changed(lost[0]) from None  # The client's own connection is fine.
        raise


def _parts(batches: Iterable[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
    """Split Arrow batches into parts without view types that fit a connection's flow control window."""
    return (part for batch in batches for part in slice_batch(without_views(batch), _PART_BYTES))


def _send(receivers: Sequence[GroupSession], part: pa.RecordBatch | None) -> None:
    """Send a batch of input rows to each group's session. None discards the rows sent so far."""
    for session in receivers:
        interruption.check()
        session.upload_rows(part)
