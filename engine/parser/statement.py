"""A `Statement` carries a text and what has been parsed of it, through all stages of dispatch.

Each part is parsed on first use, so a fast path pays only for the verb. Reading a part raises ProgrammingError if the
text is malformed. Code that has only a text shares the parsers' results through `text_cache.py`.
"""

from __future__ import annotations

from functools import cached_property
from typing import TYPE_CHECKING

from ..types import fold
from .advisory import AdvisoryCall, parse_advisory
from .alter import Alteration, parse_alter
from .bodies import definition_kind
from .classify import Classified, StatementKind, classify, may_read_text_files
from .clauses import CreateTable, parse_create_table
from .configuration import Configuration, parse_configuration
from .constraints import IndexClause, index_clause
from .copy_to import CopyToParts, parse_copy_to
from .dml import DmlParts, parse_dml
from .explain import ExplainParts, parse_explain
from .fingerprint import number_parameters
from .insert import CopyParts, InsertParts, parse_copy, parse_insert
from .lexer import Lexeme, first_word, leading, significant
from .locks import LockingSelect, LockStatement, parse_lock, parse_row_locks
from .maintenance import Maintenance, parse_maintenance
from .mentions import identifiers, keywords, references_in
from .names import object_name
from .prepared import PreparedCommand, parse_prepared
from .reader import Reader
from .references import References
from .returning import has_queried_returning, split_returning
from .split import single_statement
from .table_lists import Name, drop_cascades, dropped_names, restarts_identity, truncated_names
from .target import find_target
from .transaction import TransactionStatement, parse_transaction
from .triggers import TriggerParts, parse_trigger, trigger_and_table
from .utility import Call, CommentOn, Transfer, operands, parse_call, parse_comment, parse_transfer
from .writable_ctes import find_writable_ctes

if TYPE_CHECKING:
    from .alter_sequence import AlterSequence
    from .materialized import ViewStatement
    from .policies import PolicyStatement, SecuritySwitch
    from .resharding import Request


