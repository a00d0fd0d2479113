"""Table locks keep DDL and the users of the same tables apart.

A transaction locks a table or view in INTENTION SHARED mode to read it and in INTENTION EXCLUSIVE mode to write it. DDL
locks what it changes in EXCLUSIVE mode, and tables whose rows must not change in SHARED mode. All of them also share
the catalog lock, which is taken exclusively for the few changes that can affect any table. The locks last until the
transaction ends. A READ COMMITTED query takes none.

A snapshot may be older than DDL on a table that its transaction had not locked yet. That table is refused with 40001.

Which tables a statement uses is decided in `executor/used_tables.py`, and for DDL in `ddl/lock_scope.py`.
"""

from __future__ import annotations

from collections.abc import Callable, Set
from functools import cached_property

from ...catalog.model import Catalog, Key
from ...errors import Reason, SerializationError
from ...lazy import dataclass
from ...transactions.lock_resources import CATALOG
from ...transactions.locks import Mode, Resource, relation
from ...transactions.transaction import Transaction

Lock = tuple[Resource, Mode]


@dataclass(frozen=True)
class Uses:
    """This lists the tables and views that a statement may read or write, and the other objects that it may call.

    `called` has macros, types, sequences and delta tables, which are not locked.
    """

    read: Set[Key] = frozenset()
    written: Set[Key] = frozenset()
    called: Set[Key] = frozenset()

    @cached_property
    def keys(self) -> Set[Key]:
        """Return the (schema, name) of every object that the statement reads, writes or calls."""
        return {*self.read, *self.written, *self.called}

    @cached_property
    def locks(self) -> list[Lock]:
        """Return the intention locks on the catalog and on the statement's tables, in the global lock order."""
        modes = dict.fromkeys(self.read, Mode.INTENTION_SHARED)
        modes |= dict.fromkeys(self.written, Mode.INTENTION_EXCLUSIVE)
        return _in_order(Mode.INTENTION_EXCLUSIVE, modes)


FindUses = Callable[[], Uses]
"""This returns the uses under the current catalog. It is called again after a wait, in case DDL has changed them."""


@dataclass(frozen=True, slots=True)
class DdlScope:
    """A `DdlScope` lists what a DDL statement must lock.

    `changed` has the objects that it creates, alters or drops, and `frozen` the tables whose rows must not change
    meanwhile. `is_global` means that it can affect any table, and so excludes all other transactions.
    """

    changed: Set[Key] = frozenset()
    frozen: Set[Key] = frozenset()
    is_global: bool = False

    @property
    def locks(self) -> list[Lock]:
        """Return the catalog lock and the exclusive or shared table locks of DDL, in the global lock order."""
        modes = dict.fromkeys(self.frozen, Mode.SHARED) | dict.fromkeys(self.changed, Mode.EXCLUSIVE)
        return _in_order(Mode.EXCLUSIVE if self.is_global else Mode.INTENTION_EXCLUSIVE, modes)

    def shards(self, catalog: Catalog | None) -> set[int] | None:
        """Return the shards of the locked tables, or None for all shards."""
        if self.is_global or catalog is None:
            return None
        return catalog.shards_of({*self.changed, *self.frozen})


def _in_order(catalog: Mode, modes: dict[Key, Mode]) -> list[Lock]:
    """Return the catalog lock followed by the table locks sorted by key, the order that all sessions use."""
    return [(CATALOG, catalog), *((relation(key), mode) for key, mode in sorted(modes.items()))]


def check_not_redefined(transaction: Transaction, uses: FindUses) -> None:
    """Raise SerializationError if DDL has changed an object of the statement since the transaction's snapshot."""
    if transaction.redefined and (stale := transaction.redefined.intersection(uses().keys)):
        raise SerializationError(
            f'could not serialize access due to concurrent DDL on "{min(stale)[1]}"',
            detail="The object was created, altered or dropped after the transaction took its snapshot.",
            hint="Retry the transaction.",
        ).because(Reason.CONCURRENT_DDL)
