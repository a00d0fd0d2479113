"""How far sequences have come, kept in the catalog by blocks.

A value is out when a row that holds it is committed on a shard, or is given to the user. Before either, `settle` looks
how far each sequence has come and, where that is beyond its block, saves a new block in the catalog. So one save of the
catalog is enough for a thousand values, and for any number that one statement draws. Of a sequence that ends, a block
is a hundredth of what is left at most, so that crashes do not use it up.
Promises: a value that was out is not given out again after a crash, unless the sequence cycles or was set back by
`setval`; what was left of the block is lost, which leaves a gap. Closing the database leaves none.
Leaves to others: making and dropping sequences (`commands/ddl/sequences.py`).
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from ..catalog.model import Catalog, Sequence
from ..catalog.standby import takes_no_changes
from ..errors import Error
from ..parser.sequences import draws, sequence_names
from ..storage import duck
from ..types import quote_identifier, quote_string
from .home import HOME

if TYPE_CHECKING:
    from .gateway import Gateway

BLOCK = 1000
"""How many values one save of the catalog reserves at most."""

_Key = tuple[str, str]
_PREPARES = re.compile(r"\bprepare\b", re.IGNORECASE)


class SequenceBlocks:
    """Those of one database, and its sequences at the gateway. Whoever makes or hides one holds the write lock."""

    def __init__(self, gateway: Gateway) -> None:
        self._gateway = gateway
        self._blocks: dict[_Key, tuple[int, int]] = {}
        """By sequence, the first and the last value of the block that is reserved in the catalog."""
        self._draws_unseen = False
        """Whether a view, macro, prepared statement or temporary table may draw from a sequence without saying so."""

    def note_definition(self, sql: str) -> None:
        """A statement has defined what others may use without naming a sequence that it draws from."""
        self._draws_unseen = self._draws_unseen or draws(sql)

    def may_draw(self, sql: str) -> bool:
        """Whether a statement may have drawn from a sequence by itself, not by the default of a sharded table."""
        if not self._gateway.catalog.sequences:
            return False
        if draws(sql):
            self._draws_unseen = self._draws_unseen or _PREPARES.search(sql) is not None
            return True
        return self._draws_unseen

    def refuse_draws(self, sql: str) -> None:
        """Raise OperationalError if a statement of a standby names a sequence of the catalog to move it on."""
        if draws(sql) and self.advances_any(sql):
            raise takes_no_changes()

    def advances_any(self, sql: str) -> bool:
        """Whether a text gives `nextval` or `setval` the name of a sequence of the catalog."""
        named = {name[-1].lower() for name in (*sequence_names(sql), *sequence_names(sql, "setval"))}
        return any(sequence.key[1] in named for sequence in self._gateway.catalog.sequences)

    def restore(self) -> None:
        """Make the sequences of the catalog at the gateway, each behind its last block. Raises errors.Error."""
        for sequence in self._gateway.catalog.sequences:
            self.make(sequence)
            self.pass_block(sequence)

    def make(self, sequence: Sequence) -> None:
        """Make a sequence of the catalog at the gateway, with its comments. Raises errors.Error."""
        duck.execute(self._gateway.instance, sequence.sql)
        for comment in self._gateway.catalog.comments:
            if comment.is_about("SEQUENCE", *sequence.key):
                duck.execute(self._gateway.instance, comment.sql)

    def pass_block(self, sequence: Sequence) -> None:
        """Have a sequence go on behind its last block, of which anybody may have values. Raises errors.Error."""
        name = ".".join(map(quote_identifier, (sequence.schema, sequence.name)))
        if sequence.reserved is None and sequence.first is not None:
            duck.execute(
                self._gateway.instance, f"SELECT setval({quote_string(name)}, {sequence.first}, false)"
            )
        elif sequence.reserved is not None:
            duck.execute(self._gateway.instance, f"SELECT setval({quote_string(name)}, {sequence.reserved})")
            self._blocks[sequence.key] = (sequence.reserved, sequence.reserved)

    def hide(self, sequence: Sequence) -> None:
        """Take a sequence away at the gateway that the catalog has no more. Raises errors.Error."""
        name = f"{HOME}.{quote_identifier(sequence.schema)}.{quote_identifier(sequence.name)}"
        duck.execute(self._gateway.instance, f"DROP SEQUENCE IF EXISTS {name}")
        self.forget(sequence)

    def forget(self, sequence: Sequence) -> None:
        """A sequence is gone, or another one has its name: what was reserved of it counts no more."""
        self._blocks.pop(sequence.key, None)

    def settle(self) -> None:
        """Have every value that was drawn so far reserved in the catalog file. Raises errors.Error if that fails."""
        if not self._gateway.catalog.sequences or not self._beyond():
            return
        with self._gateway.write_lock:
            blocks = self._beyond()
            if blocks and self._gateway.catalog.standby is not None:
                # By a view or a macro. The statement fails; the next ones have drawn nothing.
                self._blocks.update({key: (last, last) for key, (last, _) in blocks.items()})
                raise takes_no_changes()
            reserved = {key: last for key, (_, last) in blocks.items()}
            self._gateway.catalogs.amend(lambda catalog: _reserving(catalog, reserved))
            self._blocks.update(blocks)

    def has_reserved(self, name: str, values: Iterable[int]) -> bool:
        """Return whether values that were drawn from the sequence of this unqualified name need no `settle`."""
        keys = [one.key for one in self._gateway.catalog.sequences if one.key[1] == name.lower()]
        block = self._blocks.get(keys[0]) if len(keys) == 1 else None
        return block is not None and all(min(block) <= value <= max(block) for value in values)

    def with_reserved(self, catalog: Catalog) -> Catalog:
        """A catalog that was made before others may have drawn, with what is reserved by now."""
        known = self._gateway.catalog.sequences
        return _reserving(catalog, {one.key: one.reserved for one in known if one.reserved is not None})

    def give_back(self) -> None:
        """Before the database closes: reserve no more than was drawn. What cannot be saved stays reserved."""
        if not self._blocks or self._gateway.catalog.standby is not None:
            return
        with self._gateway.write_lock, suppress(Error):
            drawn = _reserving(self._gateway.catalog, {key: last for key, last, *_ in self._states()})
            if drawn != self._gateway.catalog:
                self._gateway.catalogs.publish(drawn)

    def as_drawn(self) -> tuple[Sequence, ...]:
        """The sequences, each reserved as far as it was drawn. Who has drawn more since reserves it before it is out.

        The caller holds the write lock. Raises errors.Error.
        """
        self._blocks.clear()
        drawn = {key: last for key, last, *_ in self._states()}
        return _reserving(self._gateway.catalog, drawn).sequences

    def _beyond(self) -> dict[_Key, tuple[int, int]]:
        """The new block of each sequence that has come to the end of its old one."""
        blocks: dict[_Key, tuple[int, int]] = {}
        for key, last, lowest, highest, step, cycles in self._states():
            block = self._blocks.get(key)
            if block is None or not min(block) <= last <= max(block):
                left = ((highest if step > 0 else lowest) - last) // step
                count = BLOCK if cycles else min(BLOCK, left // 100)
                blocks[key] = (last, max(lowest, min(highest, last + count * step)))
        return blocks

    def _states(self) -> list[tuple[_Key, int, int, int, int, bool]]:
        """(key, last value, lowest, highest, step, whether it cycles) of each sequence that was drawn from."""
        with self._gateway.asking(about_rows=False) as connection:
            ask = partial(
                duck.rows,
                connection,
                "SELECT system.main.lower(schema_name), system.main.lower(sequence_name), last_value,"
                " min_value, max_value, increment_by, cycle"
                f" FROM system.main.duckdb_sequences() WHERE database_name = '{HOME}' AND last_value IS NOT NULL",
            )
            found = self._gateway.transactions.memory.run_small(ask)  # Its statement may have committed.
        return [
            ((schema, name), last, low, high, step, cycles)
            for schema, name, last, low, high, step, cycles in found
        ]


def _reserving(catalog: Catalog, reserved: dict[_Key, int]) -> Catalog:
    changed = tuple(
        replace(known, reserved=reserved[known.key], first=None) if known.key in reserved else known
        for known in catalog.sequences
    )
    return replace(catalog, sequences=changed)
