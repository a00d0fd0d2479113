"""As in PostgreSQL, `lastval()` returns the session's most recent sequence value.

DuckDB's `currval` reports the draws of all sessions, so it cannot be used. Instead, the value is recorded where
duckraft sees it: for an INSERT of VALUES that draws for one column, and for a query that only calls `nextval`. Any
other statement that may draw makes it unknown, and `lastval()` then fails. It never returns another session's value. In
a cluster all values are drawn on the primary, so the session there has the record.
"""

from __future__ import annotations

from collections.abc import Sequence

from ..errors import NotSupportedError, OperationalError
from ..gateway.connections.referenced_names import name_matcher
from ..gateway.results.result import Result
from ..gateway.schema.columns import sequence_defaults
from ..lazy import regex
from ..parser.classify import StatementKind
from ..parser.statement import Statement
from .context import Context
from .fencing import ROW_STATEMENTS

PLACEHOLDER = "CAST(NULL /* duckraft lastval */ AS BIGINT)"
"""`lastval()` is translated to this expression. It can be described, and is replaced on each execution."""

_ONLY_NEXTVAL = regex(
    r"""(?is)\s*select\s+(?:cast\s*\(|[\s(])*nextval\s*\(\s*'(?:[^']|'')*'\s*\)"""
    r"""(?:[\s)]|::\s*\w+|as\s+(?:\w+|"[^"]*"))*(?:from\s+range\(\d+\))?[\s;]*"""
)
_INTEGER = regex(r"-?\d+")
_MAY_USE_DEFAULTS = frozenset(
    {StatementKind.INSERT, StatementKind.UPDATE, StatementKind.MERGE, StatementKind.COPY_FROM}
)


def with_value(context: Context, sql: str) -> str:
    """Return SQL with each `lastval()` replaced by the session's last sequence value. Raises errors.Error."""
    statement = Statement(sql)
    if (
        statement.kind not in ROW_STATEMENTS
        or _calls_sequence(context, sql)
        or _uses_defaults(context, statement)
    ):
        raise NotSupportedError(
            "lastval() is only supported in a query or a write that does not advance a sequence itself",
            hint="Run SELECT lastval() as a separate statement, or use INSERT … RETURNING.",
        )
    value, cluster = context.session.last_drawn, context.gateway.cluster
    if cluster is not None and not cluster.is_primary:
        ((value,),) = (
            context.nodes.at_primary.open(context.session, cluster)
            .execute(f"SELECT {PLACEHOLDER}")
            .fetchall()
        )
        ranges = context.nodes.sequence_ranges
        value = ranges.last_taken if value == ranges.last_drawn else value
    if value is None:
        raise OperationalError(
            "lastval is not yet defined in this session",
            sqlstate="55000",
            hint="It is defined after SELECT nextval(…), and after an INSERT of VALUES with one serial column. "
            "After other statements, use RETURNING.",
        )
    return sql.replace(PLACEHOLDER, f"CAST({value} AS BIGINT)".ljust(len(PLACEHOLDER)))


def record(context: Context, values: Sequence[object]) -> None:
    """Record the last of some newly generated sequence values as the session's `lastval()`."""
    text = str(values[-1]) if values else ""
    context.session.note_drawn(int(text) if _INTEGER.fullmatch(text) else None)


def before_statement(context: Context, sql: str) -> None:
    """Make `lastval()` undefined if the statement that is about to run may advance a sequence."""
    if context.session.last_drawn is not None and _calls_sequence(context, sql):
        context.session.note_drawn(None)


def before_write(context: Context, statement: Statement) -> None:
    """Make `lastval()` undefined if the column defaults of a write may advance a sequence."""
    if context.session.last_drawn is not None and _uses_defaults(context, statement):
        context.session.note_drawn(None)


def after_statement(context: Context, sql: str, result: Result) -> Result:
    """Return a statement's result. If it only calls `nextval`, read its rows and record the last value."""
    if _ONLY_NEXTVAL.fullmatch(sql) is None:
        return result
    rows = result.fetchall()
    record(context, [value for (value,) in rows])
    return Result(result.columns, result.tag, rows=rows, rowcount=len(rows))


def _calls_sequence(context: Context, sql: str) -> bool:
    """Return whether SQL may advance a sequence, also through a view, a macro or an opaque temporary object."""
    if not (context.temporaries.has_state or context.gateway.sequences.may_advance(sql)):
        return False
    mentions = name_matcher(sql, context.gateway.catalog)
    return mentions("nextval") or mentions("setval") or any(map(mentions, context.temporaries.names))


def _uses_defaults(context: Context, statement: Statement) -> bool:
    """Return whether a write may evaluate a column default that advances a sequence."""
    kind = statement.kind
    table = context.gateway.find_placed(statement.target or ("",)) if kind in _MAY_USE_DEFAULTS else None
    if table is None or not sequence_defaults(context.gateway, table, ()):
        return False
    if kind is StatementKind.MERGE or "DEFAULT" in statement.keywords:
        return True
    if kind is StatementKind.UPDATE:
        return False
    inserted = statement.insert
    parts = inserted or statement.copy_from
    if parts is None or (inserted is not None and inserted.by_name):
        return True
    return parts.columns is not None and bool(sequence_defaults(context.gateway, table, parts.columns))
