"""The runner transfers values between two databases, and reports which arrived unchanged.

A plain DuckDB supplies the expected values. If a transfer fails, bisection finds the rejected values, and the others
are transferred without them.
"""

from __future__ import annotations

import tempfile
from collections import Counter, deque
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

import duckdb

from duckraft.engine.database import Database
from tests.engine.gateway.support import rows

from .data_types import DataType
from .paths import Transfer, TransferMethod, run

_MAX_REJECTIONS = 20
"""After this many rejected values, the rest of a batch is not tried."""
_ROWS_PER_INSERT = 200
"""One INSERT has at most this many values."""

TextRows = list[tuple[int, str | None]]


@dataclass
class Outcome:
    """This class counts the values that arrived unchanged (`equal`), and the rejected ones by SQLSTATE.

    `wrong` lists (SQL value, expected text, actual text).
    """

    equal: int = 0
    refused: Counter[str] = field(default_factory=Counter)
    wrong: list[tuple[str, str | None, str | None]] = field(default_factory=list)
    reasons: dict[str, str] = field(default_factory=dict)

    def __str__(self) -> str:
        if self.wrong:
            return f"WRONG ({len(self.wrong)})"
        refused = ", ".join(f"{state} ({count})" for state, count in self.refused.items())
        return f"refused {refused}" if refused else "equal"


@dataclass(frozen=True)
class Load:
    """This class holds a database whose table `t` has these values. `text` has their expected texts by ID."""

    kind: DataType
    values: Sequence[str]
    database: Database
    told: TextRows


@contextmanager
def loaded(kind: DataType, values: Sequence[str], sharding: str = "") -> Iterator[Load]:
    """Yield a source database with the values in its table `t`, for any number of transfers.

    `sharding` is the table's sharding clause, which may use the column `id`.
    """
    text = _expected(kind, values)
    with Database.open(shards=2, threads=1) as database:
        with database.session() as session:
            run(session, f"CREATE TABLE t (id INTEGER, v {kind.sql}) {sharding}")
            for insert in _inserts(values):
                run(session, insert)
        yield Load(kind, values, database, text)


def round_trip(kind: DataType, values: Sequence[str], method: TransferMethod, sharding: str = "") -> Outcome:
    """Load values into a new database, transfer them to another, and return how they compare."""
    with loaded(kind, values, sharding) as load:
        return send(load, method)


def send(load: Load, method: TransferMethod) -> Outcome:
    """Transfer the loaded values and return how they compare, bisecting any batch that fails as a whole."""
    outcome = Outcome()
    try:
        _send(load, method, outcome)
        return outcome
    except Exception as error:
        waiting = deque(_halves(load.values, error, outcome))
    while waiting and sum(outcome.refused.values()) < _MAX_REJECTIONS:
        batch = waiting.popleft()
        try:
            with loaded(load.kind, batch) as part:
                _send(part, method, outcome)
        except Exception as error:
            waiting += _halves(batch, error, outcome)
    return outcome


def _halves(batch: Sequence[str], error: Exception, outcome: Outcome) -> Sequence[Sequence[str]]:
    """Return the halves of a failed batch to retry, or count a single value as rejected.

    An error without an SQLSTATE is raised again.
    """
    state = getattr(error, "sqlstate", None)
    if state is None:
        raise error
    if len(batch) > 1:
        middle = len(batch) // 2
        return batch[:middle], batch[middle:]
    outcome.refused[state] += 1
    outcome.reasons.setdefault(state, f"{batch[0]}: {error}")
    return ()


def _send(load: Load, method: TransferMethod, outcome: Outcome) -> None:
    with tempfile.TemporaryDirectory() as folder, Database.open(shards=3, threads=1) as target:
        transfer = Transfer(load.database, target, Path(folder), load.kind.sql)
        method(transfer)
        with target.session() as session:
            found: dict[int, str | None] = dict(rows(session, _comparison_query(load.kind)))
    for value, (number, text) in zip(load.values, load.told, strict=True):
        refusal = transfer.refused.get(number)
        if refusal is not None and number not in found:
            outcome.refused[refusal.state] += 1
            outcome.reasons.setdefault(refusal.state, f"{value}: {refusal.message}")
            continue
        actual = found.pop(number, "no row")
        if actual == text:
            outcome.equal += 1
        else:
            outcome.wrong.append((value, text, actual))
    outcome.wrong += (("no value", None, text) for text in found.values())


def _inserts(values: Sequence[str]) -> list[str]:
    return [
        "INSERT INTO t VALUES "
        + ", ".join(
            f"({start + number}, {value})"
            for number, value in enumerate(values[start : start + _ROWS_PER_INSERT])
        )
        for start in range(0, len(values), _ROWS_PER_INSERT)
    ]


def _comparison_query(kind: DataType) -> str:
    return f"SELECT id, {kind.tell('v')} FROM t ORDER BY id"


def _expected(kind: DataType, values: Sequence[str]) -> TextRows:
    with duckdb.connect(config={"threads": 1}) as plain:
        plain.execute(f"CREATE TABLE t (id INTEGER, v {kind.sql})")
        for insert in _inserts(values):
            plain.execute(insert)
        return [(number, text) for number, text in plain.execute(_comparison_query(kind)).fetchall()]
