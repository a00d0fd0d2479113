"""Summaries of archived commits help users find a recovery target.

A summary has only verbs and table names, because the rest of a statement may contain any value.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence
from functools import lru_cache
from pathlib import Path

from ..archive.changes import Commit
from ..archive.timeline import Timeline
from ..catalog.model import Catalog
from ..catalog.objects import TableState
from ..catalog.store import decode
from ..gateway.schema.names import REPLACEMENT
from ..gateway.services.backups import CommitInfo
from ..parser.classify import classify
from ..parser.lexer import significant
from ..parser.target import name_of_target, statement_prefix
from ..parser.timestamps import datetime_of
from ..storage.operations import RUN_PREPARED, Operation, StoredParts
from ..types import fold
from .log_scan import changes_in

_Key = tuple[str, str]
_Action = tuple[str, _Key | None]
"""An action is a verb with the lowercase schema and name of its table."""

_MAX_ACTIONS = 8
_VERB_BY_STATE = {TableState.CREATING: "CREATE TABLE", TableState.DROPPING: "DROP TABLE"}


def last_commits(
    timelines: Sequence[Timeline],
    since_us: int,
    until_us: int | None,
    table: _Key | None,
    limit: int,
    scratch: Path,
) -> list[CommitInfo]:
    """Return the last `limit` archived commits in a time range, with their SQL verbs and table names.

    `table`, if given, selects those that changed it. Large transactions spill to `scratch`. Raises errors.Error.
    """
    wanted = None if table is None else (fold(table[0]), fold(table[1]))
    found: deque[CommitInfo] = deque(maxlen=limit)
    for timeline in timelines:
        segments = [segment for segment in timeline.segments() if segment.until_us >= since_us]
        for change in changes_in(timeline, segments, scratch):
            if until_us is not None and change.time_us > until_us:
                break
            if change.time_us < since_us:
                continue
            actions = (
                _commit_actions(change)
                if isinstance(change, Commit)
                else _catalog_actions(decode(change.data))
            )
            if actions and (wanted is None or any(key == wanted for _, key in actions)):
                transaction = change.transaction if isinstance(change, Commit) else None
                found.append(
                    CommitInfo(
                        change.position, datetime_of(change.time_us), transaction, _format_actions(actions)
                    )
                )
    return list(found)


def _commit_actions(commit: Commit) -> list[_Action]:
    """Return the distinct (verb, table) pairs of a commit's statements, without internal ones."""
    actions = (_statement_action(sql) for _, operation in commit.operations() for sql in _summary(operation))
    return [action for action in dict.fromkeys(actions) if action is not None]


def _summary(operation: Operation) -> Sequence[str]:
    """Return the beginning of an operation's SQL, or the stored summary of a prepared transaction."""
    if operation.sql == RUN_PREPARED:
        return StoredParts.of(operation).summary
    return [statement_prefix(operation.sql)]


@lru_cache(maxsize=1024)
def _statement_action(sql: str) -> _Action | None:
    """Return a logged statement's (verb, table), or None if it is internal or creates or drops a table.

    Such DDL is reported from the catalog instead.
    """
    words = [lexeme.upper for lexeme in significant(sql)[:2]]
    if words[:1] == ["WITH"]:
        return classify(sql).kind.upper(), _key(name_of_target(sql))
    if words in (["CREATE", "SCHEMA"], ["CREATE", "TABLE"], ["DROP", "TABLE"]):
        return None
    key = None if REPLACEMENT in sql else _key(name_of_target(sql))
    verb = "CREATE INDEX" if words in (["CREATE", "INDEX"], ["CREATE", "UNIQUE"]) else words[0]
    return None if key is None or key[0].partition("_")[0] == "duckraft" else (verb, key)


def _key(name: tuple[str, ...] | None) -> _Key | None:
    """Return the (schema, name) under which users know a logged table, or None if there is no name."""
    if not name:
        return None
    schema, last = table_key(name)
    return "main" if schema.startswith("duckraft_") else schema, last.removesuffix(REPLACEMENT)


def table_key(name: tuple[str, ...]) -> _Key:
    """Return the lowercase (schema, name) of a table that a logged statement names, with or without its shard."""
    *qualifiers, last = (fold(part) for part in name)
    if len(qualifiers) == 1 and (qualifiers[0] == "memory" or qualifiers[0].startswith("duckraft_")):
        return "main", last
    return qualifiers[-1] if qualifiers else "main", last


def _catalog_actions(catalog: Catalog) -> list[_Action]:
    """Return a (verb, table) pair for each table that a catalog shows as being created, dropped or replaced."""
    return [
        ("REPLACE TABLE" if REPLACEMENT in table.name else _VERB_BY_STATE[table.state], _key(table.key))
        for table in catalog.tables.values()
        if table.state in _VERB_BY_STATE and (table.key[0], table.key[1] + REPLACEMENT) not in catalog.tables
    ]


def _format_actions(actions: list[_Action]) -> str:
    """Format actions as text such as `INSERT orders, DELETE items`, only counting those after the eighth."""
    texts = [
        verb if key is None else f"{verb} {key[1] if key[0] == 'main' else '.'.join(key)}"
        for verb, key in actions[:_MAX_ACTIONS]
    ]
    return ", ".join(texts) + (f" and {len(actions) - _MAX_ACTIONS} more" if actions[_MAX_ACTIONS:] else "")
