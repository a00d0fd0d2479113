"""The catalog records these for a table with bare shards, since DuckDB does not know its keys and indexes."""

from __future__ import annotations

from ..lazy import dataclass


@dataclass(frozen=True, slots=True)
class LocalDeclaration:
    """How a key that contains the shard key was declared, so that it can be shown as DuckDB would show it.

    is_named: whether the user chose its name; otherwise the name follows the table and the columns. is_inline: whether
    it is part of its column's definition. checks_before, not_nulls_before: how many such constraints precede it.
    implied_not_null: the positions in the key of the columns that are NOT NULL only because it is the primary key.
    """

    is_named: bool = True
    is_inline: bool = False
    checks_before: int = 0
    not_nulls_before: int = 0
    implied_not_null: tuple[int, ...] = ()


@dataclass(frozen=True, slots=True)
class TableIndex:
    """An index that exists only in the catalog. A unique one also has a `UniqueKey` of the same name.

    columns: an empty name for each part that is an expression. definition: what follows the table's name in its CREATE
    INDEX, as DuckDB writes it, without a WHERE clause.
    """

    name: str
    columns: tuple[str, ...]
    definition: str = ""
    comment: str | None = None
