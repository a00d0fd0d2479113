"""DuckDB's vacuum lets a checkpoint renumber rows under their key maps, so it is off except in `vacuuming`."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from . import duck


@contextmanager
def vacuuming(instance: duck.Connection) -> Iterator[None]:
    """Let the checkpoints of an instance renumber rows during the block. Raises errors.Error."""
    with duck.cursor(instance) as connection:
        duck.execute(connection, "RESET GLOBAL max_vacuum_tasks")
        try:
            yield
        finally:
            duck.execute(connection, "SET GLOBAL max_vacuum_tasks = 0")


def has_vacuum(connection: duck.Connection) -> bool:
    """Return whether checkpoints may renumber rows. Raises errors.Error."""
    return bool(duck.rows(connection, "SELECT system.main.current_setting('max_vacuum_tasks')")[0][0])
