"""The clauses that duckraft adds to CREATE TABLE are parsed and removed from the statement.

    CREATE TABLE t (…) SHARD BY HASH (k) [SHARDS n] | CONSISTENT HASH (k) [SHARDS n]
                         | RANGE (k) (VALUES LESS THAN (10), …, MAXVALUE)
                         | DIRECTORY (k) (SHARD 0 VALUES ('a', 'b'), …, DEFAULT SHARD 3)
                         | EVENLY [SHARDS n]
                       [COLOCATE WITH other] [ON GROUPS (a, b) | ON NODES (n1, n2) | ON ALL NODES]
    CREATE TABLE t (…) REFERENCE
    … SORTED BY (a, b DESC), before or after the clauses above
    … AS SELECT …

The remainder is the user's exact text, and valid DuckDB SQL. Values in the clauses are returned as SQL for DuckDB to
evaluate. `catalog/definition.py` interprets the clauses for the table's columns.
"""

from __future__ import annotations

from ..errors import NotSupportedError, ProgrammingError
from ..lazy import dataclass
from ..types import fold
from .alter import SORT_ACTIONS, Action, parse_alter
from .brackets import comma_spans
from .edits import blanked
from .lexer import Kind, Lexeme, matching_parenthesis
from .on_commit import extract_on_commit
from .sort_keys import SortColumn, SortKey
from .words import Words

_CLAUSE_STARTS = frozenset(
    {"SHARD", "SHARDS", "COLOCATE", "REPLICAS", "REPLICATION", "REFERENCE", "ON", "SORTED"}
)

_STORAGE_PARAMETERS = (
    "fillfactor",
    "autovacuum_",
    "vacuum_",
    "log_autovacuum_",
    "parallel_workers",
    "toast_tuple_target",
    "user_catalog_table",
    "oids",
)
"""These are the prefixes of PostgreSQL's storage parameter names."""


@dataclass(frozen=True, slots=True)
class DirectoryEntry:
    """This is a `SHARD n VALUES (…)` entry, which assigns values (SQL expressions) to shard n."""

    shard: int
    values: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class ShardClause:
    """A `ShardClause` holds the parsed clauses. `kind` is None if only COLOCATE or SHARDS was given.

    - `bounds` has each range's upper bound as SQL expressions, except for a final MAXVALUE.
    - `replication` is the mode as the cluster setting spells it, or empty if unspecified.
    - `groups` names the replication groups that store the table, and `nodes` the nodes whose groups do.
    - `on_all_nodes` keeps the table out of replication groups.
    """

    kind: str | None = None
    columns: tuple[str, ...] = ()
    shards: int | None = None
    bounds: tuple[tuple[str, ...], ...] = ()
    has_maxvalue: bool = False
    entries: tuple[DirectoryEntry, ...] = ()
    default_shard: int | None = None
    colocate_with: tuple[str, ...] | None = None
    replication: str = ""
    groups: tuple[str, ...] = ()
    nodes: tuple[str, ...] = ()
    on_all_nodes: bool = False
    position: int = 1
    sort_key: SortKey = ()

    @property
    def is_placed(self) -> bool:
        """Return whether the clauses specify which nodes store the table."""
        return bool(self.groups or self.nodes or self.on_all_nodes)

    @property
    def is_unspecified(self) -> bool:
        """Return whether the clauses leave sharding unspecified."""
        is_placed = bool(self.groups or self.nodes)
        return self.kind is None and self.shards is None and self.colocate_with is None and not is_placed


@dataclass(frozen=True, slots=True)
class CreateTable:
    """`CreateTable` holds the parts of a CREATE TABLE.

    - `name` has one to three parts.
    - `columns_sql` is the parenthesized list of columns and constraints at offset `columns_start`, or empty.
    - `query` is the text after AS at offset `query_start`, or None. `with_data` is false for WITH NO DATA.
    - `storage` is the span of `WITH (fillfactor = 100, …)`, which duckraft ignores.
    """

    or_replace: bool
    temporary: bool
    if_not_exists: bool
    name: tuple[str, ...]
    columns_sql: str
    columns_start: int
    query: str | None
    query_start: int
    with_data: bool
    clause: ShardClause
    storage: tuple[int, int]

    def without_storage(self, text: str) -> str:
        """Return the statement with its storage parameters blanked out."""
        return blanked(text, [self.storage])


