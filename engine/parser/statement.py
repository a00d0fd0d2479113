"""A `Statement` carries a text and what has been parsed of it, through all stages of dispatch.

Each part is parsed on first use, so a fast path pays only for the verb. Reading a part raises ProgrammingError if the
text is malformed. Code that has only a text shares the parsers' results through `text_cache.py`.
"""

from __future__ import annotations

from functools import cached_property

from .alter import Alteration, parse_alter
from .classify import Classified, StatementKind, classify, names_files
from .configuration import Configuration, parse_configuration
from .explain import ExplainParts, parse_explain
from .fingerprint import number_parameters
from .insert import InsertParts, parse_insert
from .lexer import first_word, significant
from .locking import LockStatement, parse_lock
from .maintenance import Maintenance, parse_maintenance
from .prepared import PreparedCommand, parse_prepared
from .split import single_statement
from .table_lists import drop_cascades
from .target import name_of_target
from .transaction import TransactionStatement, parse_transaction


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

    @cached_property
    def kind(self) -> StatementKind:
        """It selects the handler."""
        return self._classified.kind

    @cached_property
    def target(self) -> tuple[str, ...] | None:
        """The name of what it writes or defines, if any."""
        return name_of_target(self.text)

    @cached_property
    def insert(self) -> InsertParts | None:
        """The parts of an INSERT, with numbered parameters; None for any other statement."""
        return parse_insert(number_parameters(self.text)) if self.kind is StatementKind.INSERT else None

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
            return "".join(lexeme.upper for lexeme in significant(self.text)[2:3])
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
