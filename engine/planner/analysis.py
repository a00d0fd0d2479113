"""Analysis parses a statement and finds its table references, with their spans, scopes and aliases.

DuckDB would resolve each reference to the same catalog table. Views, files, table functions and CTEs are distinguished
from tables. Offsets refer to the parsed text. `route.py` selects the shards for each reference.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import field

from sqlglot import exp

from ..catalog.model import Catalog
from ..catalog.objects import Table
from ..lazy import dataclass
from ..parser.lexer import significant
from ..types import fold
from .sqlglot_parser import DIALECT, parse

_DATABASE_NAME = re.compile(r"\bcurrent_(database|catalog|schemas)\b", re.IGNORECASE)
_NEGATIVE_SUBSCRIPT = re.compile(r"\[-\d")

REF = "duckraft_ref"
"""This key in a table node's `meta` holds its index in `Analysis.refs`."""


@dataclass(slots=True, eq=False)
class TableRef:
    """A `TableRef` is one reference to a sharded or reference table.

    `scope` is the SELECT or DML statement whose FROM names it, and `name` qualifies its columns there. `start` and
    `end` span its name, including the schema.
    """

    node: exp.Table
    table: Table
    scope: exp.Expr
    name: str
    start: int
    end: int
    has_alias: bool
    column_names: frozenset[str] = field(init=False)
    """These are the table's column names in lowercase."""

    def __post_init__(self) -> None:
        self.column_names = frozenset(fold(column.name) for column in self.table.columns)


@dataclass(slots=True, eq=False)
class Analysis:
    """An `Analysis` is a parsed statement. `others` names the relations that are neither catalog tables nor CTEs."""

    text: str
    root: exp.Expr
    refs: list[TableRef] = field(default_factory=list)
    others: list[str] = field(default_factory=list)
    by_scope: dict[int, list[TableRef]] = field(default_factory=dict)

    def uses_rowid(self) -> bool:
        """Return whether the statement uses the pseudo-column `rowid`, which is local to each shard."""
        return any(
            fold(column.name) == "rowid" and not any("rowid" in ref.column_names for ref in self.refs)
            for column in self.root.find_all(exp.Column)
        )

    def uses_database_name(self) -> bool:
        """Return whether the statement may return the current database's name, or qualify a column with it.

        A shard has another name. `f(*COLUMNS(*))` names its result after the qualified column names.
        """
        spreads = any(columns.args.get("unpack") for columns in self.root.find_all(exp.Columns))
        is_qualified = any(
            column.db and fold(column.parts[0].name) == "memory" for column in self.root.find_all(exp.Column)
        )
        return spreads or is_qualified or _DATABASE_NAME.search(self.text) is not None

    def refs_of(self, scope: exp.Expr) -> list[TableRef]:
        """Return the references to catalog tables in the FROM clause of a SELECT or DML statement."""
        return self.by_scope.get(id(scope), [])


_MAX_TEXT_LENGTH = 65_536
"""Above this many characters, parsing alone would take longer than DuckDB needs for the whole statement."""
_SHORT_TEXT = 400
_MAX_LEXEMES = 6_000
_MAX_NODES = 1_500
_MAX_DEPTH = 150
"""These limit the size of a parsed statement.

Larger statements are generated lists and condition chains, where planning costs more than it saves. Deeper ones could
exhaust Python's stack.
"""


def analyse(text: str, catalog: Catalog, *, must: bool = False) -> Analysis | None:
    """Parse a statement with sqlglot, and find its references to catalog tables.

    Return None if sqlglot fails, a table's span is uncertain, or the statement is too large. `must` lifts the size
    limits, for SQL that DuckDB cannot run over the views.
    """
    is_long = len(text) > _MAX_TEXT_LENGTH or (
        len(text) > _SHORT_TEXT and len(significant(text)) > _MAX_LEXEMES
    )
    if is_long and not must:
        return None
    root = parse(text)
    if root is None or isinstance(root, exp.Command) or _is_misread(text, root):
        return None
    if len(text) > _SHORT_TEXT and _is_too_large(root, must=must):
        return None
    analysis = Analysis(text, root)
    for node in analysis.root.find_all(exp.Table):
        if not _record_table(analysis, node, catalog):
            return None
    return analysis


def _is_misread(text: str, root: exp.Expr) -> bool:
    """Return whether a statement has a construct that planning would misinterpret.

    `#2` is the second of all FROM columns, some of which a plan may drop. sqlglot treats the JSON paths `$[-1]` and
    `$[-2]` as equal, because it compares hashes, and -1 and -2 have the same hash.
    """
    return ("#" in text and root.find(exp.PositionalColumn) is not None) or (
        _NEGATIVE_SUBSCRIPT.search(text) is not None and root.find(exp.JSONPathSubscript) is not None
    )


def _is_too_large(root: exp.Expr, *, must: bool) -> bool:
    """Return whether a syntax tree is too large or too deep to plan."""
    level, count, depth = [root], 0, 0
    while level:
        count += len(level)
        depth += 1
        if (count > _MAX_NODES and not must) or depth > _MAX_DEPTH:
            return True
        level = [child for node in level for child in node.iter_expressions()]
    return False


