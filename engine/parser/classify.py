"""Statements are classified by their leading lexemes.

Every text gets exactly one `StatementKind`, even if it does not parse; the rest of the grammar is checked elsewhere. A
WITH has the kind of its main statement. A leading parenthesis or unknown word counts as a query, so that DuckDB
validates it.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from enum import StrEnum

from ..lazy import dataclass
from ..types import fold
from .advisory import may_be_advisory
from .lexer import SHORT_TEXT_LENGTH, Kind, Lexeme, first_word, leading, matching_parenthesis, significant
from .locks import may_lock_rows
from .names import name_at, skip_if_exists
from .text_cache import cached_by_text
from .writable_ctes import find_writable_ctes


class StatementKind(StrEnum):
    """Each statement kind takes its own path through the engine."""

    QUERY = "query"
    EXPLAIN = "explain"
    EXPLAIN_ROUTE = "explain route"
    SHOW_CATALOG = "show catalog"
    INSERT = "insert"
    UPDATE = "update"
    DELETE = "delete"
    MERGE = "merge"
    TRUNCATE = "truncate"
    COPY_FROM = "copy from"
    COPY_TO = "copy to"
    CREATE_TABLE = "create table"
    CREATE_DEFINITION = "create definition"
    CREATE_INDEX = "create index"
    CREATE_SEQUENCE = "create sequence"
    DROP = "drop"
    ALTER = "alter"
    COMMENT = "comment"
    TRANSACTION = "transaction"
    SETTING = "setting"
    PREPARED = "prepared"
    FILES = "files"
    ATTACHMENT = "attachment"
    CHECKPOINT = "checkpoint"
    LOCK = "lock"
    ADVISORY = "advisory"
    ROW_LOCKS = "row locks"
    ADMIN = "admin"
    ACCESS = "access"
    PARTITIONS = "partitions"
    SUBSCRIBE = "subscribe"
    MATERIALIZED = "materialized view"
    EMPTY = "empty"


ROW_WRITES = frozenset(
    {StatementKind.INSERT, StatementKind.UPDATE, StatementKind.DELETE, StatementKind.MERGE}
)
"""These writes may have subqueries and RETURNING."""
DML = ROW_WRITES | {StatementKind.TRUNCATE, StatementKind.COPY_FROM}
CREATE_OBJECT = frozenset(
    {StatementKind.CREATE_TABLE, StatementKind.CREATE_DEFINITION, StatementKind.CREATE_SEQUENCE}
)
"""These create an object that has an owner. An index belongs to its table."""
DDL = CREATE_OBJECT | {
    StatementKind.CREATE_INDEX,
    StatementKind.DROP,
    StatementKind.ALTER,
    StatementKind.COMMENT,
}

_READ_FILES = ROW_WRITES | {
    StatementKind.QUERY,
    StatementKind.CREATE_TABLE,
    StatementKind.COPY_TO,
    StatementKind.EXPLAIN,
}
_FILES = re.compile(r"read_(?:csv|json|ndjson)|\.(?:[ct]sv|json|jsonl|ndjson)\b", re.IGNORECASE)
_CHARACTERS_BEFORE_VALUES = 20_000


@dataclass(frozen=True, slots=True)
class Classified:
    """`Classified` holds a statement's kind and the details in its leading words.

    `object_kind` is the object of a CREATE or DROP (`TABLE`, `VIEW`, `MACRO`, …). `body_start` is the offset of the
    body after EXPLAIN or SHOW, otherwise 0. `temporary`, `or_replace` and `unique` are modifiers of CREATE. `if_exists`
    covers DROP's IF EXISTS and CREATE's IF NOT EXISTS.
    """

    kind: StatementKind
    object_kind: str = ""
    body_start: int = 0
    temporary: bool = False
    or_replace: bool = False
    if_exists: bool = False
    unique: bool = False


ADMIN_WORDS = frozenset(
    {
        *("HELP", "KILL", "CANCEL", "TERMINATE", "PAUSE", "RESUME", "RELOAD", "SHUTDOWN"),
        *("FAILOVER", "DRAIN", "RESTART", "REMOVE", "CHECK", "REPAIR", "SILENCE", "TEST"),
        *("BACKUP", "VERIFY", "RESTORE", "PROMOTE"),
    }
)
"""These words start admin commands, and no DuckDB statement."""

_CLUSTER_VERBS = {"SET": "CLUSTER", "RESET": "CLUSTER", "ALTER": "NODE"}
"""These DuckDB keywords start an admin command when the mapped word follows."""

_DDL_VERBS = frozenset({"CREATE", "ALTER", "DROP"})
"""These words start an admin command when REPLICATION GROUP or SUBSCRIPTION follows."""

_VIEW_VERBS = _DDL_VERBS | {"COMMENT", "REFRESH"}

_ALERT_VERBS = frozenset({"CREATE", "ALTER", "DROP", "SET", "RESET", "SILENCE", "TEST"})
"""These words start an admin command when ALERT or GLOBAL ALERT_WEBHOOK follows."""

_ARCHIVE_VERBS = frozenset({"BACKUP", "VERIFY", "RESTORE", "PROMOTE", "SHOW", "SET", "RESET"})
"""These words can start admin commands about the archive."""
_ARCHIVE_SETTINGS = frozenset(
    {"ARCHIVE", "ARCHIVE_KEY_FILE", "ARCHIVE_RETENTION", "ARCHIVE_BACKUP_INTERVAL", "ARCHIVE_CAPTURE"}
)

_TASK_VERBS = {
    **dict.fromkeys(("SPLIT", "REBALANCE", "REWRITE", "CONFIRM", "REVERSE", "WAIT", "RESHARD"), ""),
    **dict.fromkeys(("PAUSE", "RESUME", "CANCEL"), "TASK"),
    "MERGE": "SHARDS",
    "MOVE": "SHARD",
    "ALTER": "TABLE",
}
"""This maps the first words of resharding statements to the required second word, if any."""

_LAYOUT_ACTIONS = frozenset({"SHARD", "SHARDS", "REFERENCE", "COLOCATE", "ON", "MOVE"})
"""These ALTER TABLE actions move rows."""

_SIMPLE = {
    "UPDATE": StatementKind.UPDATE,
    "DELETE": StatementKind.DELETE,
    "MERGE": StatementKind.MERGE,
    "INSERT": StatementKind.INSERT,
    "TRUNCATE": StatementKind.TRUNCATE,
    "ALTER": StatementKind.ALTER,
    "COMMENT": StatementKind.COMMENT,
    "BEGIN": StatementKind.TRANSACTION,
    "START": StatementKind.TRANSACTION,
    "COMMIT": StatementKind.TRANSACTION,
    "END": StatementKind.TRANSACTION,
    "ROLLBACK": StatementKind.TRANSACTION,
    "ABORT": StatementKind.TRANSACTION,
    "SAVEPOINT": StatementKind.TRANSACTION,
    "RELEASE": StatementKind.TRANSACTION,
    "HOLD": StatementKind.TRANSACTION,
    "RESET": StatementKind.SETTING,
    "PRAGMA": StatementKind.SETTING,
    "USE": StatementKind.SETTING,
    "EXECUTE": StatementKind.PREPARED,
    "DEALLOCATE": StatementKind.PREPARED,
    "EXPORT": StatementKind.FILES,
    "IMPORT": StatementKind.FILES,
    "ATTACH": StatementKind.ATTACHMENT,
    "DETACH": StatementKind.ATTACHMENT,
    "INSTALL": StatementKind.SETTING,
    "LOAD": StatementKind.SETTING,
    "PARTITIONS": StatementKind.PARTITIONS,
    "CHECKPOINT": StatementKind.CHECKPOINT,
    "OPTIMIZE": StatementKind.CHECKPOINT,
    "VACUUM": StatementKind.CHECKPOINT,
    "ANALYZE": StatementKind.CHECKPOINT,
    "ANALYSE": StatementKind.CHECKPOINT,
    "FORCE": StatementKind.CHECKPOINT,
    "LOCK": StatementKind.LOCK,
    "UNLOCK": StatementKind.LOCK,
    "GRANT": StatementKind.ACCESS,
    "REVOKE": StatementKind.ACCESS,
    **dict.fromkeys(ADMIN_WORDS, StatementKind.ADMIN),
}

_WRITES_AFTER_WITH = frozenset({"INSERT", "UPDATE", "DELETE", "MERGE"})
_BEGIN_QUERY = frozenset({"SELECT", "FROM", "VALUES"})
_CREATE_MODIFIERS = frozenset(
    {"OR", "REPLACE", "TEMP", "TEMPORARY", "UNIQUE", "PERSISTENT", "SECURE", "RECURSIVE"}
)
_DEFINITIONS = frozenset({"VIEW", "MACRO", "FUNCTION", "TYPE", "SCHEMA", "TRIGGER"})
CATALOG_LISTS = frozenset(
    {
        *("TABLES", "SHARDS", "COLUMNS", "STATISTICS", "NODES", "SERVERS"),
        *("TRANSACTIONS", "LOCKS", "DEADLOCKS", "SESSIONS", "CLIENTS", "STATS", "POOLS", "WORKERS"),
        *("SETTINGS", "CONFIG", "STATE", "VERSION", "LISTS", "USERS", "ROLES", "GRANTS", "AUDIT"),
        *("MEMBERS", "LEADER", "PRIMARY", "REPLICAS", "REPLICATION", "GROUPS", "EVENTS", "CLUSTER"),
        *("GROUP_REPLICAS", "ALERTS", "ALERT_HISTORY", "TASKS"),
        *("ADVICE", "SHARD_LOAD", "NODE_LOAD"),
        *("STATEMENTS", "STATEMENTS_WINDOW", "METRICS", "PROGRESS"),
        *("ARCHIVE", "BACKUPS", "CERTIFICATES", "STANDBY", "SUBSCRIPTIONS", "JOBS", "SOURCES"),
    }
)
"""SHOW accepts these lists, besides SLOW QUERIES and DuckDB's own. The admin command registry has the same."""

