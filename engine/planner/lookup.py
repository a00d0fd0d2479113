"""Queries that ask for the one row with a key: `SELECT columns FROM table WHERE key = $1`.

Promises: what is found here gives, for a key of the column's own type, the row that has it or none, on the shard that
`Lookup.shard` tells; its columns are columns of the table. So many such queries can be run as one.
Leaves to others: running them (`running/reading/lookups.py`), who may read the table.
"""

from __future__ import annotations

from typing import Any
from uuid import UUID

from sqlglot import exp

from ..catalog.model import Catalog, Table
from ..lazy import dataclass
from ..types import Column
from .analysis import TableRef, analyse
from .conditions import collect
from .route import RefRouter, routers, single_shard

_BITS = {"TINYINT": 8, "SMALLINT": 16, "INTEGER": 32, "BIGINT": 64}
_KEY_TYPES = frozenset({*_BITS, "UUID"})
"""The types that a key may be of: two values of theirs are equal if Python says so."""


@dataclass(frozen=True, slots=True, eq=False)
class Lookup:
    """One such query, of one version of the catalog. Compared by identity: there is one for each text.

    key: the column that is compared. columns: those that are asked for.
    """

    table: Table
    key: Column
    columns: tuple[Column, ...]
    router: RefRouter
    catalog_version: int

    def shard(self, value: Any) -> int | None:
        """The shard of the database that has the row with this key; None for a value that the column cannot have."""
        bits = _BITS.get(self.key.type)
        if bits is None:
            is_key = type(value) is UUID
        else:
            is_key = type(value) is int and -(1 << bits - 1) <= value < 1 << bits - 1
        if not is_key:
            return None
        return single_shard([(self.table, self.router.shards([value]))])


def find_lookup(text: str, catalog: Catalog) -> Lookup | None:
    """The lookup that a query is; None if it is anything else. text: with one parameter, `$1`."""
    analysis = analyse(text, catalog)
    if analysis is None or analysis.others or len(analysis.refs) != 1:
        return None
    (ref,) = analysis.refs
    root, table = analysis.root, ref.table
    if not isinstance(root, exp.Select) or ref.scope is not root or len(table.primary_key) != 1:
        return None
    if _given(root) - {"limit"} != {"expressions", "from_", "where"} or not _leaves_one(
        root.args.get("limit")
    ):
        return None
    if not _given(ref.node) <= {"this", "db", "alias"}:
        return None
    known = {column.name.lower(): column for column in table.columns}
    key = known[table.primary_key[0].lower()]
    columns = _columns(root.expressions, ref, known)
    if key.type not in _KEY_TYPES or columns is None or not _compares(root.args["where"].this, ref, key.name):
        return None
    # Nothing is carried from a table to another one: there is one.
    router = routers(analysis, collect(analysis, lambda _: True))[ref]
    return Lookup(table, key, columns, router, catalog.version)


def _given(node: exp.Expr) -> set[str]:
    return {name for name, given in node.args.items() if given}


def _leaves_one(limit: exp.Expr | None) -> bool:
    """Whether a LIMIT, if there is one, leaves one row of one."""
    if limit is None:
        return True
    most = limit.args.get("expression")
    if (
        not isinstance(limit, exp.Limit)
        or _given(limit) != {"expression"}
        or not isinstance(most, exp.Literal)
    ):
        return False
    return not most.is_string and most.name.isdecimal() and int(most.name) > 0


def _columns(asked: list[exp.Expr], ref: TableRef, known: dict[str, Column]) -> tuple[Column, ...] | None:
    """The columns that are asked for; None if anything else is. known: those of the table, by folded name."""
    found: list[Column] = []
    for one in asked:
        inner = one.this if isinstance(one, exp.Alias) else one
        if isinstance(inner, exp.Star) and not _given(inner):
            found += ref.table.columns
        elif _is_column_of(inner, ref) and inner.name.lower() in known:
            found.append(known[inner.name.lower()])
        else:
            return None
    return tuple(found)


def _is_column_of(node: exp.Expr, ref: TableRef) -> bool:
    """Whether this names a column, and not a field of one."""
    if not isinstance(node, exp.Column) or not _given(node) <= {"this", "table"}:
        return False
    return not node.table or node.table.lower() == ref.name.lower()


def _compares(condition: exp.Expr, ref: TableRef, key: str) -> bool:
    """Whether a condition is that the key equals the first parameter."""
    if not isinstance(condition, exp.EQ):
        return False
    sides = (condition.this, condition.expression)
    return any(
        _is_column_of(column, ref)
        and column.name.lower() == key.lower()
        and isinstance(parameter, exp.Placeholder)
        and parameter.name == "1"
        for column, parameter in (sides, sides[::-1])
    )
