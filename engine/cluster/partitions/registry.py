"""The registry lets a session share shard snapshots and row files with other sessions of the same user.

An entry can be found only by that user and by its unguessable name. It ends with the session that published it.
"""

from __future__ import annotations

import secrets
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

from ...disk.directory import file_error
from ...errors import OperationalError
from ...storage.row_files import RowFiles, spool_closed_error

if TYPE_CHECKING:
    from ...executor.context import Context


MAX_OPEN = 64
"""A session may have this many partition sets and sinks open. More than that indicates a leak."""


def new_name() -> str:
    """Return a unique, unguessable name."""
    return secrets.token_hex(16)


def user_scoped_name(context: Context, name: str) -> str:
    """Qualify a name with the user, so that it is private even in a group, which knows no users."""
    return f"{name} {context.client.identity}"


@contextmanager
def opening(context: Context, name: str) -> Iterator[ExitStack]:
    """Yield an ExitStack for the resources of a partition set or sink, which the session then keeps as `name`.

    An earlier one of that name is closed first, and the new one if the block raises. Raises OperationalError if too
    many are open.
    """
    close(context, name)
    if len(context.session.partitions) >= MAX_OPEN:
        raise OperationalError(
            f"too many open partition sets and sinks in this session (limit {MAX_OPEN})",
            sqlstate="53400",
            hint="Close the ones that are no longer needed, for example by using a `with` block.",
        )
    with ExitStack() as stack:
        yield stack
        context.session.partitions[name] = stack.pop_all()


def close(context: Context, name: str) -> None:
    """Release the snapshots and files of the session's partition set or sink `name`, if it exists."""
    stack = context.session.partitions.pop(name, None)
    if stack is not None:
        stack.close()


def publish(context: Context, stack: ExitStack, name: str, entry: object) -> None:
    """Make an object available to the user's sessions until `stack` is closed."""
    known, key = context.gateway.sessions.published, user_scoped_name(context, name)
    known[key] = entry
    stack.callback(known.pop, key, None)


def find[Published](context: Context, name: str, kind: type[Published]) -> Published:
    """Return an object that a session of this user has published. Raises OperationalError (55000)."""
    entry = context.gateway.sessions.published.get(user_scoped_name(context, name))
    if not isinstance(entry, kind):
        raise spool_closed_error()
    return entry


def new_files(context: Context, stack: ExitStack) -> RowFiles:
    """Create a directory for row files, which is removed when `stack` is closed. Raises OperationalError."""
    try:
        directory = Path(tempfile.mkdtemp(prefix="partitions-", dir=context.gateway.scratch.path))
    except OSError as error:
        raise file_error(error, "could not buffer rows") from None
    stack.callback(shutil.rmtree, directory, ignore_errors=True)
    return RowFiles(directory.absolute())