LIST_ALIASES = {
    "config": "settings",
    "workers": "pools",
    "servers": "nodes",
    "members": "nodes",
    "roles": "users",
    "cluster": "cluster_settings",
}
"""These are SHOW's aliases for list names: PgBouncer's names, common synonyms and short forms."""

LIVE_LISTS = frozenset(
    {
        *("transactions", "locks", "deadlocks"),
        *("sessions", "clients", "progress", "stats", "pools", "state", "lists", "audit"),
        *("nodes", "leader", "primary", "replicas", "replication", "groups", "events", "cluster_settings"),
        *("group_replicas", "alerts", "alert_history", "tasks"),
        *("advice", "shard_load", "node_load"),
        *("statements", "statements_window", "slow_queries", "metrics"),
        *(
            "archive",
            "backups",
            "certificates",
            "standby",
            "subscriptions",
            "jobs",
            "sources",
            "source_partitions",
        ),
    }
)
"""These lists show live state, independent of a transaction's snapshot and of commits on other nodes."""


_DML_START = re.compile(r"\s*(?:insert|update|delete)\s", re.IGNORECASE)


def begins_as_write(text: str) -> bool:
    """Cheaply test whether a text starts with INSERT, UPDATE or DELETE, with no WITH or comment before it."""
    return _DML_START.match(text) is not None


