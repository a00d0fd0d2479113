"""The restart of a database's DuckDB instance in place: crash recovery without the crash.

The old instance is closed without writing anything. The new one attaches the shard files, replays the WAL and gets the
global settings again. Sessions, the catalog, prepared transactions and a node's place in its cluster remain. Open
transactions are aborted, and what only DuckDB had is lost: temporary objects, attached databases, loaded extensions.
`transactions/supervisor.py` decides when this runs, and keeps all other threads away meanwhile.
"""

from __future__ import annotations

import gc
import time
from collections.abc import Callable

from ..errors import DirectoryInUseError, Error, OperationalError
from ..gateway.gateway import Gateway
from ..sql.classify import StatementKind
from ..sql.statement import Statement
from ..storage import duck, interruption
from ..storage.interruption import Running
from ..transactions.supervisor import RELEASE_WAIT_S, Supervisor, outcome_unknown
from .context import Context

_POLL_S = 0.01


def restart(gateway: Gateway, recover: Callable[[], None]) -> None:
    """Make one attempt. recover: attaches the shards, replays the WAL and creates the views. Raises errors.Error."""
    transactions = gateway.transactions
    for session in gateway.sessions.members():
        session.abort_for_restart()
    for store in list(transactions.stores.values()):
        with store.mutex:  # The commits that are logged have ended, so the replay knows all of them.
            store.check()
    with gateway.write_lock:
        transactions.watches.end()  # The replay may number rows differently.
        transactions.staged.discard()
        _close_instance(gateway)
        gateway.replace_instance()
        with transactions.memory.reserve():
            recover()
            for hook in gateway.restart_hooks:
                hook()


def check_may_wait(gateway: Gateway) -> None:
    """Raise errors.Error if the instance is down, and its restart has to wait for the calling thread."""
    if gateway.write_lock.is_mine or interruption.current() is not None:
        gateway.transactions.supervisor.check()


def reconnect(context: Context) -> None:
    """Connect a session to the new instance. Raises errors.Error."""
    context.connections.reconnect(context.gateway.instance)
    context.has_lost_temporaries |= bool(context.temporaries - context.borrowed or context.has_own_macros)
    context.temporaries, context.on_commit, context.noted_in = frozenset(), {}, None
    context.has_own_macros, context.moved_rows = False, None


def report_lost_temporaries(context: Context, sql: str) -> None:
    """Fail the first statement that could use a lost temporary object: its name may now mean a permanent table."""
    transactions = context.connections.transactions
    if Statement(sql).kind is StatementKind.TRANSACTION:
        return
    transactions.check_usable()
    context.has_lost_temporaries = False
    transactions.fail()
    raise OperationalError(
        "the session's temporary objects were lost when the database recovered from a failure of DuckDB",
        sqlstate="55000",
        hint="This statement was not executed. Create the temporary objects again.",
    )


def explained(
    supervisor: Supervisor, running: Running, error: Exception, *, in_transaction: bool
) -> Exception:
    """Return what to report for an error of a statement during which the instance went down.

    in_transaction: the statement is a part of a transaction, which is now aborted whatever it has done.
    """
    if isinstance(error, Error) and not error.is_undone and not in_transaction:
        return error
    if running.was_decided and not in_transaction:
        return outcome_unknown()
    if isinstance(error, Error) and error.sqlstate not in ("XX000", "58030", "40001", "40003"):
        return error
    return error if error is supervisor.last_cause else supervisor.error()


def _close_instance(gateway: Gateway) -> None:
    """Close the old instance with all its connections, which releases the files once no result reads them."""
    ends_s = time.monotonic() + RELEASE_WAIT_S
    gateway.transactions.memory.attach(None, gateway.transactions.memory.setting)
    while True:
        for session in gateway.sessions.members():
            session.abort_for_restart()
        if duck.try_close(gateway.instance_in_any_state):
            break
        if time.monotonic() > ends_s:
            raise DirectoryInUseError("a statement that was canceled is still using the shard files")
        time.sleep(_POLL_S)
    gc.collect()  # The traceback of an error may refer to an Arrow stream.
