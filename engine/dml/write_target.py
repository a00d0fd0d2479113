"""A write target describes what a write can touch, and so must lock before it runs. `targets.py` computes it."""

from __future__ import annotations

from ..gateway.connections.locked_rows import LockedRows
from ..gateway.constraints.enforced_keys import Key, RowChange, TableKeys, Value
from ..lazy import dataclass

_NO_KEYS, _NO_CHANGE = TableKeys(), RowChange()


@dataclass(frozen=True, slots=True)
class WriteTarget(LockedRows):
    """A `WriteTarget` covers the rows of a table that a statement can read or write.

    `turn` is the placement chosen by round robin for `RoundRobinRows`. `breaks` has the constraints that duckraft
    enforces and the statement can violate. If there are any, `change` says what the statement does. `reads_tables` is
    False for a batch that needs no snapshot. `identified` has the identifying key and its values, if a narrowed write
    has locked single rows. `is_staged` says that the staging table already has the rows of an INSERT.
    """

    turn: int | None = None
    breaks: TableKeys = _NO_KEYS
    change: RowChange = _NO_CHANGE
    reads_tables: bool = True
    identified: tuple[Key, frozenset[Value]] | None = None
    is_staged: bool = False