@cached_by_text
def classify(text: str) -> Classified:
    """Classify a statement by its keywords: return its kind (query, INSERT, DROP, …), object kind and modifiers."""
    is_long_write = len(text) >= SHORT_TEXT_LENGTH and _SIMPLE.get(first_word(text)) in ROW_WRITES
    lexemes = leading(text, 4) if is_long_write else significant(text)
    if not lexemes or all(lexeme.text == ";" for lexeme in lexemes):
        return Classified(StatementKind.EMPTY)
    first = lexemes[0].upper
    if first in _DDL_VERBS and (secured := _row_security_kind(lexemes)):
        return Classified(StatementKind.ACCESS, object_kind=secured)
    if first in _VIEW_VERBS and _is_materialized_view_command(lexemes):
        is_build = [lexeme.upper for lexeme in lexemes[:2]] == ["REFRESH", "INCREMENTAL"]
        return Classified(StatementKind.MATERIALIZED, object_kind="BUILD" if is_build else "")
    if _is_resharding_command(lexemes):
        return Classified(StatementKind.ADMIN, object_kind="TASK")
    if first in _CLUSTER_VERBS and (_is_cluster_command(lexemes) or _is_reset_statements(lexemes)):
        return Classified(StatementKind.ADMIN)
    if first in _DDL_VERBS and [lexeme.upper for lexeme in lexemes[1:3]] == ["REPLICATION", "GROUP"]:
        return Classified(StatementKind.ADMIN, object_kind="GROUP")
    if first in (*_DDL_VERBS, "VERIFY") and [lexeme.upper for lexeme in lexemes[1:2]] == ["SUBSCRIPTION"]:
        return Classified(StatementKind.ADMIN, object_kind="SUBSCRIPTION")
    if first in _DDL_VERBS and [lexeme.upper for lexeme in lexemes[1:2]] == ["SOURCE"]:
        return Classified(StatementKind.ADMIN, object_kind="SOURCE")
    if first in ("CREATE", "DROP") and [lexeme.upper for lexeme in lexemes[1:2]] == ["DATABASE"]:
        return Classified(StatementKind.ADMIN, object_kind="DATABASE")
    if first in _ALERT_VERBS and _is_alert_command(lexemes):
        return Classified(StatementKind.ADMIN, object_kind="ALERT")
    if first in _ARCHIVE_VERBS and _is_archive_command(lexemes):
        return Classified(StatementKind.ADMIN, object_kind="ARCHIVE")
    if first in ("CREATE", "ALTER", "DROP") and _is_role_command(lexemes):
        return Classified(StatementKind.ACCESS)
    if first == "SUBSCRIBE":
        asks_position = [lexeme.upper for lexeme in lexemes[1:3]] in (["POSITION"], ["POSITION", "OF"])
        return Classified(StatementKind.SUBSCRIBE, object_kind="POSITION" if asks_position else "")
    if first in _SIMPLE:
        return Classified(_SIMPLE[first])
    special = {
        "WITH": _classify_with,
        "EXPLAIN": _classify_explain,
        "SHOW": _classify_show,
        "COPY": _classify_copy,
        "CREATE": _classify_create,
        "DROP": _classify_drop,
        "SET": _classify_set,
        "PREPARE": _classify_prepare,
    }.get(first)
    found = special(lexemes) if special is not None else Classified(StatementKind.QUERY)
    return Classified(_kind_of_query(text)) if found.kind is StatementKind.QUERY else found