class Statement:
    """This is one lazily parsed statement. `written` is the original text, possibly with a semicolon."""

    def __init__(self, written: str) -> None:
        self.written = written
        self.verb = first_word(written)
        """The verb is the first word. Fast paths use it, because `kind` tokenizes the whole text."""

    @cached_property
    def text(self) -> str:
        """Return the SQL without its semicolon, and with leading comments blanked so that positions are preserved.

        Raises ProgrammingError (42601) if there are several statements.
        """
        return single_statement(self.written)

    @cached_property
    def _classified(self) -> Classified:
        """Return the statement's kind, object kind and modifiers, determined once from its leading words."""
        return classify(self.text)

    def with_text(self, text: str) -> Statement:
        """Return the statement with a rewritten text, which must have the same classification."""
        if text is self.text:
            return self
        other = Statement(text)
        other.text, other._classified = text, self._classified
        return other

    @property
    def lexemes(self) -> list[Lexeme]:
        """Return the lexemes, for code that rewrites the text in place or inspects expressions."""
        return significant(self.text)

    @property
    def reader(self) -> Reader:
        """Return a `Reader` over the statement's lexemes, which knows how deeply each is nested in brackets."""
        return Reader(self.text)

    @cached_property
    def kind(self) -> StatementKind:
        """Return the statement kind, which selects the handler."""
        return self._classified.kind

    @property
    def numbered(self) -> Statement:
        """Return the statement with `$1`, `$2`, … in place of `?`, so that its parts can be bound separately."""
        return self._renumbered or self

    @cached_property
    def _renumbered(self) -> Statement | None:
        """Return a copy of the statement with each `?` numbered as `$n`, or None if it has no `?`."""
        text = number_parameters(self.text)
        return None if text is self.text else self.with_text(text)

    @cached_property
    def target_span(self) -> tuple[Name, int, int] | None:
        """Return the name of the object that DML or DDL acts on, with its start and end offsets, or None."""
        return find_target(self.text)

    @property
    def target(self) -> Name | None:
        """Return the target of DML or DDL, if any. For a new index or a trigger, that is the table."""
        return None if self.target_span is None else self.target_span[0]

    @cached_property
    def name(self) -> Name:
        """Return the name of the object that DDL creates or drops, or `("",)`."""
        return object_name(self.text, self.target_kind.rpartition(" ")[2])

    @cached_property
    def listed_names(self) -> list[Name] | None:
        """Return all names in a DROP or TRUNCATE, or None for other statements and malformed lists."""
        if self.kind is StatementKind.TRUNCATE:
            return truncated_names(self.text)
        return dropped_names(self.text) if self.kind is StatementKind.DROP else None

    @cached_property
    def references(self) -> References:
        """Return the relations, functions, sequences and types that the statement uses."""
        return references_in(self.text)

    @cached_property
    def identifiers(self) -> set[str]:
        """Return every lexeme that may be a name, in lowercase."""
        return identifiers(self.text)

    @cached_property
    def keywords(self) -> set[str]:
        """Return the unquoted words in uppercase."""
        return keywords(self.text)

    @cached_property
    def operands(self) -> list[str]:
        """Return the unquoted lexemes after the verb of a SHOW, DETACH or similar statement."""
        return operands(self.text)

    @cached_property
    def insert(self) -> InsertParts | None:
        """Return the parsed INSERT, or None for any other statement."""
        return parse_insert(self.text) if self.kind is StatementKind.INSERT else None

    @cached_property
    def change(self) -> DmlParts | None:
        """Return the parsed UPDATE, DELETE or MERGE, or None."""
        return parse_dml(self.text)

    @cached_property
    def head_and_returning(self) -> tuple[str, str | None]:
        """Return a write's text before RETURNING, and its RETURNING list or None."""
        return split_returning(self.text)

    @property
    def returning(self) -> str | None:
        """Return a write's RETURNING list, or None."""
        return self.head_and_returning[1]

    @cached_property
    def has_queried_returning(self) -> bool:
        """Return whether a write's RETURNING list has a subquery or names a joined relation."""
        return has_queried_returning(self.text)

    @cached_property
    def nested_writes(self) -> list[Statement]:
        """Return the writes in the statement's WITH clause."""
        return [Statement(self.text[cte.start : cte.end]) for cte in find_writable_ctes(self.text)]

    @cached_property
    def restarts_identity(self) -> bool:
        """Return whether a TRUNCATE has RESTART IDENTITY."""
        return restarts_identity(self.text)

    @cached_property
    def copy_from(self) -> CopyParts | None:
        """Return the parsed COPY … FROM, or None."""
        return parse_copy(self.text)

    @cached_property
    def copy_to(self) -> CopyToParts | None:
        """Return the parsed COPY … TO, or None."""
        return parse_copy_to(self.text)

    @cached_property
    def transfer(self) -> Transfer | None:
        """Return the parsed EXPORT, IMPORT or COPY FROM DATABASE, or None."""
        return parse_transfer(self.text)

    @cached_property
    def call(self) -> Call | None:
        """Return the parsed CALL, or None for any other statement."""
        return parse_call(self.text) if self.verb == "CALL" else None

    @cached_property
    def advisory(self) -> AdvisoryCall | None:
        """Return a query's advisory lock call, if any."""
        return parse_advisory(self.text)

    @cached_property
    def row_locks(self) -> LockingSelect | None:
        """Return a query's FOR UPDATE and FOR SHARE clauses, if any."""
        return parse_row_locks(self.text)

    @cached_property
    def create_table(self) -> CreateTable:
        """Return the parsed CREATE TABLE."""
        return parse_create_table(self.text)

    @cached_property
    def index(self) -> IndexClause | None:
        """Return the keys and condition of a CREATE INDEX, or None."""
        return index_clause(self.text, self.lexemes)

    @cached_property
    def definition_kind(self) -> str:
        """Return the kind of object that a CREATE defines, such as `VIEW`, `MACRO` or `MACRO TABLE`."""
        return definition_kind(self.text, self.object_kind)

    @cached_property
    def trigger_head(self) -> tuple[str, Name] | None:
        """Return the trigger and table names of a CREATE or DROP TRIGGER, or None."""
        return trigger_and_table(self.text)

    @cached_property
    def trigger(self) -> TriggerParts | None:
        """Return the parsed CREATE TRIGGER, or None."""
        return parse_trigger(self.text)

    @cached_property
    def comment(self) -> CommentOn:
        """Return the parsed COMMENT ON."""
        return parse_comment(self.text)

    @cached_property
    def sequence_change(self) -> AlterSequence:
        """Return the parsed ALTER SEQUENCE."""
        from .alter_sequence import parse_alter_sequence  # Imported lazily: the statement is rare.

        return parse_alter_sequence(self.text)

    @cached_property
    def materialized_view(self) -> ViewStatement:
        """Return the parsed materialized view statement."""
        from .materialized import parse_view_statement  # Imported lazily: the statement is rare.

        return parse_view_statement(self.text)

    @cached_property
    def policy(self) -> PolicyStatement:
        """Return the parsed CREATE, ALTER or DROP POLICY."""
        from .policies import parse_policy  # Imported lazily: the statement is rare.

        return parse_policy(self.text)

    @cached_property
    def security_switch(self) -> SecuritySwitch:
        """Return the parsed ALTER with ROW LEVEL SECURITY or the options of a view."""
        from .policies import parse_switch  # Imported lazily: the statement is rare.

        return parse_switch(self.text)

    @cached_property
    def resharding(self) -> Request:
        """Return the parsed request to start or control a resharding task."""
        from .resharding import parse_resharding  # Imported lazily: the statement is rare.

        return parse_resharding(self.text)

    @cached_property
    def explained(self) -> Statement:
        """Return the statement inside an EXPLAIN or EXPLAIN ROUTE."""
        is_route = self.kind is StatementKind.EXPLAIN_ROUTE
        return Statement(self.text[self.body_start if is_route else self.explain.body_start :])

    @cached_property
    def executed_name(self) -> str:
        """Return the lowercase name in an EXECUTE, or an empty string, without lexing the arguments."""
        return (
            "".join(fold(lexeme.identifier) for lexeme in leading(self.written, 2)[1:])
            if self.verb == "EXECUTE"
            else ""
        )

    @cached_property
    def explain(self) -> ExplainParts:
        """Return the options of an EXPLAIN."""
        return parse_explain(self.text)

    @cached_property
    def control(self) -> TransactionStatement:
        """Return the parsed transaction control statement."""
        return parse_transaction(self.text)

    @cached_property
    def lock(self) -> LockStatement:
        """Return the parsed LOCK or UNLOCK."""
        return parse_lock(self.text)

    @cached_property
    def alteration(self) -> Alteration:
        """Return the parsed ALTER, which is empty for any other statement."""
        return parse_alter(self.text) if self.verb == "ALTER" else Alteration(self.text)

    @cached_property
    def configuration(self) -> Configuration:
        """Return the parsed SET, RESET, USE or PRAGMA."""
        return parse_configuration(self.text)

    @cached_property
    def prepared(self) -> PreparedCommand:
        """Return the parsed PREPARE, EXECUTE or DEALLOCATE."""
        return parse_prepared(self.text)

    @cached_property
    def maintenance(self) -> Maintenance | None:
        """Return the parsed CHECKPOINT, VACUUM, ANALYZE or OPTIMIZE, or None for any other statement."""
        return parse_maintenance(self.text)

    @cached_property
    def cascades(self) -> bool:
        """Return whether this is a DROP with CASCADE."""
        return self.kind is StatementKind.DROP and drop_cascades(self.text)

    @cached_property
    def target_kind(self) -> str:
        """Return the kind of object that DDL names. Unlike `object_kind`, this covers ALTER and COMMENT ON."""
        if self.kind is StatementKind.COMMENT:
            return self.comment.kind.partition(" ")[0]
        return self.alteration.object_kind if self.kind is StatementKind.ALTER else self.object_kind

    @property
    def targets_index(self) -> bool:
        """Return whether this drops or comments on an index, and so does not name the affected table."""
        return self.kind in (StatementKind.DROP, StatementKind.COMMENT) and self.target_kind == "INDEX"

    @property
    def object_kind(self) -> str:
        """Return the object kind of a CREATE or DROP (`TABLE`, `VIEW`, `MACRO`, …)."""
        return self._classified.object_kind

    @property
    def body_start(self) -> int:
        """Return the offset of the body after EXPLAIN or SHOW, or 0 for other statements."""
        return self._classified.body_start

    @property
    def is_temporary(self) -> bool:
        """Return whether this is a CREATE TEMPORARY."""
        return self._classified.temporary

    @property
    def is_unique(self) -> bool:
        """Return whether this is a CREATE UNIQUE INDEX."""
        return self._classified.unique

    @property
    def has_comma(self) -> bool:
        """Return whether the statement contains a comma, even in a malformed list."""
        return any(lexeme.text == "," for lexeme in self.lexemes)

    @property
    def if_exists(self) -> bool:
        """Return whether a DROP has IF EXISTS, or a CREATE has IF NOT EXISTS."""
        return self._classified.if_exists

    @property
    def or_replace(self) -> bool:
        """Return whether this is a CREATE OR REPLACE."""
        return self._classified.or_replace

    @property
    def reads_nothing(self) -> bool:
        """Return whether the statement certainly reads no table, and so needs no snapshot."""
        is_plain_setting = self.kind is StatementKind.SETTING and "(" not in self.text
        return is_plain_setting or self.kind in (StatementKind.TRANSACTION, StatementKind.EMPTY)

    @property
    def may_read_text_files(self) -> bool:
        """Return whether the statement may read a CSV or JSON file."""
        return may_read_text_files(self.text, self._classified)