def parse_create_table(text: str) -> CreateTable:
    """Parse a statement that `classify` identified as CREATE TABLE. Raises ProgrammingError (42601)."""
    return ClauseParser(extract_on_commit(text)[0]).create_table()


def parse_replication(text: str, index: int) -> str:
    """Parse the replication mode at lexeme `index` of an ALTER TABLE. DEFAULT gives an empty string.

    Raises ProgrammingError (42601).
    """
    parser = ClauseParser(text, index)
    mode = "" if parser.take("DEFAULT") else parser.replication()
    parser.finish()
    return mode


def parse_sort_change(text: str) -> SortKey | None:
    """Return the key of `ALTER TABLE … SET SORTED BY`, an empty one for RESET, or else None. Raises errors.Error."""
    alteration = parse_alter(text)
    if alteration.action not in SORT_ACTIONS or alteration.object_kind != "TABLE":
        return None
    parser = ClauseParser(text, alteration.arguments_at)
    key = parser.sort_key() if alteration.action is Action.SET_SORT_KEY else ()
    parser.finish()
    return key


def parse_sort_key(text: str) -> SortKey:
    """Parse a sort key's text from `sort_key_text`, such as `a, b DESC`. "" is no key. Raises errors.Error."""
    if not text:
        return ()
    key = (parser := ClauseParser(f"({text})")).sort_key()
    if parser.current.text:
        raise parser.error("the end of the sort key")
    return key


