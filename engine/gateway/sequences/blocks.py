"""Sequences are made durable by reserving blocks of values in the catalog.

A value is exposed when a row that contains it commits, or when it is returned to the user. Before either, `settle`
checks each sequence, and saves a new block in the catalog if the sequence has left its block. One save thus covers a
thousand values, or any number that a single statement draws. Unless a sequence cycles, a block is at most a hundredth
of its remaining range, so that crashes do not exhaust it.

An exposed value is never issued again after a crash, unless the sequence cycles or was reset by `setval`. A crash loses
the rest of the block, which leaves a gap. A clean shutdown leaves none. `ddl/sequences.py` creates and drops
sequences.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from contextlib import closing, suppress
from dataclasses import replace
from functools import partial
from typing import Protocol

from ...adapter import duck
from ...catalog.catalogs import Catalogs
from ...catalog.model import Catalog
from ...catalog.objects import Sequence
from ...catalog.standby import standby_write_error
from ...errors import Error
from ...parser.sequences import may_advance_sequence, sequence_names
from ...transactions.transactions import Transactions
from ...types import fold, fold_sql, quote_identifier, quote_string
from ..default_database import HOME
from ..shards.write_counters import WriteLock

BLOCK_SIZE = 1000
"""One save of the catalog reserves at most this many values ahead."""

_Key = tuple[str, str]
_PREPARES = re.compile(r"\bprepare\b", re.IGNORECASE)


class _Host(Protocol):
    """This is the part of the gateway that sequences use."""

    catalogs: Catalogs
    transactions: Transactions
    write_lock: WriteLock

    @property
    def catalog(self) -> Catalog:
        """Return the current catalog."""

    @property
    def instance(self) -> duck.Connection:
        """Return the root connection of the DuckDB instance. Raises errors.Error while the instance is down."""

    def internal_connection(self) -> closing[duck.Connection]:
        """Return a new connection for internal queries. Any thread may call this at any time."""


class SequenceBlocks:
    """This class manages a database's gateway sequences and their blocks. `make` and `drop` need the write lock."""

    def __init__(self, gateway: _Host) -> None:
        self._gateway = gateway
        self._blocks: dict[_Key, tuple[int, int]] = {}
        """This maps each sequence to the first and last value of the block that is reserved in the catalog."""
        self._advances_implicitly = False
        """This is true if a view, macro, prepared statement or temporary table may advance a sequence implicitly."""

    def record_ddl(self, sql: str) -> None:
        """If the DDL of a view, macro or table may advance a sequence, assume from now on that any statement may."""
        self._advances_implicitly = self._advances_implicitly or may_advance_sequence(sql)

    def may_advance(self, sql: str) -> bool:
        """Return whether a statement may advance a sequence, other than through a sharded table's default."""
        if not self._gateway.catalog.sequences:
            return False
        if may_advance_sequence(sql):
            self._advances_implicitly = self._advances_implicitly or _PREPARES.search(sql) is not None
            return True
        return self._advances_implicitly

    def reject_advancing(self, sql: str) -> None:
        """Raise OperationalError if a statement on a standby would advance a catalog sequence."""
        if may_advance_sequence(sql) and self.advances_any(sql):
            raise standby_write_error()

    def advances_any(self, sql: str) -> bool:
        """Return whether the SQL passes the name of a catalog sequence to `nextval` or `setval`."""
        named = {fold(name[-1]) for name in (*sequence_names(sql), *sequence_names(sql, "setval"))}
        return any(sequence.key[1] in named for sequence in self._gateway.catalog.sequences)

    def restore(self) -> None:
        """Create the catalog's sequences in DuckDB, each continuing after its reserved values. Raises errors.Error."""
        for sequence in self._gateway.catalog.sequences:
            self.make(sequence)
            self.skip_block(sequence)

    def make(self, sequence: Sequence) -> None:
        """Create a catalog sequence at the gateway, with its comments. Raises errors.Error."""
        duck.execute(self._gateway.instance, sequence.sql)
        for comment in self._gateway.catalog.comments:
            if comment.is_about("SEQUENCE", *sequence.key):
                duck.execute(self._gateway.instance, comment.sql)

    def skip_block(self, sequence: Sequence) -> None:
        """Advance a sequence past its durably reserved values, any of which may have been issued.

        Raises errors.Error.
        """
        name = ".".join(map(quote_identifier, (sequence.schema, sequence.name)))
        if sequence.reserved is None and sequence.first is not None:
            duck.execute(
                self._gateway.instance, f"SELECT setval({quote_string(name)}, {sequence.first}, false)"
            )
        elif sequence.reserved is not None:
            duck.execute(self._gateway.instance, f"SELECT setval({quote_string(name)}, {sequence.reserved})")
            self._blocks[sequence.key] = (sequence.reserved, sequence.reserved)

    def drop(self, sequence: Sequence) -> None:
        """Drop from the gateway a sequence that is no longer in the catalog. Raises errors.Error."""
        name = f"{HOME}.{quote_identifier(sequence.schema)}.{quote_identifier(sequence.name)}"
        duck.execute(self._gateway.instance, f"DROP SEQUENCE IF EXISTS {name}")
        self.forget(sequence)

    def forget(self, sequence: Sequence) -> None:
        """Forget the reserved range of values of a sequence that was dropped or replaced."""
        self._blocks.pop(sequence.key, None)

    def settle(self) -> None:
        """Durably reserve a new range for each sequence that has left its own, so that a crash reissues no value.

        Raises errors.Error.
        """
        if not self._gateway.catalog.sequences or not self._needed_blocks():
            return
        with self._gateway.write_lock:
            blocks = self._needed_blocks()
            if blocks and self._gateway.catalog.standby is not None:
                # A view or macro has drawn a value. Fail this statement, but not the following ones.
                self._blocks.update({key: (last, last) for key, (last, _) in blocks.items()})
                raise standby_write_error()
            reserved = {key: last for key, (_, last) in blocks.items()}
            self._gateway.catalogs.amend(lambda catalog: _with_reservations(catalog, reserved))
            self._blocks.update(blocks)

    def has_reserved(self, name: str, values: Iterable[int]) -> bool:
        """Return whether these values are all in the durably reserved block of the sequence with this bare name."""
        keys = [sequence.key for sequence in self._gateway.catalog.sequences if sequence.key[1] == fold(name)]
        block = self._blocks.get(keys[0]) if len(keys) == 1 else None
        return block is not None and all(min(block) <= value <= max(block) for value in values)

    def with_reserved(self, catalog: Catalog) -> Catalog:
        """Return a catalog updated with the sequence values that other sessions have reserved since it was built."""
        known = self._gateway.catalog.sequences
        return _with_reservations(
            catalog, {sequence.key: sequence.reserved for sequence in known if sequence.reserved is not None}
        )

    def give_back(self) -> None:
        """Release the reserved but unused sequence values at shutdown, to leave no gap. Errors are ignored."""
        if not self._blocks or self._gateway.catalog.standby is not None:
            return
        with self._gateway.write_lock, suppress(Error):
            drawn = _with_reservations(self._gateway.catalog, {key: last for key, last, *_ in self._states()})
            if drawn != self._gateway.catalog:
                self._gateway.catalogs.publish(drawn)

    def trim_reservations(self) -> tuple[Sequence, ...]:
        """Return the sequences, each reserved only up to its last drawn value, and forget the reserved ranges.

        A session that draws more must reserve again before exposing it. The caller holds the write lock. Raises
        errors.Error.
        """
        self._blocks.clear()
        drawn = {key: last for key, last, *_ in self._states()}
        return _with_reservations(self._gateway.catalog, drawn).sequences

    def _needed_blocks(self) -> dict[_Key, tuple[int, int]]:
        """Return a new block for each sequence whose last value is outside its reserved block."""
        blocks: dict[_Key, tuple[int, int]] = {}
        for key, last, lowest, highest, step, cycles in self._states():
            block = self._blocks.get(key)
            if block is None or not min(block) <= last <= max(block):
                left = ((highest if step > 0 else lowest) - last) // step
                count = BLOCK_SIZE if cycles else min(BLOCK_SIZE, left // 100)
                blocks[key] = (last, max(lowest, min(highest, last + count * step)))
        return blocks

    def _states(self) -> list[tuple[_Key, int, int, int, int, bool]]:
        """Return (key, last value, minimum, maximum, step, cycles) for each sequence that has been used."""
        with self._gateway.internal_connection() as connection:
            query = partial(
                duck.rows,
                connection,
                f"SELECT {fold_sql('schema_name')}, {fold_sql('sequence_name')}, last_value,"
                " min_value, max_value, increment_by, cycle"
                f" FROM system.main.duckdb_sequences() WHERE database_name = '{HOME}' AND last_value IS NOT NULL",
            )
            # The statement may already have committed.
            found = self._gateway.transactions.memory.run_small(query)
        return [
            ((schema, name), last, low, high, step, cycles)
            for schema, name, last, low, high, step, cycles in found
        ]


def _with_reservations(catalog: Catalog, reserved: dict[_Key, int]) -> Catalog:
    """Return a copy of the catalog in which each given sequence is reserved up to the given value."""
    changed = tuple(
        replace(known, reserved=reserved[known.key], first=None) if known.key in reserved else known
        for known in catalog.sequences
    )
    return replace(catalog, sequences=changed)
