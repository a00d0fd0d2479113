"""A `Statement` carries a text and what has been parsed of it, through all stages of dispatch.

Each part is parsed on first use, so a fast path pays only for the verb. Reading a part raises ProgrammingError if the
text is malformed. Code that has only a text shares the parsers' results through `text_cache.py`.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from ..lazy import cached_property
from .advisory import AdvisoryCall, parse_advisory
from .alter import Alteration, parse_alter
from .bodies import definition_kind
from .classify import Classified, StatementKind, classify, names_files
from .clauses import CreateTable, parse_create_table
from .configuration import Configuration, parse_configuration
from .constraints import IndexClause, index_clause
from .copy_to import CopyToParts, parse_copy_to
from .dml import ChangeParts, parse_change
from .explain import ExplainParts, parse_explain
from .fingerprint import number_parameters
from .insert import CopyParts, InsertParts, parse_copy, parse_insert
from .lexer import Lexeme, first_word, leading, significant
from .locking import LockingSelect, LockStatement, parse_lock, parse_row_locks
from .maintenance import Maintenance, parse_maintenance
from .mentions import identifiers, keywords, references_in
from .names import object_name
from .prepared import PreparedCommand, parse_prepared
from .reader import Reader
from .references import References
from .returning import split_returning
from .split import single_statement
from .table_lists import Name, drop_cascades, dropped_names, restarts_identity, truncated_names
from .target import find_target
from .transaction import TransactionStatement, parse_transaction
from .triggers import TriggerParts, parse_trigger, trigger_and_table
from .utility import Call, CommentOn, Transfer, operands, parse_call, parse_comment, parse_transfer
from .writable_ctes import changes_within

if TYPE_CHECKING:
    from .alter_sequence import AlterSequence
    from .materialized import ViewStatement
    from .policies import PolicyStatement, SecuritySwitch
    from .resharding import Request


class Statement:
    """The one statement in a text. written: the text as it came, perhaps with a semicolon."""

    def __init__(self, written: str) -> None:
        self.written = written
        self.verb = first_word(written)
        """Its first word. The fast paths go by this, since `kind` tokenizes the whole text."""

    @cached_property
    def text(self) -> str:
        """The statement alone, its positions as they were. Raises ProgrammingError (42601) if there are several."""
        return single_statement(self.written)

    @cached_property
    def _classified(self) -> Classified:
        return classify(self.text)

    def in_words(self, text: str) -> Statement:
        """The same statement, said in other words that change nothing of its kind."""
        if text is self.text:
            return self
        other = Statement(text)
        other.text, other._classified = text, self._classified
        return other

    @property
    def lexemes(self) -> list[Lexeme]:
        """These are for code that rewrites the text in place, or looks inside expressions."""
        return significant(self.text)

    @property
    def reader(self) -> Reader:
        """It adds the depth of each lexeme."""
        return Reader(self.text)

    @cached_property
    def kind(self) -> StatementKind:
        """It selects the handler."""
        return self._classified.kind

    @property
    def numbered(self) -> Statement:
        """The same statement with `$1`, `$2`, … in place of `?`, so that each of its parts can be bound alone."""
        return self._renumbered or self

    @cached_property
    def _renumbered(self) -> Statement | None:
        text = number_parameters(self.text)
        return None if text is self.text else self.in_words(text)

    @cached_property
    def target_span(self) -> tuple[Name, int, int] | None:
        """The target, with the offsets at which its name starts and ends."""
        return find_target(self.text)

    @property
    def target(self) -> Name | None:
        """The name of what it writes or defines, if any. For a new index or a trigger, that is the table."""
        return None if self.target_span is None else self.target_span[0]

    @cached_property
    def name(self) -> Name:
        """The name of the object that DDL creates or drops, or `("",)`."""
        return object_name(self.text, self.target_kind.rpartition(" ")[2])

    @cached_property
    def listed_names(self) -> list[Name] | None:
        """All names of a DROP or TRUNCATE; None for other statements, and for a malformed list."""
        if self.kind is StatementKind.TRUNCATE:
            return truncated_names(self.text)
        return dropped_names(self.text) if self.kind is StatementKind.DROP else None

    @cached_property
    def references(self) -> References:
        """The relations, functions, sequences and types that it uses."""
        return references_in(self.text)

    @cached_property
    def identifiers(self) -> set[str]:
        """All that may be a name in it, in lowercase."""
        return identifiers(self.text)

    @cached_property
    def keywords(self) -> set[str]:
        """Its unquoted words, in uppercase."""
        return keywords(self.text)

    @cached_property
    def operands(self) -> list[str]:
        """What follows the verb of a SHOW, DETACH or the like, without quotes."""
        return operands(self.text)

    @cached_property
    def insert(self) -> InsertParts | None:
        """The parts of an INSERT; None for any other statement."""
        return parse_insert(self.text) if self.kind is StatementKind.INSERT else None

    @cached_property
    def change(self) -> ChangeParts | None:
        """The parts of an UPDATE, DELETE or MERGE."""
        return parse_change(self.text)

    @cached_property
    def head_and_returning(self) -> tuple[str, str | None]:
        """A write up to RETURNING, and the list after that."""
        return split_returning(self.text)

    @property
    def returning(self) -> str | None:
        """The list after the RETURNING of a write."""
        return self.head_and_returning[1]

    @cached_property
    def nested_writes(self) -> list[Statement]:
        """The writes in its WITH."""
        return [Statement(self.text[one.start : one.end]) for one in changes_within(self.text)]

    @cached_property
    def restarts_identity(self) -> bool:
        """Whether a TRUNCATE has RESTART IDENTITY."""
        return restarts_identity(self.text)

    @cached_property
    def copy_from(self) -> CopyParts | None:
        """The parts of a COPY … FROM."""
        return parse_copy(self.text)

    @cached_property
    def copy_to(self) -> CopyToParts | None:
        """The parts of a COPY … TO."""
        return parse_copy_to(self.text)

    @cached_property
    def transfer(self) -> Transfer | None:
        """The parts of an EXPORT, IMPORT or COPY FROM DATABASE."""
        return parse_transfer(self.text)

    @cached_property
    def call(self) -> Call | None:
        """The parts of a CALL; None for any other statement."""
        return parse_call(self.text) if self.verb == "CALL" else None

    @cached_property
    def advisory(self) -> AdvisoryCall | None:
        """A query's call of an advisory lock function."""
        return parse_advisory(self.text)

    @cached_property
    def row_locks(self) -> LockingSelect | None:
        """A query's FOR UPDATE and FOR SHARE clauses."""
        return parse_row_locks(self.text)

    @cached_property
    def create_table(self) -> CreateTable:
        """The parts of a CREATE TABLE."""
        return parse_create_table(self.text)

    @cached_property
    def index(self) -> IndexClause | None:
        """The keys and the condition of a CREATE INDEX."""
        return index_clause(self.text, self.lexemes)

    @cached_property
    def definition_kind(self) -> str:
        """The kind under which the catalog stores what it creates."""
        return definition_kind(self.text, self.object_kind)

    @cached_property
    def trigger_head(self) -> tuple[str, Name] | None:
        """The names of the trigger that it creates or drops, and of its table."""
        return trigger_and_table(self.text)

    @cached_property
    def trigger(self) -> TriggerParts | None:
        """The parts of a CREATE TRIGGER."""
        return parse_trigger(self.text)

    @cached_property
    def comment(self) -> CommentOn:
        """The parts of a COMMENT ON."""
        return parse_comment(self.text)

    @cached_property
    def sequence_change(self) -> AlterSequence:
        """The parts of an ALTER SEQUENCE."""
        from .alter_sequence import parse_alter_sequence  # Late: the statement is rare.

        return parse_alter_sequence(self.text)

    @cached_property
    def materialized_view(self) -> ViewStatement:
        """The parts of a statement about a materialized view."""
        from .materialized import parse_view_statement  # Late: the statement is rare.

        return parse_view_statement(self.text)

    @cached_property
    def policy(self) -> PolicyStatement:
        """The parts of a CREATE, ALTER or DROP POLICY."""
        from .policies import parse_policy  # Late: the statement is rare.

        return parse_policy(self.text)

    @cached_property
    def security_switch(self) -> SecuritySwitch:
        """The parts of an ALTER with ROW LEVEL SECURITY or security_invoker."""
        from .policies import parse_switch  # Late: the statement is rare.

        return parse_switch(self.text)

    @cached_property
    def resharding(self) -> Request:
        """The parts of a statement that starts or controls a resharding task."""
        from .resharding import parse_resharding  # Late: the statement is rare.

        return parse_resharding(self.text)

    @cached_property
    def explained(self) -> Statement:
        """The statement inside an EXPLAIN or EXPLAIN ROUTE."""
        is_route = self.kind is StatementKind.EXPLAIN_ROUTE
        return Statement(self.text[self.body_start if is_route else self.explain.body_start :])

    @cached_property
    def executed_name(self) -> str:
        """The lowercase name in an EXECUTE, or nothing. Unlike `prepared`, it does not read the arguments."""
        return (
            "".join(one.identifier.lower() for one in leading(self.written, 2)[1:])
            if self.verb == "EXECUTE"
            else ""
        )

    @cached_property
    def explain(self) -> ExplainParts:
        """The options of an EXPLAIN."""
        return parse_explain(self.text)

    @cached_property
    def control(self) -> TransactionStatement:
        """What a transaction control statement says."""
        return parse_transaction(self.text)

    @cached_property
    def lock(self) -> LockStatement:
        """What a LOCK or UNLOCK says."""
        return parse_lock(self.text)

    @cached_property
    def alteration(self) -> Alteration:
        """The parts of an ALTER. Any other statement has none."""
        return parse_alter(self.text) if self.verb == "ALTER" else Alteration(self.text)

    @cached_property
    def configuration(self) -> Configuration:
        """What a SET, RESET, USE or PRAGMA says."""
        return parse_configuration(self.text)

    @cached_property
    def prepared(self) -> PreparedCommand:
        """What a PREPARE, EXECUTE or DEALLOCATE says."""
        return parse_prepared(self.text)

    @cached_property
    def maintenance(self) -> Maintenance | None:
        """What a CHECKPOINT, VACUUM, ANALYZE or OPTIMIZE says; None for any other statement."""
        return parse_maintenance(self.text)

    @cached_property
    def cascades(self) -> bool:
        """Whether it is a DROP with CASCADE."""
        return self.kind is StatementKind.DROP and drop_cascades(self.text)

    @cached_property
    def target_kind(self) -> str:
        """The kind of object that DDL names. Unlike `object_kind`, it also covers ALTER and COMMENT ON."""
        if self.kind is StatementKind.COMMENT:
            return self.comment.kind.partition(" ")[0]
        return self.alteration.object_kind if self.kind is StatementKind.ALTER else self.object_kind

    @property
    def targets_index(self) -> bool:
        """Whether it drops or comments on an index, and so does not name the table that it changes."""
        return self.kind in (StatementKind.DROP, StatementKind.COMMENT) and self.target_kind == "INDEX"

    @property
    def object_kind(self) -> str:
        """For CREATE and DROP what it is about (`TABLE`, `VIEW`, `MACRO`, …)."""
        return self._classified.object_kind

    @property
    def body_start(self) -> int:
        """The offset of the statement behind EXPLAIN or SHOW; 0 for the others."""
        return self._classified.body_start

    @property
    def is_temporary(self) -> bool:
        """Whether it is a CREATE TEMPORARY."""
        return self._classified.temporary

    @property
    def is_unique(self) -> bool:
        """Whether it is a CREATE UNIQUE INDEX."""
        return self._classified.unique

    @property
    def has_comma(self) -> bool:
        """Whether it lists anything, however malformed the list is."""
        return any(lexeme.text == "," for lexeme in self.lexemes)

    @property
    def if_exists(self) -> bool:
        """Whether a DROP has IF EXISTS, or a CREATE IF NOT EXISTS."""
        return self._classified.if_exists

    @property
    def or_replace(self) -> bool:
        """Whether it is a CREATE OR REPLACE."""
        return self._classified.or_replace

    @property
    def reads_nothing(self) -> bool:
        """Whether it is certain to read no table, and so needs no snapshot."""
        is_plain_setting = self.kind is StatementKind.SETTING and "(" not in self.text
        return is_plain_setting or self.kind in (StatementKind.TRANSACTION, StatementKind.EMPTY)

    @property
    def names_files(self) -> bool:
        """Whether it may name a CSV or JSON file that it reads."""
        return names_files(self.text, self._classified)
