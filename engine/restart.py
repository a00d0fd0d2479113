"""A database's DuckDB instance is restarted in place by running crash recovery.

The old instance is closed without writing anything. The new one attaches the shard files, replays the WAL and gets the
global settings again. Sessions, the catalog, prepared transactions and cluster membership survive. Open transactions
are aborted, and state that only DuckDB had is lost: temporary objects, attached databases and loaded extensions.

`storage/supervisor.py` decides when this runs, and blocks all other threads meanwhile.
"""

from __future__ import annotations

import gc
import time
from collections.abc import Callable

from .adapter import duck
from .errors import DirectoryInUseError
from .gateway.gateway import Gateway
from .storage.supervisor import RELEASE_WAIT_S

_POLL_S = 0.01


def restart(gateway: Gateway, recover: Callable[[], None]) -> None:
    """Abort the sessions' work, replace the DuckDB instance, and run crash recovery on the new one, once.

    `recover` attaches the shards, replays the WAL and creates the views. Raises errors.Error.
    """
    transactions = gateway.transactions
    for session in gateway.sessions.members():
        session.abort_for_restart()
    for store in list(transactions.stores.values()):
        with store.mutex:  # Wait for the logged commits to finish, so that the replay sees all of them.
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


def _close_instance(gateway: Gateway) -> None:
    """Abort the sessions' work and close the old DuckDB instance, to release the shard files.

    Raises DirectoryInUseError if a statement still uses them after `RELEASE_WAIT_S`.
    """
    deadline_s = time.monotonic() + RELEASE_WAIT_S
    gateway.transactions.memory.attach(None, gateway.transactions.memory.setting)
    while True:
        for session in gateway.sessions.members():
            session.abort_for_restart()
        if duck.try_close(gateway.instance_in_any_state):
            break
        if time.monotonic() > deadline_s:
            raise DirectoryInUseError("a statement that was canceled is still using the shard files")
        time.sleep(_POLL_S)
    gc.collect()  # The traceback of an error may refer to an Arrow stream.
