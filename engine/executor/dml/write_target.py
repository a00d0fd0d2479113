"""What a change writes, as far as it is known before it runs: what its transaction locks.

Leaves to others: finding it (`targets.py`).
"""

from __future__ import annotations

from ...gateway.connections.locked_rows import LockedRows
from ...gateway.constraints.enforced_keys import RowChange, TableKeys
from ...lazy import dataclass

_NO_KEYS, _NO_CHANGE = TableKeys(), RowChange()


@dataclass(frozen=True, slots=True)
class WriteTarget(LockedRows):
    """The rows of a table that a statement can read or write.

    turn: the placement that takes the rows, if they are `DealtRows`. breaks: the constraints that duckraft enforces and
    the statement can violate; if there are any, change: what it does. reads_tables: False if it is a batch that needs
    no snapshot.
    """

    turn: int | None = None
    breaks: TableKeys = _NO_KEYS
    change: RowChange = _NO_CHANGE
    reads_tables: bool = True