def _row_security_kind(lexemes: list[Lexeme]) -> str:
    """Return `POLICY` or `ROW SECURITY` for DDL that configures row-level security, and "" for any other."""
    if lexemes[1:] and lexemes[1].upper == "POLICY":
        return "POLICY"
    words = (
        " ".join(lexeme.upper or lexeme.text[0] for lexeme in lexemes) if lexemes[0].upper == "ALTER" else ""
    )
    return "ROW SECURITY" if " ROW LEVEL SECURITY" in words or "SET ( SECURITY_" in words else ""


def _is_resharding_command(lexemes: list[Lexeme]) -> bool:
    """Return whether a statement reshards data or controls a resharding task."""
    first = lexemes[0].upper
    if first not in _TASK_VERBS:
        return False
    words = [lexeme.upper or lexeme.text for lexeme in lexemes[:12]]
    if first == "MOVE" and len(words) < 4:
        return False  # A cursor may be named `shard`.
    if first != "ALTER":
        return _TASK_VERBS[first] in ("", *words[1:2])
    found = name_at(lexemes, skip_if_exists(lexemes, 2))
    if words[1:2] != ["TABLE"] or found is None:
        return False
    action, *rest = words[found[1] :] or [""]
    return action in _LAYOUT_ACTIONS or (
        action in ("ADD", "DROP") and rest[:2] in (["BOUND", "("], ["VALUES", "("])
    )


def _is_materialized_view_command(lexemes: list[Lexeme]) -> bool:
    """Return whether a statement is a REFRESH, or DDL or a COMMENT on a materialized view."""
    first, *words = (lexeme.upper for lexeme in lexemes[:4] if lexeme.upper not in ("ON", "INCREMENTAL"))
    return first == "REFRESH" or words[:2] == ["MATERIALIZED", "VIEW"]


def _is_cluster_command(lexemes: list[Lexeme]) -> bool:
    """Detect SET CLUSTER name, RESET CLUSTER name and ALTER NODE, but not a setting named `cluster`."""
    second, third = ([lexeme.upper or lexeme.text for lexeme in lexemes[1:3]] + ["", ""])[:2]
    return second == _CLUSTER_VERBS[lexemes[0].upper] and third not in ("", ";", "=", "TO")


