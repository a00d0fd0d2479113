"""Short lists of plain rows: `INSERT INTO t VALUES (1, 'a'), (2, 'b')`, committed by the logs of their shards.

The general road has each shard's DuckDB insert its rows in a transaction of its own: for five rows on five shards that
takes as long as for thousands. Promises: all rows or none, as there; what is not certain is left to that road.
Leaves to others: which rows are plain (`plain_rows.py`), long lists (`listed_rows.py`).
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from decimal import Decimal
from typing import Any

from ...gateway.connections.locked_rows import PinnedKey, lock_order
from ...gateway.recording import recording
from ...lazy import dataclass
from ...results.result import Result
from ...sql.fingerprint import lately, literal_value
from ...storage.operations import Operation
from ...transactions.memtable import FLUSH_ROWS, PlainRow
from ...transactions.transaction import HeldPart, State
from ...types import Parameters
from ..context import Context
from .pinned import MOST_KEYS
from .plain_rows import PlainTarget, PlainTargets
from .write_target import WriteTarget

_VALUE = r"(?:-?0|'\?'|\?|\$\d++|(?i:null))"
_ROW = rf"\(\s*+{_VALUE}(?>\s*+,\s*+{_VALUE})*+\s*+\)"
_LIST = re.compile(
    rf"(\s*+INSERT\s++INTO\s++[^\s()]++\s*+(?>\([^()]*+\)\s*+)?+VALUES)\s*+({_ROW}(?>\s*+,\s*+{_ROW})++)\s*+;?+\s*+",
    re.IGNORECASE,
)
_TOKEN = re.compile(rf"\(|{_VALUE}")


@dataclass(slots=True)
class _Part:
    """The rows of one shard, and the values that they were given as."""

    rows: list[PlainRow]
    values: list[Any]


def run_list(context: Context, sql: str, parameters: Parameters) -> Result | None:
    """Run an INSERT of a short list of plain rows; None if it is none. Raises errors.Error."""
    transactions = context.connections.transactions
    is_open = transactions.current is None or transactions.current.state is State.ACTIVE
    if isinstance(parameters, Mapping) or not is_open:
        return None
    found = lately(sql)
    listed = None if found is None else _LIST.fullmatch(found[0])
    if found is None or listed is None:
        return None
    with recording() as recorder, transactions.changing(sql) as transaction:
        transaction.check_may_write("INSERT")
        transactions.lock_catalog()
        head, text = listed.groups()
        target = context.gateway.shared(PlainTargets).find(head)
        rows = None if target is None or target.table.kept_keys else _rows(text, found[1], parameters or ())
        if target is None or rows is None or not _write(context, target, head, rows):
            transaction.is_counted = not transaction.implicit
            return None
        context.execution.periods = recorder.periods
    return Result((), f"INSERT 0 {len(rows)}", rowcount=len(rows))


def _write(context: Context, target: PlainTarget, head: str, rows: Sequence[Sequence[Any]]) -> bool:
    """Have the transaction commit the rows; False, and nothing is done, if not all are plain. Raises errors.Error."""
    placed = _placed(target, rows) if len(rows) <= FLUSH_ROWS else None
    if placed is None:
        return False
    parts, keys = placed
    transactions = context.connections.transactions
    ordered = tuple(sorted(keys, key=lock_order)) if len(keys) <= MOST_KEYS else None
    transactions.lock([WriteTarget(target.table, tuple(sorted(parts)), ordered)])
    operations = {number: _operation(head, len(rows[0]), part.values) for number, part in parts.items()}
    if transactions.explicit is not None:
        is_taken = transactions.held.take_all(
            {number: HeldPart(part.rows, [operations[number]]) for number, part in parts.items()}
        )
    else:
        is_taken = transactions.write_rows({number: part.rows for number, part in parts.items()}, operations)
    if not is_taken:
        return False
    context.execution.shards = set(parts)
    return True


def _rows(text: str, literals: Sequence[str], parameters: Sequence[Any]) -> list[list[Any]] | None:
    """The values of a list; None if they are not as many in each row, or not as many as there are parameters."""
    given, written = iter(parameters), iter(literals)
    rows: list[list[Any]] = []
    numbered: set[int] = set()
    try:
        for token in _TOKEN.findall(text):
            if token == "(":
                rows.append([])
            elif token[0] == "$":
                number = int(token[1:])
                numbered.add(number)
                rows[-1].append(parameters[number - 1])
            else:
                rows[-1].append(_value(token, given, written))
    except (StopIteration, IndexError):
        return None
    is_even = all(len(row) == len(rows[0]) for row in rows)
    has_all = numbered == set(range(1, len(parameters) + 1)) if numbered else next(given, rows) is rows
    return rows if is_even and has_all else None


def _value(token: str, given: Iterator[Any], written: Iterator[str]) -> Any:
    if token == "?":
        return next(given)
    if token[0] in "nN":
        return None
    value: Any = literal_value(next(written))
    if token[0] != "-":
        return value
    return value.copy_negate() if isinstance(value, Decimal) else -value  # `-` rounds decimals to 28 digits.


def _placed(
    target: PlainTarget, rows: Sequence[Sequence[Any]]
) -> tuple[dict[int, _Part], set[PinnedKey]] | None:
    """The rows by shard of the database, and what they are locked by; None if one is not plain."""
    if len(rows[0]) != len(target.columns) or not target.key:
        return None  # Rows without a shard key go to one shard: `dealt.py`.
    parts: dict[int, _Part] = {}
    keys: set[PinnedKey] = set()
    for values in rows:
        place = target.place(values)
        row = None if place is None else target.row(place[0], values)
        if place is None or row is None:
            return None
        keys.add(place)
        part = parts.setdefault(place[0], _Part([], []))
        part.rows.append(row)
        part.values += values
    return parts, keys


def _operation(head: str, width: int, values: Sequence[Any]) -> Operation:
    """The INSERT of one shard's rows, for its log."""
    row = f"({', '.join('?' * width)})"
    return Operation(f"{head} {', '.join([row] * (len(values) // width))}", values, head=len(head) + 1)
