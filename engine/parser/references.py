"""The reference scan finds the relations, functions, types, sequences and indexes that a statement names.

It works on lexemes, because DuckDB exposes parse trees only for queries, and it never fails. References to CTEs in
scope are omitted. It may mistake a keyword for a name, such as `NULL` for a type, which is harmless because no object
has that name.

`dispatch/name_resolution` handles the leading words of DDL and resolves the names.
"""

from __future__ import annotations

from dataclasses import field, replace
from enum import Enum

from ..lazy import dataclass
from ..types import fold
from .lexer import Kind, Lexeme, significant
from .names import name_at


class ReferenceKind(Enum):
    """This is the kind of object that a name refers to. Objects of different kinds may share a name."""

    RELATION = "relation"
    FUNCTION = "function"
    TYPE = "type"
    SEQUENCE = "sequence"
    INDEX = "index"
    SCHEMA = "schema"


@dataclass(frozen=True, slots=True)
class Reference:
    """A `Reference` is a name with its span in the text.

    - `in_string` means that it is written as a string literal and must remain one.
    - `is_parent` marks the table that a foreign key references.
    - `receiver` has, for a call like `x.f(…)`, the offsets of `x`, the dot, and the end of the opening parenthesis.
    - `suffix` is a column name that follows it within the span.
    - `is_source` marks a function in FROM, or a type that supplies a PIVOT's values.
    """

    sort: ReferenceKind
    name: tuple[str, ...]
    start: int
    end: int
    in_string: bool = False
    is_parent: bool = False
    receiver: tuple[int, int, int] | None = None
    suffix: tuple[str, ...] = ()
    is_source: bool = False


@dataclass(slots=True)
class References:
    """`References` holds everything found in one statement.

    `items` are the spans of SELECT and RETURNING list items, and `queries` the strings that `query()` runs.
    `computes_names` is true if the statement reads a relation whose name is not a literal.
    """

    names: list[Reference] = field(default_factory=list)
    items: list[tuple[int, int]] = field(default_factory=list)
    queries: list[Lexeme] = field(default_factory=list)
    computes_names: bool = False


class _Clause(Enum):
    """These are the clauses that the scanner distinguishes, because they decide what a name refers to."""

    OTHER = "other"
    WITH = "with"
    SELECT = "select"
    FROM = "from"
    ON = "on"
    COLUMNS = "names with types"
    TYPES = "types"


@dataclass(slots=True)
class _Level:
    """A `_Level` is the scanner's state inside one pair of brackets, or at the top level.

    - `call` is the word before the bracket, and `verb` the verb of the statement inside.
    - `wants` is the expected role of the next name.
    - `expressions` has the folded names of the CTEs in scope, and `defined` the CTE being read.
    - `element` is the index after the last comma, or of the clause's start.
    - `operand` is the index at which a chain such as `a.b[1].c()` starts.
    """

    call: str = ""
    verb: str = ""
    clause: _Clause = _Clause.OTHER
    wants: str = ""
    expressions: frozenset[str] = frozenset()
    defined: str = ""
    is_recursive: bool = False
    recurring: str = ""
    """This recursive CTE comes into scope at the next UNION."""
    element: int = 0
    operand: int = 0


