"""The drops of scratch objects in a DuckDB transaction are recorded, so that they can be repeated after a rollback.

`duck.py` reports the drops, and the owner of the transaction repeats them.
"""

from __future__ import annotations

from weakref import WeakKeyDictionary

_drops: WeakKeyDictionary[object, set[str]] = WeakKeyDictionary()


def start_recording(connection: object) -> None:
    """Record the drops on a connection from now on."""
    _drops[connection] = set()


def record(connection: object, sql: str) -> None:
    """Record a DROP … IF EXISTS, if the connection's drops are being recorded."""
    if (drops := _drops.get(connection)) is not None:
        drops.add(sql)


def stop_recording(connection: object) -> set[str]:
    """Stop recording, and return the recorded statements."""
    return _drops.pop(connection, set())
