"""The catalog records keys and indexes in these classes if a table's DuckDB tables do not have them."""

from __future__ import annotations

from ..lazy import dataclass


@dataclass(frozen=True, slots=True)
class LocalDeclaration:
    """This records how a key that contains the shard key was declared, so that it can be shown as DuckDB would.

    - `is_named` means that the user chose its name, which is otherwise derived from the table and columns.
    - `is_inline` means that it is part of its column's definition.
    - `checks_before` and `not_nulls_before` count the constraints of those kinds that precede it.
    - `implied_not_null` has the key positions of columns that are NOT NULL only because this is the primary key.
    """

    is_named: bool = True
    is_inline: bool = False
    checks_before: int = 0
    not_nulls_before: int = 0
    implied_not_null: tuple[int, ...] = ()


@dataclass(frozen=True, slots=True)
class TableIndex:
    """This index exists only in the catalog. A unique index also has a `UniqueKey` of the same name.

    `columns` has an empty name for each expression. `definition` is what follows the table's name in CREATE INDEX, as
    DuckDB writes it, without a WHERE clause.
    """

    name: str
    columns: tuple[str, ...]
    definition: str = ""
    comment: str | None = None
