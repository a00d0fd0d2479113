"""CREATE INDEX without a name, which gets the one that PostgreSQL would give it."""

from __future__ import annotations

from itertools import count
from typing import TYPE_CHECKING

from duckraft.engine.gateway.composed import Composed, in_statement
from duckraft.engine.results.result import Result
from duckraft.engine.sql.classify import StatementKind
from duckraft.engine.sql.names import name_at
from duckraft.engine.sql.reader import Reader
from duckraft.engine.types import Parameters, quote_identifier

from .statement import Statement, refuse_parameters

if TYPE_CHECKING:
    from ..state import ClientState


class CreateUnnamedIndex(Statement):
    """place: the offset at which the name belongs. stem: the name, unless another index has that."""

    kind = StatementKind.CREATE_INDEX

    def __init__(self, state: ClientState, sql: str, place: int, stem: str) -> None:
        self._state = state
        self._sql = sql
        self._place = place
        self._stem = stem

    def run(self, parameters: Parameters = None) -> Result:
        """Make it under the first name that is free."""
        refuse_parameters(parameters)
        taken = {
            name for (name,) in self._state.run("SELECT lower(index_name) FROM duckdb_indexes()").fetchall()
        }
        name = next(one for number in count() if (one := f"{self._stem}{number or ''}").lower() not in taken)
        sql, place = self._sql, self._place
        composed = Composed(((sql[:place], 0), (f"{quote_identifier(name)} ", None), (sql[place:], place)))
        with in_statement(composed):
            return self._state.run(composed.sql)


def find_unnamed_index(state: ClientState, sql: str) -> Statement | None:
    """The one in `sql`; None for another statement."""
    reader = Reader(sql)
    on = 3 if reader.word(1) == "UNIQUE" else 2
    found = (
        name_at(reader.lexemes, on + 1) if (reader.word(on - 1), reader.word(on)) == ("INDEX", "ON") else None
    )
    closing = reader.closing(found[1]) if found is not None and reader.symbol(found[1]) == "(" else None
    if found is None or closing is None:
        return None
    spans = reader.listed(found[1] + 1, closing)
    parts = ("expr" if reader.symbol(first) else reader.lexemes[first].identifier for first, _ in spans)
    return CreateUnnamedIndex(state, sql, reader.lexemes[on].start, "_".join((found[0][-1], *parts, "idx")))
