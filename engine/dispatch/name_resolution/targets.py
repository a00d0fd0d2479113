"""Finds the objects that DDL, GRANT and admin statements name at their start, outside any query clause.

`parser/references.py` handles the rest of the statement.
"""

from __future__ import annotations

from dataclasses import field, replace

from ...lazy import dataclass
from ...parser.lexer import Kind, Lexeme
from ...parser.references import Reference, ReferenceKind, reference_at, references_in_string
from ...parser.target import start_of_target

_REFERENCE_KINDS = {
    "TABLE": ReferenceKind.RELATION,
    "VIEW": ReferenceKind.RELATION,
    "COLUMN": ReferenceKind.RELATION,
    "MACRO": ReferenceKind.FUNCTION,
    "FUNCTION": ReferenceKind.FUNCTION,
    "TYPE": ReferenceKind.TYPE,
    "SEQUENCE": ReferenceKind.SEQUENCE,
    "INDEX": ReferenceKind.INDEX,
    "SCHEMA": ReferenceKind.SCHEMA,
}
_ON_TABLES = frozenset({"INDEX", "TRIGGER"})
_DDL_VERBS = frozenset({"CREATE", "DROP", "ALTER", "COMMENT", "REFRESH"})
_SHARD_VERBS = frozenset({"SPLIT", "MERGE", "MOVE", "SHOW"})
_PRAGMAS = frozenset({"TABLE_INFO", "STORAGE_INFO", "SHOW"})


@dataclass(frozen=True, slots=True)
class Head:
    """A `Head` describes the objects that the start of a statement names.

    Ordinary parsing resumes at lexeme index `rest`. The objects in `used` must exist. `made` is the object being
    created, unless it is temporary. `kind` is the object keyword of a DDL statement.
    """

    rest: int = 0
    used: list[Reference] = field(default_factory=list)
    made: Reference | None = None
    kind: str = ""

    @property
    def has_columns(self) -> bool:
        """Return whether the DDL is for a table or macro, whose name may be followed by a list of typed names."""
        return self.kind in ("TABLE", "MACRO", "FUNCTION")


def head_of(lexemes: list[Lexeme]) -> Head:
    """Return the objects that the start of a DDL, GRANT or admin statement creates or uses, if any."""
    words = [lexeme.upper for lexeme in lexemes]
    first, second = [*words[:2], "", ""][:2]
    if first == "EXPLAIN":
        at = next((at for at, word in enumerate(words[:12]) if word in _DDL_VERBS), 0)
        is_body = at > 0 and "SELECT" not in words[:at] and "FROM" not in words[:at]
        inner = head_of(lexemes[at:]) if is_body else Head()
        return replace(inner, rest=inner.rest + at * is_body)
    if first in _DDL_VERBS and second != "POLICY":
        return _ddl_head(lexemes, words)
    if first in ("GRANT", "REVOKE") or first in _DDL_VERBS:
        at = words.index("ON") + 1 if "ON" in words else len(words)
        sort = ReferenceKind.SEQUENCE if words[at : at + 1] == ["SEQUENCE"] else ReferenceKind.RELATION
        at += words[at : at + 1] in (["TABLE"], ["SEQUENCE"])
        return Head(len(words), _name_list(lexemes, at, sort)[0])
    if first in _SHARD_VERBS and second in ("SHARD", "SHARDS"):
        at = next((at for at, word in enumerate(words) if word in ("OF", "FROM")), len(words))
        at += words[at + 1 : at + 2] == ["TABLE"]
        return Head(len(words), _name_list(lexemes, at + 1, ReferenceKind.RELATION)[0])
    if words[:2] == ["CHECK", "TABLE"]:
        return Head(len(words), _name_list(lexemes, 2, ReferenceKind.RELATION)[0])
    if words[:2] == ["RESTORE", "TABLE"] or words[:3] == ["SHOW", "COMMITS", "OF"]:
        # The table may have been dropped, so resolve it in the schema where it would be created.
        named = _name_list(lexemes, 2 + (first == "SHOW"), ReferenceKind.RELATION)[0]
        return Head(len(words), made=next(iter(named), None), kind="TABLE")
    if first in ("PRAGMA", "CALL") and second in _PRAGMAS and len(lexemes) > 3:
        if lexemes[3].kind is Kind.STRING:
            return Head(len(words), references_in_string(lexemes[3], ReferenceKind.RELATION))
        bare = _name_list(lexemes, 3, ReferenceKind.RELATION)[0]
        return Head(len(words), [replace(reference, in_string=True) for reference in bare])
    return Head()


def _ddl_head(lexemes: list[Lexeme], words: list[str]) -> Head:
    """Return the objects that a CREATE, ALTER, DROP, COMMENT or REFRESH creates or acts on."""
    at = start_of_target(lexemes)
    kind = next((word for word in words[1:] if word in _REFERENCE_KINDS or word in _ON_TABLES), "")
    if not kind or kind not in words[1 : at + 1]:
        return Head(len(words))  # The DDL is about a role, an alert or a secret.
    if "MATERIALIZED" in words[1:at] and words[1] != "INCREMENTAL":
        kind = "TABLE"  # Unlike a view's query, its query does not search its own schema first.
    if kind == "TRIGGER" or (kind == "INDEX" and words[0] == "CREATE"):
        at = words.index("ON", at) + 1 if "ON" in words[at:] else len(words)
        used, rest = _name_list(lexemes, at + (words[at : at + 1] == ["ONLY"]), ReferenceKind.RELATION)
        return Head(rest, used, kind=kind)
    at += words[0] == "ALTER" and words[at : at + 1] == ["ONLY"]
    used, rest = _name_list(lexemes, at, _REFERENCE_KINDS[kind])
    if kind == "SEQUENCE" and "OWNED" in words[rest:]:
        used += map(
            _table_of_column, _name_list(lexemes, words.index("OWNED", rest) + 2, ReferenceKind.RELATION)[0]
        )
    if words[0] != "CREATE" or not used:
        return Head(rest, list(map(_table_of_column, used)) if kind == "COLUMN" else used, kind=kind)
    is_temporary = "TEMP" in words[:at] or "TEMPORARY" in words[:at]
    return Head(rest, used[1:], None if is_temporary else used[0], kind)


def _table_of_column(column: Reference) -> Reference:
    """Return the table part of a qualified column name, with the span of the whole name."""
    return (
        column if len(column.name) == 1 else replace(column, name=column.name[:-1], suffix=column.name[-1:])
    )


def _name_list(lexemes: list[Lexeme], index: int, sort: ReferenceKind) -> tuple[list[Reference], int]:
    """Return the comma-separated names that begin at `index`, and the index after them."""
    names: list[Reference] = []
    while (found := reference_at(lexemes, index, sort)) is not None:
        reference, index = found
        names.append(reference)
        if index >= len(lexemes) or lexemes[index].text != ",":
            break
        index += 1
    return names, index
