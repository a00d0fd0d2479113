"""A unique key is added to an indexed table as a unique index, since DuckDB refuses the constraint there.

    ADD [COLUMN] name type … [CONSTRAINT c] UNIQUE
    ADD [CONSTRAINT c] UNIQUE (name, …)

The index has the name that PostgreSQL gives the constraint. `index_detachment.py` drops the other indexes beforehand
and recreates them afterwards.
"""

from __future__ import annotations

from ..adapter.composed_sql import ComposedSql
from ..catalog.objects import Table
from ..gateway.shards.names import shard_table
from ..lazy import dataclass
from ..parser.alter import Action, Alteration
from ..parser.constraints import UniqueClause, unique_in
from ..types import quote_identifier


@dataclass(frozen=True, slots=True)
class AddedUnique:
    """This is a unique key that an ALTER TABLE adds. `adds_column` says whether it adds the column as well."""

    table: Table
    clause: UniqueClause
    adds_column: bool

    def on_shard(self, number: int, statement: ComposedSql) -> list[ComposedSql]:
        """Return the statements that add the key to a shard as an index.

        `statement` is the user's ALTER for that shard.
        """
        name = self.clause.name or "_".join([self.table.name, *self.clause.columns, "key"])
        columns = ", ".join(map(quote_identifier, self.clause.columns))
        index = (
            f"CREATE UNIQUE INDEX {quote_identifier(name)} ON {shard_table(self.table, number)} ({columns})"
        )
        made = ComposedSql(((index, None),))
        return [_without(statement, self.clause), made] if self.adds_column else [made]


def added_unique(table: Table, alteration: Alteration) -> AddedUnique | None:
    """Return the unique key that an ALTER TABLE adds, if any."""
    clause = unique_in(alteration.item) if alteration.item else None
    return None if clause is None else AddedUnique(table, clause, alteration.action is Action.ADD_COLUMN)


def _without(statement: ComposedSql, clause: UniqueClause) -> ComposedSql:
    """Return `statement` with the text of `clause` removed."""
    pieces: list[tuple[str, int | None]] = []
    for text, offset in statement.pieces:
        if offset is not None and offset <= clause.start < offset + len(text):
            pieces.append((text[: clause.start - offset], offset))
            pieces.append((text[clause.end - offset :], clause.end))
        else:
            pieces.append((text, offset))
    return ComposedSql(tuple(pieces))