def _is_alert_command(lexemes: list[Lexeme]) -> bool:
    """Return whether a statement is an ALERT command, or sets or resets the global `alert_webhook`."""
    first, *words = (lexeme.upper for lexeme in lexemes[:4])
    if first == "SET" or words[:1] == ["GLOBAL"]:
        return words[:2] == ["GLOBAL", "ALERT_WEBHOOK"]
    return words[:1] == ["ALERT"] or words == ["OR", "REPLACE", "ALERT"]


def _is_archive_command(lexemes: list[Lexeme]) -> bool:
    """Return whether a statement is BACKUP, VERIFY, RESTORE, PROMOTE, SHOW COMMITS or sets an archive option.

    Its first word must be in `_ARCHIVE_VERBS`.
    """
    first, *words = (lexeme.upper for lexeme in lexemes[:3] if lexeme.upper != "GLOBAL")
    if first in ("SET", "RESET"):
        return not _ARCHIVE_SETTINGS.isdisjoint(words[:1])
    return first != "SHOW" or words[:1] == ["COMMITS"]


def _is_reset_statements(lexemes: list[Lexeme]) -> bool:
    """Return whether the statement is RESET STATEMENTS, which does not refer to a setting."""
    return [lexeme.upper for lexeme in lexemes[:2]] == ["RESET", "STATEMENTS"]


def _is_role_command(lexemes: list[Lexeme]) -> bool:
    """Return whether a CREATE, ALTER or DROP concerns a role, default privileges or OWNER TO."""
    words = [lexeme.upper for lexeme in lexemes if lexeme.text != ";"]
    return words[1:2] in (["USER"], ["ROLE"], ["GROUP"], ["DEFAULT"]) or words[-3:-1] == ["OWNER", "TO"]


def _kind_of_query(text: str) -> StatementKind:
    """Classify a query as ROW_LOCKS (writable CTE or locking clause), ADVISORY (advisory lock call) or plain QUERY.

    The test may give false positives, so the handler checks further.
    """
    if find_writable_ctes(text):
        return StatementKind.ROW_LOCKS
    if may_be_advisory(text):
        return StatementKind.ADVISORY
    return StatementKind.ROW_LOCKS if may_lock_rows(text) else StatementKind.QUERY


def _top_level_words(lexemes: list[Lexeme]) -> Iterator[str]:
    """Yield the uppercase words outside parentheses, skipping the first word."""
    index = 1
    while index < len(lexemes):
        if lexemes[index].text == "(" and lexemes[index].kind is Kind.SYMBOL:
            closing = matching_parenthesis(lexemes, index)
            if closing is None:
                return
            index = closing
        else:
            yield lexemes[index].upper
        index += 1


def _classify_with(lexemes: list[Lexeme]) -> Classified:
    """Classify a WITH by the statement after its common table expressions."""
    for word in _top_level_words(lexemes):
        if word in _WRITES_AFTER_WITH:
            return Classified(_SIMPLE[word])
        if word in _BEGIN_QUERY:
            break  # Later words may be columns named like statements.
    return Classified(StatementKind.QUERY)


def _classify_explain(lexemes: list[Lexeme]) -> Classified:
    """Distinguish EXPLAIN ROUTE from EXPLAIN [ANALYZE], and find where the explained statement starts."""
    index = 1
    if index < len(lexemes) and lexemes[index].upper == "ROUTE":
        start = lexemes[index + 1].start if len(lexemes) > index + 1 else lexemes[index].end
        return Classified(StatementKind.EXPLAIN_ROUTE, body_start=start)
    if index < len(lexemes) and lexemes[index].upper in ("ANALYZE", "ANALYSE"):
        index += 1
    start = lexemes[index].start if index < len(lexemes) else lexemes[index - 1].end
    return Classified(StatementKind.EXPLAIN, body_start=start)


def _classify_show(lexemes: list[Lexeme]) -> Classified:
    """Classify a SHOW as an admin command, a read of a duckraft system table, or a query that DuckDB answers."""
    # DuckDB lists the tables of one schema.
    words = [lexeme.upper for lexeme in lexemes[1:3]]
    in_schema = words[1:] in (["FROM"], ["IN"]) and words[0] != "SHARDS"
    if words == ["SHARD", "OF"] or words[:1] in (["HELP"], ["ALERT_WEBHOOK"]):
        return Classified(StatementKind.ADMIN)
    if words == ["SLOW", "QUERIES"]:
        return Classified(StatementKind.SHOW_CATALOG, object_kind="slow_queries", body_start=lexemes[2].end)
    if len(lexemes) > 1 and lexemes[1].upper in CATALOG_LISTS and not in_schema:
        return Classified(
            StatementKind.SHOW_CATALOG, object_kind=fold(lexemes[1].text), body_start=lexemes[1].end
        )
    return Classified(StatementKind.QUERY)


