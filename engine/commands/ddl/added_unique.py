"""ALTERs that add a unique key to a table with indexes: DuckDB refuses the constraint there, so an index keeps it.

    ADD [COLUMN] name type … [CONSTRAINT c] UNIQUE
    ADD [CONSTRAINT c] UNIQUE (name, …)

Promises: the index has the name that PostgreSQL gives the constraint.
Leaves to others: running it between what drops the other indexes and what makes them again (`index_detachment.py`).
"""

from __future__ import annotations

from ...catalog.model import Table
from ...gateway.composed import Composed
from ...gateway.shards.names import shard_table
from ...lazy import dataclass
from ...parser.alter import Action, Alteration
from ...parser.constraints import UniqueClause, unique_in
from ...types import quote_identifier


@dataclass(frozen=True, slots=True)
class AddedUnique:
    """A unique key that an ALTER TABLE adds. adds_column: whether it adds the column as well."""

    table: Table
    clause: UniqueClause
    adds_column: bool

    def on_shard(self, number: int, statement: Composed) -> list[Composed]:
        """What adds it to a shard of the table as an index. statement: the user's for this shard."""
        name = self.clause.name or "_".join([self.table.name, *self.clause.columns, "key"])
        columns = ", ".join(map(quote_identifier, self.clause.columns))
        index = (
            f"CREATE UNIQUE INDEX {quote_identifier(name)} ON {shard_table(self.table, number)} ({columns})"
        )
        made = Composed(((index, None),))
        return [_without(statement, self.clause), made] if self.adds_column else [made]


def added_unique(table: Table, alteration: Alteration) -> AddedUnique | None:
    """Return the unique key that an ALTER TABLE adds, if any."""
    clause = unique_in(alteration.item) if alteration.item else None
    return None if clause is None else AddedUnique(table, clause, alteration.action is Action.ADD_COLUMN)


def _without(statement: Composed, clause: UniqueClause) -> Composed:
    """The statement without the words between two places of the user's text."""
    pieces: list[tuple[str, int | None]] = []
    for text, offset in statement.pieces:
        if offset is not None and offset <= clause.start < offset + len(text):
            pieces.append((text[: clause.start - offset], offset))
            pieces.append((text[clause.end - offset :], clause.end))
        else:
            pieces.append((text, offset))
    return Composed(tuple(pieces))
