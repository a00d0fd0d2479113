"""Has a query read the stored rows of the incremental views that it names.

Promises: the result is that of the query as it was written. In any doubt, that is what runs.
Leaves to others: privileges, which are checked for the user's own text.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING

from ...catalog.capture import Key
from ...errors import DataError, ProgrammingError
from ...gateway.composed import at_position
from ...parser.classify import StatementKind, begins_as_write
from ...parser.isolation import Isolation
from ...parser.lexer import Lexeme
from ...parser.references import Reference, Sort, references
from ...parser.statement import Statement
from ...parser.text_cache import by_text
from ...transactions.transactions import tables_of
from ...types import quote_identifier
from .storage import IncrementalViews, ViewStorage

if TYPE_CHECKING:
    from ...gateway.results.result import Result
    from ..context import Context

_statement = by_text(Statement)
_BEGINNINGS = frozenset({"SELECT", "FROM", "WITH", "TABLE", "("})


def run_merged(context: Context, statement: Statement, run: Callable[[Statement], Result]) -> Result | None:
    """Run a statement on stored rows; None if it is to run as it is. Raises errors.Error."""
    catalog = context.gateway.catalog
    if begins_as_write(statement.written) or catalog.uncommitted is not None or context.has_own_macros:
        return None
    written = statement.written.lower()
    named = {key for key, one in catalog.options.items() if one.is_incremental and key[1] in written}
    if not named or statement.kind not in (StatementKind.QUERY, StatementKind.EXPLAIN):
        return None
    lexemes = [one for one in statement.lexemes if one.start >= _query_start(statement)]
    if not lexemes or (lexemes[0].upper or lexemes[0].text) not in _BEGINNINGS:
        return None
    views, relations = context.gateway.shared(IncrementalViews), _relations(context, lexemes)
    usable = {
        key: storage
        for key in sorted(named & relations.keys())
        if _is_unambiguous(key, relations, lexemes)
        and (storage := views.built(key))
        and _fits(context, storage)
    }
    if not usable:
        return None
    rewritten = partial(_rewritten, statement.text, lexemes, relations, usable)
    texts, can_retry = [rewritten(is_netted=True)], _survives_errors(context)
    if can_retry:
        # A guarded query has no use for the view's table, so it plans faster and flushes none of that table's writes.
        # Its error must come before any row, which another branch of a UNION could give.
        is_spared = all(len(one.view.sources) == 1 for one in usable.values() if one.view.may_be_dirty)
        texts.insert(0, rewritten(is_guarded=is_spared and all(one.upper != "UNION" for one in lexemes)))
    if (result := _first_result(texts, run, can_retry=can_retry)) is None:
        return None
    if context.gateway.catalog.version != catalog.version and any(
        (now := views.built(key)) is None or now.state != storage.state for key, storage in usable.items()
    ):
        result.close()  # Its snapshot may have writes that were no longer captured.
        return None
    return result


def _first_result(
    texts: Iterable[str], run: Callable[[Statement], Result], *, can_retry: bool
) -> Result | None:
    for text in texts:
        try:
            with at_position(None):
                return run(_statement(text))
        except (DataError, ProgrammingError):
            # A group is dirty, an expression fails for a row that is gone, or the job has replaced the tables.
            if not can_retry:
                raise
    return None


def _query_start(statement: Statement) -> int:
    return statement.explain.body_start if statement.kind is StatementKind.EXPLAIN else 0


def _relations(context: Context, lexemes: Sequence[Lexeme]) -> dict[Key, list[Reference]]:
    """Where a query names which relation. Those of no schema of the database have an empty one."""
    found: dict[Key, list[Reference]] = {}
    for one in references(list(lexemes)).names:
        if one.sort is Sort.RELATION:
            schema, name = (part.lower() for part in context.gateway.schema_and_name(one.name))
            is_other = one.in_string or name in context.temporaries or context.gateway.is_elsewhere(one.name)
            found.setdefault(("" if is_other else schema, name), []).append(one)
    return found


def _is_unambiguous(key: Key, relations: Mapping[Key, object], lexemes: Sequence[Lexeme]) -> bool:
    """Whether a CTE of the view's bare name would stand for it, and for nothing else."""
    words = [one.upper or one.text for one in lexemes]
    for at, lexeme in enumerate(lexemes):
        if lexeme.identifier.lower() == key[1]:
            before, after = words[at - 1], words[at + 1 : at + 3]
            may_be_cte = after[:1] in (["("], ["USING"]) or after in (
                ["AS", "("],
                ["AS", "NOT"],
                ["AS", "MATERIALIZED"],
            )
            if (may_be_cte and before in ("WITH", "RECURSIVE", ",")) or (
                before == "." and after[:1] == ["."]
            ):
                return False
    return not any(other != key and other[1] == key[1] for other in relations)


def _fits(context: Context, storage: ViewStorage) -> bool:
    """Whether the session can read a view's stored rows."""
    transactions = context.connections.transactions
    is_hidden = any(name in context.temporaries for _, name in storage.deltas)
    if is_hidden or storage.relevant(transactions.deviating()) != storage.settings:
        return False
    if (transaction := transactions.explicit) is None:
        return True
    if transaction.isolation is Isolation.SERIALIZABLE:  # Locks on deltas would keep no writer out.
        return False
    sessions = context.group_sessions
    has_snapshot = not transaction.isolation.sees_anew or transactions.snapshots.is_held
    if (has_snapshot or (sessions and sessions.holds_snapshot)) and (
        storage.version or 0
    ) > transaction.catalog_version:
        return False
    # Joining a table that the transaction has changed would copy it.
    written = tables_of(whole for whole, _ in transaction.locked)
    reads_tables = storage.view.may_be_dirty or len(storage.view.sources) > 1
    return not reads_tables or not (written & storage.deltas.keys() or (sessions and sessions.changed))


def _survives_errors(context: Context) -> bool:
    """Whether the session has no snapshot and no writes that a failing query would end."""
    transactions = context.connections.transactions
    if (transaction := transactions.explicit) is None:
        return True
    has_snapshot = not transaction.isolation.sees_anew or transactions.snapshots.is_held
    return not (has_snapshot or transaction.writers or transaction.write_sets or context.group_sessions)


def _rewritten(
    sql: str,
    lexemes: Sequence[Lexeme],
    relations: Mapping[Key, Sequence[Reference]],
    views: Mapping[Key, ViewStorage],
    **form: bool,
) -> str:
    """The query with a CTE for each of these views. form: the arguments of `read_sql`."""
    for one in sorted(
        (one for key in views for one in relations[key] if one.name[1:]), key=lambda one: -one.start
    ):
        sql = sql[: one.start] + quote_identifier(one.name[-1]) + sql[one.end :]
    ctes = ", ".join(f"{quote_identifier(key[1])} AS ({one.read_sql(**form)})" for key, one in views.items())
    if lexemes[0].upper != "WITH":
        return f"{sql[: lexemes[0].start]}WITH {ctes} {sql[lexemes[0].start :]}"
    end = lexemes[lexemes[1].upper == "RECURSIVE"].end
    return f"{sql[:end]} {ctes},{sql[end:]}"
