"""The result columns of a parsed statement are traced back to their source tables.

`origins.py` looks up tables and columns. An unsupported construct, such as a star over a table function, raises
UnresolvedError, and then no column's origin is reported.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from typing import Any

from sqlglot import exp

from duckraft.engine.api import parse
from duckraft.engine.lazy import dataclass
from duckraft.engine.types import fold


@dataclass(frozen=True, slots=True)
class Origin:
    """An `Origin` identifies a column in pg_attribute by `table_oid` and `number`, which are 0 if there is none.

    `declared` is the declared type where it is more specific than DuckDB's.
    """

    table_oid: int = 0
    number: int = 0
    declared: str = ""


NO_ORIGIN = Origin()

type Columns = Sequence[tuple[str, Origin]]
"""This lists the name and origin of each column of a relation."""


class UnresolvedError(Exception):
    """The origins of a statement's columns cannot be determined."""


@dataclass(frozen=True, slots=True)
class _Source:
    """A `_Source` is a FROM item. `columns` is None if unknown; `merged` names the columns merged by a join."""

    name: str
    columns: Columns | None
    merged: frozenset[str] = frozenset()


_ARRAY_OF = re.compile(r"\(.*\)$")


class Resolver:
    """A `Resolver` finds column origins.

    `relation` returns the columns of the table or view with a name of one to three parts, or None if there is none.
    """

    def __init__(self, relation: Callable[[tuple[str, ...]], Columns | None]) -> None:
        self._relation = relation

    def resolve(self, sql: str) -> tuple[Origin, ...]:
        """Return the source table and column of each result column of SQL text: a query, or DML with RETURNING.

        Raises UnresolvedError.
        """
        root = parse(sql)
        if root is None:
            raise UnresolvedError
        ctes = self._ctes(root, {})
        if isinstance(root, exp.Insert | exp.Update | exp.Delete):
            returning = root.args.get("returning")
            target = root.this.this if isinstance(root.this, exp.Schema) else root.this
            if returning is None or not isinstance(target, exp.Table):
                raise UnresolvedError
            sources = [self._source(target, ctes), *self._extra_sources(root, ctes)]
            return tuple(origin for _, origin in self._items(returning.expressions, sources, ctes))
        return tuple(origin for _, origin in self._query(root, ctes))

    def _extra_sources(self, root: exp.Expr, ctes: dict[str, Columns]) -> Iterator[_Source]:
        """Yield the sources of an UPDATE … FROM or DELETE … USING other than its target."""
        using = root.args.get("from_") or root.args.get("using")
        for table in [using.this] if isinstance(using, exp.From) else using or []:
            yield self._source(table, ctes)

    def _ctes(self, node: exp.Expr, outer: dict[str, Columns]) -> dict[str, Columns]:
        """Return the columns of each CTE in scope, by case-folded name. Raises UnresolvedError if recursive."""
        found = dict(outer)
        clause: Any = node.args.get("with_")
        if clause is None:
            return found
        if clause.args.get("recursive"):
            raise UnresolvedError
        for cte in clause.expressions:
            found[fold(cte.alias)] = _renamed(self._query(cte.this, found), cte.args.get("alias"))
        return found

    def _query(self, node: Any, outer: dict[str, Columns]) -> Columns:
        """Return the name and source table column of each output of a parsed query. Raises UnresolvedError."""
        ctes = self._ctes(node, outer)
        if isinstance(node, exp.Subquery):
            if isinstance(node.this, exp.Table):
                raise UnresolvedError
            return _renamed(self._query(node.this, ctes), node.args.get("alias"))
        if isinstance(node, exp.SetOperation):
            return [(name, NO_ORIGIN) for name, _ in self._query(node.this, ctes)]
        if not isinstance(node, exp.Select):
            raise UnresolvedError
        return self._items(node.expressions, self._sources(node, ctes), ctes)

    def _sources(self, node: exp.Expr, ctes: dict[str, Columns]) -> list[_Source]:
        """Return the FROM items in order, marking the columns that each shares with earlier items."""
        clause = node.args.get("from_")
        return self._joined([] if clause is None else self._elements(clause.this, ctes), node, ctes)

    def _elements(self, node: Any, ctes: dict[str, Columns]) -> list[_Source]:
        """Return the sources of a FROM item: one, or several for a parenthesized join."""
        if isinstance(node, exp.Subquery) and isinstance(node.this, exp.Table) and not node.alias:
            return self._elements(node.this, ctes)
        return self._joined([self._source(node, ctes)], node, ctes)

    def _joined(self, sources: list[_Source], node: exp.Expr, ctes: dict[str, Columns]) -> list[_Source]:
        """Return `sources` plus the FROM items joined to `node`, marking the columns that USING or NATURAL merges."""
        for join in node.args.get("joins") or []:
            kind = str(join.args.get("kind") or "").upper()
            if kind in ("SEMI", "ANTI"):
                continue
            elements = self._elements(join.this, ctes)
            merged = frozenset(fold(column.name) for column in join.args.get("using") or [])
            if str(join.args.get("method") or "").upper() == "NATURAL":
                merged = _names(sources) & _names(elements)
            side = str(join.args.get("side") or "").upper()
            if merged and side in ("RIGHT", "FULL"):
                theirs = {
                    fold(name): origin for element in elements for name, origin in element.columns or ()
                }
                given = {
                    name: theirs.get(name, NO_ORIGIN) if side == "RIGHT" else NO_ORIGIN for name in merged
                }
                sources = [_with_origins(source, given) for source in sources]
            sources = [*sources, *(replace(element, merged=element.merged | merged) for element in elements)]
        return sources

    def _source(self, node: Any, ctes: dict[str, Columns]) -> _Source:
        """Return the name and columns of one FROM item, such as a table, CTE or subquery."""
        alias = node.args.get("alias")
        if isinstance(node, exp.Table) and isinstance(node.this, exp.Identifier):
            parts = tuple(part.name for part in node.parts)
            found = ctes.get(fold(parts[0])) if len(parts) == 1 else None
            columns = self._relation(parts) if found is None else found
            name = node.alias or parts[-1]
            return _Source(fold(name), None if columns is None else _renamed(columns, alias))
        inner = node.this if isinstance(node, exp.Lateral) else node
        if isinstance(inner, exp.Subquery) and not isinstance(inner.this, exp.Table):
            return _Source(fold(node.alias), _renamed(self._query(inner, ctes), alias))
        if isinstance(inner, exp.Subquery):
            raise UnresolvedError  # Joins in parentheses.
        return _Source(fold(node.alias), None)

    def _items(
        self, items: Sequence[Any], sources: Sequence[_Source], ctes: dict[str, Columns]
    ) -> list[tuple[str, Origin]]:
        """Return the name and source table column of each item of a select list, with stars expanded."""
        found: list[tuple[str, Origin]] = []
        for item in items:
            star = item.this if isinstance(item, exp.Column) else item
            if isinstance(star, exp.Star):
                if any(star.args.values()):
                    raise UnresolvedError  # EXCLUDE, REPLACE and RENAME.
                found += _expand_star(sources, fold(item.table) if isinstance(item, exp.Column) else "")
            else:
                found.append((item.alias_or_name, self._expression(item, sources, ctes)))
        return found

    def _expression(self, node: Any, sources: Sequence[_Source], ctes: dict[str, Columns]) -> Origin:
        """Return a select item's origin: its source column, just a type for a subquery or array, or `NO_ORIGIN`."""
        if isinstance(node, exp.Alias | exp.Paren):
            return self._expression(node.this, sources, ctes)
        if isinstance(node, exp.Column):
            return _column(node, sources)
        if isinstance(node, exp.Subquery) and isinstance(node.this, exp.Select):
            return Origin(declared=self._query(node, ctes)[0][1].declared)
        if isinstance(node, exp.ArrayAgg):
            inner = node.this
            while isinstance(inner, exp.Order | exp.Distinct):
                inner = inner.this or inner.expressions[0]
            return _array_of(self._expression(inner, sources, ctes))
        if isinstance(node, exp.Array) and node.expressions:
            first = node.expressions[0]
            if isinstance(first, exp.Select):
                return _array_of(self._query(first, ctes)[0][1])
            kinds = {self._expression(expression, sources, ctes).declared for expression in node.expressions}
            return _array_of(Origin(declared=kinds.pop())) if len(kinds) == 1 else NO_ORIGIN
        return NO_ORIGIN


