"""Single rows that a transaction has inserted, and that DuckDB gets when a statement may have to see them.

DuckDB takes as long for one row as for hundreds. So the rows of a loop inside BEGIN wait here for another kind of
statement, or for COMMIT. That leaves them to the logs if the transaction has changed nothing else.
Promises: a row waits only if its table takes it for certain: an error comes with the statement that causes it.
Leaves to others: which rows are plain (`running/dml/plain_rows.py`), and who brings them: whoever runs a statement
that is no such insert (`running/dispatch.py`).
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import field
from typing import TYPE_CHECKING

from ...lazy import dataclass
from ...sql.isolation import Isolation
from ...storage import duck
from ...storage.operations import Operation
from ...transactions.memtable import FLUSH_ROWS, NO_ROWS, PlainRow, PlainTable, insert_rows
from ...transactions.transaction import HeldPart, State

if TYPE_CHECKING:
    from .transactions import SessionTransactions

_LOOP = 3
"""After so many inserts in a row more will come. Only then it pays to ask whether their keys are new, if DuckDB has
other changes of the transaction."""


@dataclass(slots=True)
class _OwnKeys:
    """Those of the transaction in one shard of a table, which nobody else sees.

    highest: none that came by other statements is higher. inserted: those that came since.
    """

    highest: int
    inserted: set[int] = field(default_factory=set)


class HeldRows:
    """Those of a session's transaction that BEGIN began. Used by the thread of the session."""

    def __init__(self, transactions: SessionTransactions) -> None:
        self._transactions = transactions
        self._inserts = 0
        self._own: dict[str, _OwnKeys] = {}
        """By name of the shard's table."""

    def take(self, number: int, row: PlainRow, operation: Operation) -> bool:
        """Whether a row waits from now on; if not, DuckDB has those before it. Raises errors.Error.

        number: the database's shard. operation: what the log gets. The row's key is locked.
        """
        transaction = self._transactions.explicit
        self._inserts += 1
        if (
            transaction is None
            or transaction.isolation is Isolation.REPEATABLE_READ
            or (transaction.writers and self._inserts <= _LOOP)
            or not self._are_new(number, [row])
        ):
            self._own.clear()  # DuckDB is to insert this one.
            self._bring()
            return False
        part = transaction.held.setdefault(number, HeldPart())
        part.rows.append(row)
        part.operations.append(operation)
        if len(part.rows) >= FLUSH_ROWS:
            self._bring()
        return True

    def take_all(self, parts: Mapping[int, HeldPart]) -> bool:
        """As `take`, for the rows of one statement by shard: all of them wait, or none."""
        transaction = self._transactions.explicit
        if transaction is None or transaction.isolation is Isolation.REPEATABLE_READ:
            return False
        if not all(self._are_new(number, part.rows) for number, part in parts.items()):
            return False
        for number, part in parts.items():
            held = transaction.held.setdefault(number, HeldPart())
            held.rows += part.rows
            held.operations += part.operations
        if any(len(part.rows) >= FLUSH_ROWS for part in transaction.held.values()):
            self._bring()
        return True

    def bring(self) -> None:
        """Have DuckDB insert the rows: the next statement may have to see them. Raises errors.Error."""
        self.forget()
        self._bring()

    def forget(self) -> None:
        """The transaction changes otherwise than by single inserts, or is another one."""
        self._inserts = 0
        self._own.clear()

    def finish(self, *, rebuilds: bool = False) -> None:
        """The transaction is about to commit. Raises errors.Error.

        rebuilds: what it does is wanted as operations, also where no log is.
        """
        self.forget()
        transaction = self._transactions.explicit
        if transaction is None or not transaction.held:
            return
        if transaction.writers or self._transactions.keys.state().waiting:  # Checks look at DuckDB's rows.
            self._bring()
            return
        held, transaction.held = transaction.held, {}
        for number, part in held.items():
            self._transactions.leave_to_log(number, part.rows, part.operations, rebuilds=rebuilds)

    def _are_new(self, number: int, rows: Sequence[PlainRow]) -> bool:
        """Whether no row has their keys: neither a committed one, nor one of the transaction."""
        memtable = self._transactions.shared.stores[number].memtable
        if not memtable.are_new(rows):
            return False
        for row in rows:
            if row.table.key is None:
                continue
            own = self._own.get(row.table.name)
            if own is None:
                own = self._own[row.table.name] = _OwnKeys(self._highest(number, row.table))
            key = row.values[row.table.key]
            if key <= own.highest or key in own.inserted:
                return False
            own.inserted.add(key)
        return True

    def _highest(self, number: int, table: PlainTable) -> int:
        """No key that DuckDB has in the transaction is higher."""
        transaction = self._transactions.explicit
        writer = None if transaction is None else transaction.writers.get(number)
        if writer is None or not writer.changed:
            return NO_ROWS
        floor = writer.store.memtable.floor(table)
        found = duck.rows(writer.connection, table.highest_above, [floor])[0][0]
        return floor if found is None else int(found)

    def _bring(self) -> None:
        transaction = self._transactions.explicit
        if transaction is None or not transaction.held or transaction.state is not State.ACTIVE:
            return
        held, transaction.held = transaction.held, {}
        with self._transactions.atomic(sorted(held), is_certain=True) as writers:
            for number, part in held.items():
                insert_rows(writers[number].connection, part.rows)
                for operation in part.operations:
                    writers[number].record(operation)