_SOURCE, _TARGET, _PARENT = "source", "target", "parent"
_OPEN, _CLOSE = frozenset("([{"), frozenset(")]}")
_WITH_FROM = frozenset({"EXTRACT", "SUBSTRING", "TRIM", "OVERLAY"})
ENDS_CLAUSE = frozenset(
    {
        *("WHERE", "GROUP", "HAVING", "ORDER", "LIMIT", "OFFSET", "WINDOW", "QUALIFY", "FETCH"),
        *("UNION", "EXCEPT", "INTERSECT", "DO"),
    }
)
_BEFORE_STATEMENT = frozenset(
    {"", "(", ")", ";", "AS", "EXPLAIN", "ANALYZE", "ANALYSE", "ROUTE", "ROW", "STATEMENT", "BEGIN", "ATOMIC"}
)
_BEFORE_TARGET = frozenset({"UPDATE", "TRUNCATE", "COPY", "LOCK", "VACUUM"})
_BEFORE_SOURCE = frozenset(
    {"DESCRIBE", "SUMMARIZE", "SHOW", "PIVOT", "UNPIVOT", "PIVOT_WIDER", "PIVOT_LONGER"}
)
BEGINS_QUERY = _BEFORE_SOURCE | {"SELECT", "FROM", "WITH", "VALUES", "TABLE"}
_NO_NAMES = frozenset({"LATERAL", "ONLY", "ANALYZE", "ANALYSE", "FULL", "VERBOSE"})
_NO_CALLS = frozenset(
    {"AND", "OR", "NOT", "IN", "CASE", "WHEN", "THEN", "ELSE", "BY", "ON", "LIKE", "BETWEEN"}
)
"""A parenthesis after these words starts an operand, not an argument list."""
_NAMES = (Kind.WORD, Kind.QUOTED)
_IN_STRINGS = {
    **dict.fromkeys(("NEXTVAL", "CURRVAL", "SETVAL"), ReferenceKind.SEQUENCE),
    **dict.fromkeys(
        ("PRAGMA_TABLE_INFO", "PRAGMA_STORAGE_INFO", "PRAGMA_SHOW", "DUCKDB_TABLE_SAMPLE", "QUERY_TABLE"),
        ReferenceKind.RELATION,
    ),
}
"""These functions take an object name as their first argument."""
_READ_BY_NAME = frozenset(
    {"QUERY", "QUERY_TABLE", "HISTOGRAM", "HISTOGRAM_VALUES", "JSON_EXECUTE_SERIALIZED_SQL"}
)


def references(lexemes: list[Lexeme], start: int = 0, *, has_columns: bool = False) -> References:
    """Find the relations, functions, types and sequences that a statement names, from lexeme `start` on.

    `has_columns` means that column definitions begin there.
    """
    return _Reader(lexemes, start if has_columns else -1).read(start)


def reference_at(lexemes: list[Lexeme], index: int, sort: ReferenceKind) -> tuple[Reference, int] | None:
    """Return the name at `index` and the next index, or None. DuckDB accepts a string as a relation name."""
    found = name_at(lexemes, index)
    if found is not None:
        return Reference(sort, found[0], lexemes[index].start, lexemes[found[1] - 1].end), found[1]
    text = lexemes[index].string if index < len(lexemes) and sort is ReferenceKind.RELATION else None
    return (Reference(sort, (text,), lexemes[index].start, lexemes[index].end), index + 1) if text else None


def references_in_string(lexeme: Lexeme, sort: ReferenceKind) -> list[Reference]:
    """Parse the object name in a string literal, as in `nextval('s.a')`, into a list of one `Reference`, or none."""
    inside = significant(lexeme.string or "")
    found = name_at(inside, 0)
    if not inside:
        return []
    name = found[0] if found is not None and found[1] == len(inside) else (lexeme.string or "",)
    return [Reference(sort, name, lexeme.start, lexeme.end, in_string=True)]