def _record_table(analysis: Analysis, node: exp.Table, catalog: Catalog) -> bool:
    """Record a table node as a catalog table or another relation, and skip CTEs.

    Return False if its span or columns are uncertain.
    """
    name, schema = node.name, node.db
    if not isinstance(node.this, exp.Identifier):
        analysis.others.append(node.this.sql(dialect=DIALECT) if node.this else name)
        return True
    if not schema and is_cte(node, name):
        return True
    table = None if node.catalog else catalog.table(schema or "main", name)
    if table is None:
        analysis.others.append(f"{schema}.{name}" if schema else name)
        return True
    alias = node.args.get("alias")
    if alias is not None and alias.args.get("columns"):
        # The alias renames the columns, so conditions could not be matched to them.
        return False
    first = node.args.get("db") or node.this
    start, end = first.meta.get("start"), node.this.meta.get("end")
    if start is None or end is None or not _spells_name(analysis.text[start : end + 1], schema, name):
        return False
    reference = TableRef(node, table, _scope_of(node), node.alias or name, start, end + 1, bool(node.alias))
    # Copies keep `meta`, which identifies the tables in a copied or rebuilt expression.
    node.meta[REF] = len(analysis.refs)
    analysis.refs.append(reference)
    analysis.by_scope.setdefault(id(reference.scope), []).append(reference)
    return True


def _scope_of(node: exp.Table) -> exp.Expr:
    """Return the statement that has a table in its FROM clause or as its target.

    A table inside parentheses, a PIVOT or similar has that node as its scope, because outer conditions see different
    columns.
    """
    parent = node.parent or node
    if isinstance(parent, (exp.From, exp.Join)) and isinstance(parent.parent, (exp.Select, exp.Update)):
        # A PIVOT after a join applies to all that is joined so far.
        joins = parent.parent.args.get("joins") or ()
        if not any(source.args.get("pivots") for source in (node, *joins, *(join.this for join in joins))):
            return parent.parent
    return parent


def _spells_name(span: str, schema: str, name: str) -> bool:
    """Return whether `span` spells the given, possibly quoted, table name."""
    folded = fold(span.replace('"', "").replace(" ", ""))
    wanted = fold((f"{schema}.{name}" if schema else name).replace('"', "").replace(" ", ""))
    return folded == wanted


def is_cte(node: exp.Expr, name: str) -> bool:
    """Return whether a CTE of this name is in scope at `node`."""
    ancestor: exp.Expr | None = node
    while ancestor is not None:
        inside = ancestor
        ancestor = ancestor.parent
        if ancestor is None:
            return False
        with_clause = ancestor.args.get("with_")
        if isinstance(ancestor, exp.With):
            # A CTE sees the earlier CTEs, and also itself if the WITH is recursive.
            for cte in ancestor.expressions:
                if cte is inside:
                    if ancestor.args.get("recursive") and fold(cte.alias) == fold(name):
                        return True
                    break
                if fold(cte.alias) == fold(name):
                    return True
        elif (
            with_clause is not None
            and with_clause is not inside
            and any(fold(cte.alias) == fold(name) for cte in with_clause.expressions)
        ):
            return True
    return False


def conjuncts(condition: exp.Expr | None) -> list[exp.Expr]:
    """Split a condition at its ANDs."""
    if condition is None:
        return []
    condition = condition.unnest()
    if isinstance(condition, exp.And):
        return conjuncts(condition.left) + conjuncts(condition.right)
    return [condition]


def receivers(root: exp.Expr) -> Iterator[str]:
    """Yield the lowercase names before calls like `x.f()`, which may be columns, rows or schemas."""
    for dot in root.find_all(exp.Dot):
        if isinstance(dot.expression, exp.Func):
            yield from (fold(name.name) for name in dot.this.find_all(exp.Identifier))


def has_outer_order_by(select: exp.Expr) -> bool:
    """Return whether ORDER BY follows a parenthesized SELECT. DuckDB treats it as that SELECT's own."""
    around = select.parent
    while isinstance(around, exp.Subquery) and around.args.get("order") is None:
        around = around.parent
    return isinstance(around, exp.Subquery)


def source_count(scope: exp.Expr) -> int:
    """Count the relations in a statement's own FROM clause, including the target of UPDATE or DELETE."""
    from_clause = scope.args.get("from_")
    count = (1 if from_clause is not None else 0) + len(scope.args.get("joins") or [])
    if isinstance(scope, (exp.Update, exp.Delete)):
        count += 1 + len(scope.args.get("using") or [])
    return count


def resolve(analysis: Analysis, scope: exp.Expr, column: exp.Column) -> TableRef | None:
    """Return the table in a statement's FROM clause that a column belongs to, or None if that is uncertain."""
    if column.args.get("db") is not None:
        return None
    refs = analysis.refs_of(scope)
    if column.table:
        owners = [ref for ref in refs if fold(ref.name) == fold(column.table)]
        return owners[0] if len(owners) == 1 else None
    if source_count(scope) != len(refs):
        return None
    name = fold(column.name)
    owners = [ref for ref in refs if name in ref.column_names]
    return owners[0] if len(owners) == 1 else None


INTEGERS = frozenset(
    f"{sign}{kind}" for sign in ("", "U") for kind in ("TINYINT", "SMALLINT", "INTEGER", "BIGINT", "HUGEINT")
)


def type_of(ref: TableRef, column: str) -> str:
    """Return the DuckDB type of a reference's column, or an empty string if there is no such column."""
    return next((known.type for known in ref.table.columns if fold(known.name) == fold(column)), "")
