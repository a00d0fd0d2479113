"""This is the parser's interface for the protocols and the shell."""

from typing import TYPE_CHECKING

from ..lazy import interface

if TYPE_CHECKING:
    from . import type_names
    from .brackets import outermost
    from .classify import ROW_WRITES, StatementKind, begins_as_write, classify
    from .collations import collations_in
    from .consistency import Consistency
    from .determinism import GENERATORS
    from .dialect import Dialect
    from .durations import milliseconds
    from .files import kind_of_file
    from .fingerprint import fingerprint, literal_value
    from .isolation import Isolation
    from .lexer import (
        Kind,
        Lexeme,
        first_word,
        leading,
        matching_parenthesis,
        read_lexemes,
        scan,
        significant,
        skip_plain,
    )
    from .literals import selects_literals
    from .names import name_at, object_name
    from .row_sources import row_sources
    from .setting_values import is_on
    from .split import StatementText, several_statements, single_statement, split_script
    from .statement import Statement
    from .text_cache import cached_by_text
    from .transaction import Release, RollbackTo, Savepoint, parse_transaction
    from .type_names import Type, parse_type
    from .value_rows import parse_value_rows
    from .words import Words
    from .writable_ctes import cte_names
else:
    __getattr__ = interface(__name__)