class ClauseParser(Words):
    """This parser reads duckraft's clauses. It raises ProgrammingError (42601) naming what it expected."""

    def __init__(self, text: str, index: int = 0) -> None:
        super().__init__(text, "")
        self.text = text
        self.index = index

    @property
    def current(self) -> Lexeme:
        """Return the next lexeme without consuming it, or an empty one at the end of the text."""
        return self.next or Lexeme(Kind.SYMBOL, "", len(self.text))

    def error(self, wanted: str = "the end of the statement", /) -> ProgrammingError:
        """Return a syntax error (42601) at the current lexeme that names what was expected."""
        found = f'"{self.current.text}"' if self.current.text else "end of input"
        return ProgrammingError(
            f"syntax error at {found}: expected {wanted}", sqlstate="42601", position=self.current.start + 1
        )

    def number(self) -> int:
        """Consume and return an unsigned integer. Raises ProgrammingError."""
        lexeme = self.current
        if lexeme.kind is not Kind.NUMBER or not lexeme.text.isdigit():
            raise self.error("a whole number")
        self.index += 1
        return int(lexeme.text)

    def key_columns(self) -> tuple[str, ...]:
        """Parse the parenthesized columns of a shard key."""
        self.expect("(")
        names: list[str] = []
        while not names or self.take(","):
            names.append(self._key_column("shard"))
        self.expect(")")
        return tuple(names)

    def sort_key(self) -> SortKey:
        """Parse the parenthesized list after SORTED BY."""
        self.expect("(")
        key: list[SortColumn] = []
        while not key or self.take(","):
            name = self._key_column("sort")
            is_descending = not self.take("ASC") and self.take("DESC")
            nulls_first = not self.take("NULLS", "LAST") and self.take("NULLS", "FIRST")
            key.append(SortColumn(name, is_descending, nulls_first))
        self.expect(")")
        return tuple(key)

    def _key_column(self, verb: str) -> str:
        """Consume and return a column name in a shard or sort key. Raises NotSupportedError for an expression."""
        start = self.current
        if start.kind in (Kind.STRING, Kind.NUMBER) or start.text in ("(", "-"):
            raise _key_expression_error(start, verb)
        name = self.name()
        if self.current.kind is Kind.SYMBOL and self.current.text not in (",", ")"):
            raise _key_expression_error(start, verb)
        return name

    def expressions(self) -> tuple[str, ...]:
        """Parse a parenthesized, comma-separated list, and return each expression's text."""
        closing = matching_parenthesis(self.lexemes, self.index) if self.current.text == "(" else None
        if closing is None:
            raise self.error("a list of values in parentheses")
        lexemes = self.lexemes
        spans = comma_spans(lexemes, self.index + 1, closing)
        found = [self.text[lexemes[first - 1].end : lexemes[end].start].strip() for first, end in spans]
        self.index = closing + 1
        if not found or not all(found):
            raise self.error("a value")
        return tuple(found)

    def create_table(self) -> CreateTable:
        """Parse a whole CREATE TABLE into its modifiers, name, column list, sharding clauses and AS query."""
        self.expect("CREATE")
        or_replace = self.take("OR", "REPLACE")
        temporary = self.take("TEMP") or self.take("TEMPORARY")
        self.expect("TABLE")
        at = self.current.start + 1
        if_not_exists = self.take("IF", "NOT", "EXISTS")
        if or_replace and if_not_exists:
            raise ProgrammingError(
                "Cannot specify both OR REPLACE and IF NOT EXISTS within single create statement",
                sqlstate="42601",
                position=at,
            )
        name = self.qualified_name()
        columns_sql, columns_start = "", self.current.start
        if self.current.text == "(":
            closing = matching_parenthesis(self.lexemes, self.index)
            if closing is None:
                raise ProgrammingError(
                    "syntax error: unclosed parenthesis",
                    sqlstate="42601",
                    position=self.current.start + 1,
                )
            columns_sql = self.text[columns_start : self.lexemes[closing].end]
            self.index = closing + 1
        storage = self.storage_parameters()
        clause = self.clauses()
        query, query_start, with_data = None, 0, True
        if self.take("AS"):
            query_start = self.current.start
            query, with_data = self.query()
        elif self.current.text:
            raise self.error("SHARD BY, REFERENCE, COLOCATE WITH, AS or the end of the statement")
        return CreateTable(
            or_replace,
            temporary,
            if_not_exists,
            name,
            columns_sql,
            columns_start,
            query,
            query_start,
            with_data,
            clause,
            storage,
        )

    def storage_parameters(self) -> tuple[int, int]:
        """Skip PostgreSQL's `WITH (fillfactor = 100, …)` and return its span."""
        start = self.current.start
        if not self.take("WITH"):
            return start, start
        self.expect("(")
        while True:
            at = self.current
            name = fold(".".join(self.qualified_name()))
            if not name.removeprefix("toast.").startswith(_STORAGE_PARAMETERS):
                raise ProgrammingError(
                    f'unrecognized parameter "{name}"', sqlstate="22023", position=at.start + 1
                )
            if self.take("="):
                self.index += 1
            if not self.take(","):
                break
        self.expect(")")
        return start, self.lexemes[self.index - 1].end

    def query(self) -> tuple[str, bool]:
        """Return the query after AS without a trailing WITH [NO] DATA, and whether to load its rows."""
        rest = self.lexemes[self.index :]
        words = [lexeme.upper for lexeme in rest[-3:]]
        with_data = True
        if words == ["WITH", "NO", "DATA"]:
            rest, with_data = rest[:-3], False
        elif words[-2:] == ["WITH", "DATA"]:
            rest = rest[:-2]
        if not rest:
            raise self.error("a query")
        return self.text[rest[0].start : rest[-1].end], with_data

    def clauses(self) -> ShardClause:
        """Parse the sharding, placement, replication and sort clauses in any order, rejecting conflicting ones."""
        fields: dict[str, object] = {"position": self.current.start + 1}
        while (word := self.current.upper) in _CLAUSE_STARTS:
            at = self.current.start + 1
            self.index += 1
            before = dict(fields)
            self.clause(word, fields, at)
            repeated = [name for name in before if name != "position" and before[name] != fields[name]]
            if repeated:
                raise ProgrammingError(f"{word} specified more than once", sqlstate="42601", position=at)
        return ShardClause(**fields)  # type: ignore[arg-type]

    def clause(self, word: str, fields: dict[str, object], position: int) -> None:
        """Parse the rest of the clause that starts with `word` into `fields`."""
        if word == "SHARD":
            self.expect("BY")
            self.shard_by(fields)
        elif word == "SORTED":
            self.expect("BY")
            fields["sort_key"] = self.sort_key()
        elif word == "SHARDS":
            fields["shards"] = self.number()
        elif word == "REFERENCE":
            fields["kind"] = "reference"
        elif word == "COLOCATE":
            self.expect("WITH")
            fields["colocate_with"] = self.qualified_name()
        elif word == "REPLICATION":
            fields["replication"] = self.replication()
        elif word == "ON" and self.take("ALL", "NODES"):
            fields["on_all_nodes"] = True
        elif word == "ON":
            kind = "nodes" if self.take("NODES") else "groups"
            if kind == "groups":
                self.expect("GROUPS")
            fields[kind] = self.names()
        else:
            raise NotSupportedError(
                "REPLICAS is not supported: every node of a cluster has a replica of each table",
                hint="Omit the REPLICAS clause. Use REPLICATION SEMI SYNC (n) to set how many replicas must "
                "receive a write before it is acknowledged.",
                position=position,
            )

    def replication(self) -> str:
        """Consume a replication mode, and return it as `sync`, `async`, `semi sync` or `semi sync (n)`."""
        if self.take("SYNC"):
            return "sync"
        if self.take("ASYNC"):
            return "async"
        if not self.take("SEMI_SYNC") and not self.take("SEMI", "SYNC"):
            raise self.error("SYNC, SEMI SYNC (replicas), ASYNC")
        if not self.take("("):
            return "semi sync"
        replicas = self.number()
        self.expect(")")
        return f"semi sync ({replicas})"

    def shard_by(self, fields: dict[str, object]) -> None:
        """Parse the strategy after SHARD BY, with its key columns and any bounds or entries, into `fields`."""
        if self.take("HASH"):
            fields.update(kind="hash", columns=self.key_columns())
        elif self.take("CONSISTENT", "HASH"):
            fields.update(kind="consistent hash", columns=self.key_columns())
        elif self.take("RANGE"):
            fields.update(kind="range", columns=self.key_columns())
            self.range_bounds(fields)
        elif self.take("DIRECTORY"):
            fields.update(kind="directory", columns=self.key_columns())
            self.directory_entries(fields)
        elif self.take("EVENLY"):
            fields.update(kind="spread")
        else:
            raise self.error("HASH, CONSISTENT HASH, RANGE, DIRECTORY or EVENLY")

    def range_bounds(self, fields: dict[str, object]) -> None:
        """Parse `(VALUES LESS THAN (10), (20), …, MAXVALUE)`, in which VALUES LESS THAN is optional."""
        self.expect("(")
        bounds: list[tuple[str, ...]] = []
        while True:
            self.take("VALUES", "LESS", "THAN")
            if self.take("MAXVALUE") or self.take("(", "MAXVALUE", ")"):
                fields["has_maxvalue"] = True
                break
            bounds.append(self.expressions())
            if not self.take(","):
                break
        self.expect(")")
        fields["bounds"] = tuple(bounds)

    def directory_entries(self, fields: dict[str, object]) -> None:
        """Parse the `(SHARD n VALUES (…), …, DEFAULT SHARD n)` of SHARD BY DIRECTORY into `fields`."""
        self.expect("(")
        entries: list[DirectoryEntry] = []
        while True:
            if self.take("DEFAULT"):
                self.expect("SHARD")
                fields["default_shard"] = self.number()
            else:
                self.expect("SHARD")
                shard = self.number()
                self.expect("VALUES")
                entries.append(DirectoryEntry(shard, self.expressions()))
            if not self.take(","):
                break
        self.expect(")")
        fields["entries"] = tuple(entries)


def _key_expression_error(start: Lexeme, verb: str) -> NotSupportedError:
    """Return the error for a shard or sort key that has an expression instead of a column."""
    return NotSupportedError(
        f"a {verb} key must consist of columns, not expressions",
        hint=f"Store the value in a separate column when the row is inserted, and {verb} by that column.",
        position=start.start + 1,
    )
