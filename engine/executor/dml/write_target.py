"""A write target describes what a write can touch, and so must lock before it runs. `targets.py` computes it."""

from __future__ import annotations

from ...gateway.connections.locked_rows import LockedRows
from ...gateway.constraints.enforced_keys import RowChange, TableKeys
from ...lazy import dataclass

_NO_KEYS, _NO_CHANGE = TableKeys(), RowChange()


@dataclass(frozen=True, slots=True)
class WriteTarget(LockedRows):
    """A `WriteTarget` covers the rows of a table that a statement can read or write.

    `turn` is the placement chosen by round robin for `RoundRobinRows`. `breaks` has the constraints that duckraft
    enforces and the statement can violate. If there are any, `change` says what the statement does. `reads_tables` is
    False for a batch that needs no snapshot.
    """

    turn: int | None = None
    breaks: TableKeys = _NO_KEYS
    change: RowChange = _NO_CHANGE
    reads_tables: bool = True
