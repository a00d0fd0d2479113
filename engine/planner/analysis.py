"""A parsed statement and the tables in it: where each is named, in which scope, under which alias.

Promises: a table reference found here is one that DuckDB would resolve to that table of the catalog; what else the
statement reads (views, files, table functions, common table expressions) is told apart. Offsets are those of the text
that was parsed.
Leaves to others: which shards each reference needs (`route.py`).
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import field

from sqlglot import exp

from ..catalog.model import Catalog, Table
from ..lazy import dataclass
from ..parser.lexer import significant
from .parsing import DIALECT, parse

_DATABASE_NAME = re.compile(r"\bcurrent_(database|catalog|schemas)\b", re.IGNORECASE)
_FROM_END = re.compile(r"\[-\d")

REF = "duckraft_ref"
"""The key in a table node's `meta` under which its number among the references is kept."""


@dataclass(slots=True, eq=False)
class TableRef:
    """One mention of a sharded or reference table.

    scope: the SELECT (or DML statement) whose FROM names it. name: what qualifies its columns there.
    start, end: the span of its name in the text, schema included. has_alias: whether an alias follows.
    """

    node: exp.Table
    table: Table
    scope: exp.Expr
    name: str
    start: int
    end: int
    has_alias: bool
    column_names: frozenset[str] = field(init=False)
    """Those of its table, in lower case."""

    def __post_init__(self) -> None:
        self.column_names = frozenset(column.name.lower() for column in self.table.columns)


@dataclass(slots=True, eq=False)
class Analysis:
    """A parsed statement. others: names of relations that are neither tables of the catalog nor CTEs."""

    text: str
    root: exp.Expr
    refs: list[TableRef] = field(default_factory=list)
    others: list[str] = field(default_factory=list)
    by_scope: dict[int, list[TableRef]] = field(default_factory=dict)

    def uses_row_numbers(self) -> bool:
        """Whether it names the pseudo-column `rowid`, which on a shard numbers the rows of that shard alone."""
        return any(
            column.name.lower() == "rowid" and not any("rowid" in ref.column_names for ref in self.refs)
            for column in self.root.find_all(exp.Column)
        )

    def tells_its_database(self) -> bool:
        """Whether the answer has the name of the database that it runs in, which is another one on a shard.

        `f(*COLUMNS(*))` names its result after the full names of the columns.
        """
        spreads = any(columns.args.get("unpack") for columns in self.root.find_all(exp.Columns))
        return spreads or _DATABASE_NAME.search(self.text) is not None

    def refs_of(self, scope: exp.Expr) -> list[TableRef]:
        """The references whose FROM is that of `scope`."""
        return self.by_scope.get(id(scope), [])


_LONGEST_TEXT = 65_536
"""Characters. Above it parsing alone would take longer than DuckDB takes for the whole statement."""
_SHORT_TEXT = 400
_MOST_LEXEMES = 6_000
_MOST_NODES = 1_500
_DEEPEST = 150
"""What a parsed statement may have. Larger ones come from programs that write long lists and chains of conditions; what
planning costs for each node is more than it can save there, and what nests deeper could exhaust Python's stack."""


