"""What a session keeps for other sessions of its user: snapshots of shards, and rows in files.

Promises: only who knows the name, which cannot be guessed, and is the same user finds it. It ends with the session.
"""

from __future__ import annotations

import secrets
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, TypeVar

from ...errors import OperationalError
from ...storage.directory import file_error
from ...storage.row_files import RowFiles, closed

if TYPE_CHECKING:
    from ...executor.context import Context
    from ...gateway.gateway import Gateway

Kept = TypeVar("Kept")

MOST = 64
"""So many sets of partitions and sinks may be open in a session. Who has more has forgotten to close them."""


class Registry:
    """Of one database. Safe for threads."""

    def __init__(self, _gateway: Gateway) -> None:
        self.kept: dict[str, object] = {}


def new_name() -> str:
    """One that nobody else has or guesses."""
    return secrets.token_hex(16)


def users_name(context: Context, name: str) -> str:
    """A name that means something else for each user, also in a group, which knows no users."""
    return f"{name} {context.client.identity}"


@contextmanager
def opening(context: Context, name: str) -> Iterator[ExitStack]:
    """What the block puts on the stack lasts until `close`, in place of what had this name; nothing, if it raises."""
    close(context, name)
    if len(context.partitions) >= MOST:
        raise OperationalError(
            f"too many open partition sets and sinks in this session (limit {MOST})",
            sqlstate="53400",
            hint="Close the ones that are no longer needed, for example by using a `with` block.",
        )
    with ExitStack() as stack:
        yield stack
        context.partitions[name] = stack.pop_all()


def close(context: Context, name: str) -> None:
    """End what the session has opened under a name, if anything."""
    stack = context.partitions.pop(name, None)
    if stack is not None:
        stack.close()


def publish(context: Context, stack: ExitStack, name: str, kept: object) -> None:
    """Have the user's sessions find something until the stack is closed."""
    known, key = context.gateway.shared(Registry).kept, users_name(context, name)
    known[key] = kept
    stack.callback(known.pop, key, None)


def find(context: Context, name: str, kind: type[Kept]) -> Kept:
    """What a session of this user has published. Raises OperationalError (55000)."""
    kept = context.gateway.shared(Registry).kept.get(users_name(context, name))
    if not isinstance(kept, kind):
        raise closed()
    return kept


def new_files(context: Context, stack: ExitStack) -> RowFiles:
    """A directory for rows, until the stack is closed. Raises OperationalError."""
    try:
        directory = Path(tempfile.mkdtemp(prefix="partitions-", dir=context.gateway.scratch.path))
    except OSError as error:
        raise file_error(error, "could not buffer rows") from None
    stack.callback(shutil.rmtree, directory, ignore_errors=True)
    return RowFiles(directory.absolute())
