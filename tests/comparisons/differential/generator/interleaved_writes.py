"""Generated DML runs between queries, so that anything cached about the data must be refreshed.

Unlike that of `changes`, it keeps `id` unique in every table, which the queries' row order relies on.
"""

from __future__ import annotations

from random import Random

from .conditions import condition
from .schema import Column, Schema, random_row, value
from .scope import Maker

_FIRST_NEW_ID = 1_000_000


class InterleavedWriteMaker:
    """This generates random DML for one schema, keeping `id` unique."""

    def __init__(self, schema: Schema, random: Random) -> None:
        self._schema = schema
        self._random = random
        self._next_id = _FIRST_NEW_ID

    def change(self) -> str:
        """Return a random INSERT, UPDATE or DELETE."""
        name = self._random.choice([spec.name for spec in self._schema.tables])
        columns = self._schema.columns[name]
        where = condition(Maker(self._schema, self._random), columns, nested=False)
        form = self._random.random()
        if form < 0.4:
            return self._insert(name, columns)
        if form < 0.55:
            return self._copy(name, columns)
        if form < 0.9:
            column = self._random.choice(columns[1:])
            return f"UPDATE {name} SET {column.name} = {value(self._random, column.kind)} WHERE {where}"
        return f"DELETE FROM {name} WHERE {where}"

    def _insert(self, name: str, columns: tuple[Column, ...]) -> str:
        rows = []
        for _ in range(self._random.choice((1, 1, 2, 4))):
            row = random_row(self._random, columns[1:])
            rows.append(f"({self._new_ids(1)}, {row[1:]}")
        return f"INSERT INTO {name} VALUES {', '.join(rows)}"

    def _copy(self, name: str, columns: tuple[Column, ...]) -> str:
        """Return an INSERT that copies a few of a table's rows under new ids."""
        listed = ", ".join(column.name for column in columns[1:])
        first = self._new_ids(5)
        return (
            f"INSERT INTO {name} SELECT {first} + row_number() OVER (ORDER BY id), {listed} FROM {name}"
            " ORDER BY id LIMIT 4"
        )

    def _new_ids(self, count: int) -> int:
        first = self._next_id
        self._next_id += count
        return first