def analyse(text: str, catalog: Catalog, *, must: bool = False) -> Analysis | None:
    """Parse `text`; None if sqlglot cannot, if a table's place in the text is not certain, or if it is too large.

    must: DuckDB cannot run the text over views, so it may take longer.
    """
    is_long = len(text) > _LONGEST_TEXT or (
        len(text) > _SHORT_TEXT and len(significant(text)) > _MOST_LEXEMES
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
        if not _add(analysis, node, catalog):
            return None
    return analysis


def _is_misread(text: str, root: exp.Expr) -> bool:
    """Whether there is something in a statement that planning would take for something else.

    `#2` is the second column of all that a FROM gives, of which a plan may leave some out. The last element of a JSON
    array, `$[-1]`, is equal to the last but one for sqlglot, which compares hashes: those of -1 and -2 are the same.
    """
    return ("#" in text and root.find(exp.PositionalColumn) is not None) or (
        _FROM_END.search(text) is not None and root.find(exp.JSONPathSubscript) is not None
    )


def _is_too_large(root: exp.Expr, *, must: bool) -> bool:
    """Whether a parsed statement has too many nodes, or nests too deep, to be planned with."""
    level, count, depth = [root], 0, 0
    while level:
        count += len(level)
        depth += 1
        if (count > _MOST_NODES and not must) or depth > _DEEPEST:
            return True
        level = [child for node in level for child in node.iter_expressions()]
    return False


def _add(analysis: Analysis, node: exp.Table, catalog: Catalog) -> bool:
    """Sort one table node into the analysis; False if its place in the text is not certain."""
    name, schema = node.name, node.db
    if not isinstance(node.this, exp.Identifier):
        analysis.others.append(node.this.sql(dialect=DIALECT) if node.this else name)
        return True
    if not schema and _is_common_table(node, name):
        return True
    table = None if node.catalog else catalog.table(schema or "main", name)
    if table is None:
        analysis.others.append(f"{schema}.{name}" if schema else name)
        return True
    alias = node.args.get("alias")
    if alias is not None and alias.args.get("columns"):
        # The columns get other names there; no condition could be told to be about ours.
        return False
    first = node.args.get("db") or node.this
    start, end = first.meta.get("start"), node.this.meta.get("end")
    if start is None or end is None or not _names(analysis.text[start : end + 1], schema, name):
        return False
    reference = TableRef(node, table, _scope_of(node), node.alias or name, start, end + 1, bool(node.alias))
    # A copy of a node keeps its `meta`: that is how the tables of a copied or rebuilt expression are found again.
    node.meta[REF] = len(analysis.refs)
    analysis.refs.append(reference)
    analysis.by_scope.setdefault(id(reference.scope), []).append(reference)
    return True


def _scope_of(node: exp.Table) -> exp.Expr:
    """The statement whose FROM names the table, or whose target it is.

    A table inside a parenthesis, a PIVOT or the like has that as its scope: conditions outside see other columns.
    """
    parent = node.parent or node
    if isinstance(parent, (exp.From, exp.Join)) and isinstance(parent.parent, (exp.Select, exp.Update)):
        # A PIVOT after a join applies to all that is joined so far.
        joins = parent.parent.args.get("joins") or ()
        if not any(one.args.get("pivots") for one in (node, *joins, *(join.this for join in joins))):
            return parent.parent
    return parent


def _names(span: str, schema: str, name: str) -> bool:
    """Whether this piece of text is the (possibly quoted) name that the node says."""
    folded = span.replace('"', "").replace(" ", "").lower()
    wanted = (f"{schema}.{name}" if schema else name).replace('"', "").replace(" ", "").lower()
    return folded == wanted


def _is_common_table(node: exp.Expr, name: str) -> bool:
    """Whether a common table expression of this name is in sight of `node`."""
    ancestor: exp.Expr | None = node
    while ancestor is not None:
        inside = ancestor
        ancestor = ancestor.parent
        if ancestor is None:
            return False
        with_clause = ancestor.args.get("with_")
        if isinstance(ancestor, exp.With):
            # Inside a CTE, the earlier ones are in sight; all are, and itself too, if the WITH is recursive.
            for cte in ancestor.expressions:
                if cte is inside:
                    if ancestor.args.get("recursive") and cte.alias.lower() == name.lower():
                        return True
                    break
                if cte.alias.lower() == name.lower():
                    return True
        elif (
            with_clause is not None
            and with_clause is not inside
            and any(cte.alias.lower() == name.lower() for cte in with_clause.expressions)
        ):
            return True
    return False


def conjuncts(condition: exp.Expr | None) -> list[exp.Expr]:
    """The parts of a condition that must all hold."""
    if condition is None:
        return []
    condition = condition.unnest()
    if isinstance(condition, exp.And):
        return conjuncts(condition.left) + conjuncts(condition.right)
    return [condition]


def receivers(root: exp.Expr) -> Iterator[str]:
    """The names that stand before a function as in `x.f()`, in lower case: columns, whole rows, or schemas."""
    for dot in root.find_all(exp.Dot):
        if isinstance(dot.expression, exp.Func):
            yield from (name.name.lower() for name in dot.this.find_all(exp.Identifier))


def is_sorted_behind(select: exp.Expr) -> bool:
    """Whether an ORDER BY stands behind parentheses around a SELECT. DuckDB takes it for that SELECT's own."""
    around = select.parent
    while isinstance(around, exp.Subquery) and around.args.get("order") is None:
        around = around.parent
    return isinstance(around, exp.Subquery)


def source_count(scope: exp.Expr) -> int:
    """How many relations a SELECT reads in its own FROM; for UPDATE and DELETE the target is one."""
    from_clause = scope.args.get("from_")
    count = (1 if from_clause is not None else 0) + len(scope.args.get("joins") or [])
    if isinstance(scope, (exp.Update, exp.Delete)):
        count += 1 + len(scope.args.get("using") or [])
    return count


def resolve(analysis: Analysis, scope: exp.Expr, column: exp.Column) -> TableRef | None:
    """The table reference of `scope` that a column belongs to, or None if that is another's or not certain."""
    if column.args.get("db") is not None:
        return None
    refs = analysis.refs_of(scope)
    if column.table:
        owners = [ref for ref in refs if ref.name.lower() == column.table.lower()]
        return owners[0] if len(owners) == 1 else None
    if source_count(scope) != len(refs):
        return None
    name = column.name.lower()
    owners = [ref for ref in refs if name in ref.column_names]
    return owners[0] if len(owners) == 1 else None


INTEGERS = frozenset(
    f"{sign}{kind}" for sign in ("", "U") for kind in ("TINYINT", "SMALLINT", "INTEGER", "BIGINT", "HUGEINT")
)


def type_of(ref: TableRef, column: str) -> str:
    """The DuckDB type of a column of a reference; empty if it has none of this name."""
    return next((known.type for known in ref.table.columns if known.name.lower() == column.lower()), "")