def _classify_copy(lexemes: list[Lexeme]) -> Classified:
    """Distinguish COPY … FROM, COPY … TO and COPY FROM DATABASE."""
    if [lexeme.upper for lexeme in lexemes[1:3]] == ["FROM", "DATABASE"]:
        return Classified(StatementKind.FILES)
    direction = next((word for word in _top_level_words(lexemes) if word in ("FROM", "TO")), "TO")
    return Classified(StatementKind.COPY_FROM if direction == "FROM" else StatementKind.COPY_TO)


def _classify_create(lexemes: list[Lexeme]) -> Classified:
    """Classify a CREATE by its object, and record TEMPORARY, OR REPLACE, UNIQUE and IF NOT EXISTS."""
    index = 1
    modifiers: set[str] = set()
    while index < len(lexemes) and lexemes[index].upper in _CREATE_MODIFIERS:
        modifiers.add(lexemes[index].upper)
        index += 1
    word = lexemes[index].upper if index < len(lexemes) else ""
    temporary = bool(modifiers & {"TEMP", "TEMPORARY"})
    kind = {
        "TABLE": StatementKind.CREATE_TABLE,
        "INDEX": StatementKind.CREATE_INDEX,
        "SEQUENCE": StatementKind.CREATE_SEQUENCE,
    }.get(word)
    if kind is None:
        # An invalid CREATE also goes to the gateway, so that DuckDB reports the error.
        kind = StatementKind.CREATE_DEFINITION if word in _DEFINITIONS else StatementKind.QUERY
    return Classified(
        kind,
        object_kind=word,
        temporary=temporary,
        or_replace="REPLACE" in modifiers,
        unique="UNIQUE" in modifiers,
        if_exists=_if_exists(lexemes, index + 1),
    )


def may_read_text_files(text: str, classified: Classified) -> bool:
    """Return whether a statement may read a CSV or JSON file."""
    if classified.kind in _READ_FILES:
        # Text beyond this length is assumed to be only values.
        return _FILES.search(text, 0, _CHARACTERS_BEFORE_VALUES) is not None
    return classified.kind is StatementKind.COPY_FROM


def _classify_drop(lexemes: list[Lexeme]) -> Classified:
    """Classify a DROP, and record its object kind and whether it has IF EXISTS."""
    if len(lexemes) > 2 and lexemes[1].upper in ("MACRO", "FUNCTION") and lexemes[2].upper == "TABLE":
        return Classified(StatementKind.DROP, object_kind="MACRO TABLE", if_exists=_if_exists(lexemes, 3))
    word = lexemes[1].upper if len(lexemes) > 1 else ""
    return Classified(StatementKind.DROP, object_kind=word, if_exists=_if_exists(lexemes, 2))


def _classify_set(lexemes: list[Lexeme]) -> Classified:
    """Distinguish SET TRANSACTION, CONSTRAINTS and SESSION CHARACTERISTICS from settings of the same names."""
    words = [lexeme.text if lexeme.kind is Kind.QUOTED else lexeme.upper for lexeme in lexemes[1:3]]
    if words == ["SESSION", "CHARACTERISTICS"] or (
        words[:1] in (["TRANSACTION"], ["CONSTRAINTS"]) and words[1:] != [""]
    ):
        return Classified(StatementKind.TRANSACTION)
    return Classified(StatementKind.SETTING)


def _classify_prepare(lexemes: list[Lexeme]) -> Classified:
    """Distinguish PREPARE TRANSACTION 'name' from a prepared statement."""
    is_transaction = len(lexemes) > 2 and lexemes[1].upper == "TRANSACTION" and lexemes[2].kind is Kind.STRING
    return Classified(StatementKind.TRANSACTION if is_transaction else StatementKind.PREPARED)


def _if_exists(lexemes: list[Lexeme], index: int) -> bool:
    """Return whether IF EXISTS or IF NOT EXISTS starts at a lexeme index."""
    return skip_if_exists(lexemes, index) > index