class _Reader:
    """This scans one statement. `columns_at` is the index of the parenthesis that opens column definitions."""

    def __init__(self, lexemes: list[Lexeme], columns_at: int) -> None:
        self._lexemes = lexemes
        self._columns_at = columns_at
        self._levels = [_Level()]
        self._found = References()

    def read(self, index: int) -> References:
        """Scan from lexeme `index` to the end of the statement, and return the references found."""
        while index < len(self._lexemes):
            index = self._step(self._levels[-1], index)
        self._begin(self._levels[-1], _Clause.OTHER, index)
        return self._found

    def _word(self, index: int) -> str:
        """Return the uppercase word or symbol at `index`, `?` for other lexemes, or nothing if out of range."""
        if not 0 <= index < len(self._lexemes):
            return ""
        lexeme = self._lexemes[index]
        return lexeme.text if lexeme.kind is Kind.SYMBOL else lexeme.upper or "?"

    def _step(self, level: _Level, index: int) -> int:
        """Scan the bracket, keyword or name at `index`, recording any object reference, and return the next index."""
        word, before = self._word(index), self._word(index - 1)
        is_subscript = word == "[" and (before in _CLOSE or self._lexemes[index - 1].kind is not Kind.SYMBOL)
        if not (before == "." or word == "." or is_subscript or word == "("):
            level.operand = index
        if word in _OPEN:
            self._open(level, index)
        elif word in _CLOSE:
            self._close(level, index)
        elif word == ",":
            self._comma(level, index)
        elif word == ";":
            self._begin(level, _Clause.OTHER, index)
        elif level.wants and word not in BEGINS_QUERY:
            return self._relation(level, index)
        elif self._lexemes[index].kind in _NAMES and (before == "." or not self._keyword(level, index)):
            return self._name(level, index)
        return index + 1

    def _open(self, level: _Level, index: int) -> None:
        """Push a level for an opening bracket, and decide whether relations, columns or types are expected in it."""
        inner = _Level(call=self._word(index - 1), expressions=level.expressions, element=index + 1)
        calls = self._found.names and self._found.names[-1].end == self._lexemes[index - 1].end
        if self._word(index) == "(" and not (calls and inner.call not in _NO_CALLS):
            level.operand = index
        is_type = calls and self._found.names[-1].sort is ReferenceKind.TYPE
        if level.wants == _SOURCE:
            inner.clause, inner.wants = _Clause.FROM, _SOURCE
        elif index == self._columns_at or (is_type and inner.call in ("STRUCT", "UNION", "ROW")):
            inner.clause = _Clause.COLUMNS
        elif is_type and inner.call in ("MAP", "TUPLE"):
            inner.clause = _Clause.TYPES
        inner.recurring = (
            level.defined if level.clause is _Clause.WITH and level.is_recursive else level.recurring
        )
        level.wants = ""
        self._levels.append(inner)

    def _close(self, level: _Level, index: int) -> None:
        """Pop the level that a closing bracket ends. If it was a CTE's body, bring the CTE's name into scope."""
        if len(self._levels) == 1:
            return
        self._begin(level, _Clause.OTHER, index)
        self._levels.pop()
        outer = self._levels[-1]
        if outer.clause is _Clause.WITH and level.call in ("AS", "MATERIALIZED"):
            outer.expressions |= {outer.defined}

    def _comma(self, level: _Level, index: int) -> None:
        """Start a clause's next element after a comma, and expect a relation in FROM, TRUNCATE or LOCK."""
        clause = _Clause.FROM if level.clause is _Clause.ON else level.clause
        self._begin(level, clause, index)
        if clause is _Clause.FROM:
            level.wants = _SOURCE
        elif level.verb in ("TRUNCATE", "LOCK"):
            level.wants = _TARGET

    def _begin(self, level: _Level, clause: _Clause, index: int, expected_role: str = "") -> None:
        """Start a clause, or its next element, after `index`, and record any select list item that ends there."""
        if level.clause is _Clause.SELECT and level.element < index:
            self._found.items.append((self._lexemes[level.element].start, self._lexemes[index - 1].end))
        level.clause, level.element, level.wants = clause, index + 1, expected_role

    def _keyword(self, level: _Level, index: int) -> bool:
        """Consume the word at `index` if it is a structural keyword, and return whether it was."""
        word, before, following = self._word(index), self._word(index - 1), self._word(index + 1)
        in_from = level.clause in (_Clause.FROM, _Clause.ON)
        if word == "UNION" and level.recurring:
            level.expressions |= {level.recurring}
        if self._is_type(level, index) and word not in ("TABLE", "REFERENCES"):
            return False
        if word in ("SELECT", "RETURNING"):
            level.verb = "SELECT"
            self._begin(level, _Clause.SELECT, index)
        elif word in ("DISTINCT", "ALL") and before == "SELECT":
            level.element = index + 1
        elif word == "FROM" and self._has_relations(level, index):
            self._begin(level, _Clause.FROM, index, _SOURCE)
        elif word == "JOIN" or (word == "USING" and level.verb in ("DELETE", "MERGE")):
            level.verb = level.verb.lower()  # Any later USING belongs to a join.
            self._begin(level, _Clause.FROM, index, _SOURCE)
        elif word == "ON" and in_from:
            level.clause = _Clause.ON
        elif word == "WITH" and self._begins_ctes(index):
            level.is_recursive = following == "RECURSIVE"
            self._begin(level, _Clause.WITH, index + level.is_recursive)
        elif word == "LIKE" and level.clause is _Clause.COLUMNS and index == level.element:
            level.wants = _TARGET
        elif word == "REFERENCES":
            level.wants = _PARENT
        elif word == "TABLE" and before in ("OLD", "NEW") and following:
            alias = self._lexemes[min(index + 1 + (following == "AS"), len(self._lexemes) - 1)]
            level.expressions |= {fold(alias.identifier)}  # This names a trigger's transition table.
        elif word in ("TABLE", "INTO") or (word, before) == ("WITH", "COLOCATE"):
            level.clause, level.wants = _Clause.OTHER, _TARGET
        elif (
            (word in ENDS_CLAUSE and before not in ("WITHIN", "AS"))
            or (word in ("SET", "VALUES") and level.clause is not _Clause.SELECT)
            or (word == "WHEN" and level.verb == "merge" and following in ("MATCHED", "NOT"))
        ):
            self._begin(level, _Clause.OTHER, index)
        else:
            return self._verb(level, index)
        return True

    def _verb(self, level: _Level, index: int) -> bool:
        """Consume the word at `index` if it starts a possibly nested statement, and return whether it does."""
        word, before = self._word(index), self._word(index - 1)
        is_free = level.clause in (_Clause.OTHER, _Clause.WITH) and index != level.element
        if not (level.wants or is_free or before in ("", "(")):
            return False
        if word in _BEFORE_SOURCE or (word == "DESC" and before in ("", "(")):
            level.verb = word
            self._begin(level, _Clause.OTHER, index, _SOURCE)
        elif before not in _BEFORE_STATEMENT:
            return False
        elif word in _BEFORE_TARGET or (word in ("ANALYZE", "ANALYSE") and not before):
            level.verb = word
            self._begin(level, _Clause.OTHER, index, _TARGET)
        elif word in ("INSERT", "DELETE", "MERGE"):
            level.verb = word
            self._begin(level, _Clause.OTHER, index)
        else:
            return False
        return True

    def _has_relations(self, level: _Level, index: int) -> bool:
        """Return whether relations follow the FROM at `index`."""
        if self._word(index - 1) == "DISTINCT" and self._word(index - 2) in ("IS", "NOT"):
            return False
        return level.verb != "COPY" and (level.call not in _WITH_FROM or bool(level.verb))

    def _begins_ctes(self, index: int) -> bool:
        """Return whether CTEs follow the WITH at `index`."""
        first, second = self._word(index + 1), self._word(index + 2)
        is_other = first == "ORDINALITY" or self._word(index - 1) == "COLOCATE"
        return first == "RECURSIVE" or (second in ("AS", "(", "USING") and not is_other)

    def _relation(self, level: _Level, index: int) -> int:
        """Record the table or table function where a relation is expected, but no CTE; return the next index."""
        if self._word(index) in _NO_NAMES:
            return index + 1
        if self._word(index + 1) == ":":
            return index + 2  # Skip a prefix alias.
        expected_role, level.wants = level.wants, ""
        found = reference_at(self._lexemes, index, ReferenceKind.RELATION)
        if found is None:
            return index + 1
        reference, following = found
        if expected_role == _SOURCE and self._word(following) == "(":
            self._call(replace(reference, sort=ReferenceKind.FUNCTION, is_source=True), following)
        elif (
            len(reference.name) > 1
            or expected_role != _SOURCE
            or fold(reference.name[0]) not in level.expressions
        ):
            self._found.names.append(replace(reference, is_parent=expected_role == _PARENT))
        return following

    def _name(self, level: _Level, index: int) -> int:
        """Consume a name, recording it if it is a type, a called function or a new CTE; return the next index."""
        lexemes = self._lexemes
        found = reference_at(lexemes, index, ReferenceKind.FUNCTION)
        if found is None:
            return index + 1
        reference, following = found
        is_literal = following < len(lexemes) and lexemes[following].kind is Kind.STRING
        if level.clause is _Clause.WITH:
            if index == level.element:
                level.defined = fold(reference.name[-1])
        elif is_literal or self._is_type(level, index):
            self._found.names.append(
                replace(reference, sort=ReferenceKind.TYPE, is_source=self._word(index - 1) == "IN")
            )
        elif self._word(following) == "(" and level.clause is not _Clause.FROM:
            if self._word(following - 2) == ".":
                receiver = (
                    lexemes[level.operand].start,
                    lexemes[following - 2].start,
                    lexemes[following].end,
                )
                reference = replace(reference, receiver=receiver)
            if self._word(index - 1) == ".":
                # The empty qualifier matches no schema.
                reference = replace(reference, name=("", *reference.name))
            self._call(reference, following)
        return following

    def _is_type(self, level: _Level, index: int) -> bool:
        """Return whether a type is expected at `index`."""
        before = self._word(index - 1)
        return (
            before == "::"
            or (before == "IN" and (level.verb.startswith("PIVOT") or level.call == "PIVOT"))
            or (before == "AS" and level.call in ("CAST", "TRY_CAST"))
            or (level.clause is _Clause.COLUMNS and index == level.element + 1)
            or (level.clause is _Clause.TYPES and index == level.element)
            or self._is_altered_type(index)
        )

    def _is_altered_type(self, index: int) -> bool:
        """Return whether `index` follows ALTER's `ADD [COLUMN] name` or `TYPE`, or CREATE TYPE's AS."""
        if len(self._levels) > 1 or self._word(0) not in ("ALTER", "CREATE"):
            return False
        if self._word(0) == "CREATE":
            return self._word(index - 1) == "AS" and "TYPE" in map(self._word, range(1, min(index - 1, 5)))
        return self._word(index - 1) == "TYPE" or (
            self._word(index - 2) in ("ADD", "COLUMN", "EXISTS")
            and self._word(index - 1) not in ("COLUMN", "IF")
            and self._word(index) not in ("TYPE", "SET", "DROP")
        )

    def _call(self, reference: Reference, opening: int) -> None:
        """Record a call and the names in its string arguments. `opening` is the index of its parenthesis."""
        function = reference.name[-1].upper()
        index = opening + 1
        is_list = function == "QUERY_TABLE" and self._word(index) == "["
        index += is_list
        while index < len(self._lexemes) and self._lexemes[index].kind is Kind.STRING:
            if self._word(index + 1) not in (",", ")", "]", "::"):
                break
            if function in _IN_STRINGS:
                self._found.names += references_in_string(self._lexemes[index], _IN_STRINGS[function])
            elif function == "QUERY":
                self._found.queries.append(self._lexemes[index])
            if not is_list or self._word(index + 1) != ",":
                break
            index += 2
        if reference.is_source and function in _READ_BY_NAME:
            is_literal = self._word(index + 1) in (",", ")", "]") and self._lexemes[index].kind is Kind.STRING
            self._found.computes_names |= not (is_literal and function.startswith("QUERY"))
        self._found.names.append(reference)