def _names(sources: Sequence[_Source]) -> frozenset[str]:
    """Return the case-folded column names of these FROM items. Raises UnresolvedError if some are unknown."""
    if any(source.columns is None for source in sources):
        raise UnresolvedError
    return frozenset(fold(name) for source in sources for name, _ in source.columns or ())


def _column(node: exp.Column, sources: Sequence[_Source]) -> Origin:
    """Return the table column behind a column reference, from the first FROM item that has it, or `NO_ORIGIN`."""
    table, name = fold(node.table), fold(node.name)
    for source in sources:
        if not table or source.name == table:
            for known, origin in source.columns or ():
                if fold(known) == name:
                    return origin
    return NO_ORIGIN


def _expand_star(sources: Sequence[_Source], table: str) -> Columns:
    """Expand a star into columns. `table` is its qualifier, or empty."""
    found: list[tuple[str, Origin]] = []
    for source in sources:
        if not table or source.name == table:
            if source.columns is None:
                raise UnresolvedError
            found += [column for column in source.columns if table or fold(column[0]) not in source.merged]
    return found


def _renamed(columns: Columns, alias: Any) -> Columns:
    """Return the columns as renamed by an alias such as `t(a, b)`."""
    names = [column.name for column in alias.args.get("columns") or []] if alias is not None else []
    return [
        (names[index] if index < len(names) else name, origin) for index, (name, origin) in enumerate(columns)
    ]


def _with_origins(source: _Source, given: dict[str, Origin]) -> _Source:
    """Return a copy of a FROM item in which the named columns trace back to the `given` table columns."""
    columns = [(name, given.get(fold(name), origin)) for name, origin in source.columns or ()]
    return replace(source, columns=None if source.columns is None else columns)


def _array_of(origin: Origin) -> Origin:
    """Return the `Origin` of an array built from a column: no source table, only a type such as `varchar[]`.

    The elements' length modifier is dropped. A column that is an array or has no declared type gives `NO_ORIGIN`.
    """
    kind = _ARRAY_OF.sub("", origin.declared)
    return Origin(declared=f"{kind}[]") if kind and not kind.endswith("]") else NO_ORIGIN
