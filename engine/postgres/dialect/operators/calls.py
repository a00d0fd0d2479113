"""An operator or function with its typed operands: what a rule gets, and the tools with which it writes SQL."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from enum import StrEnum

from ....lazy import dataclass
from ....types import quote_string

UNTYPED = ""
"""The type of a string literal, a NULL or a parameter: it comes from the other operands."""
UNKNOWN = "?"
"""The type of an operand that DuckDB cannot bind, as in the body of a macro."""


class Family(StrEnum):
    """A group of types that the same rules apply to."""

    JSON = "json"
    ARRAY = "array"
    ENUM = "enum"
    DATETIME = "datetime"
    BYTEA = "bytea"
    FLOAT = "float"
    NUMERIC = "numeric"
    CHAR = "char"
    OTHER = "other"


def family_of(kind: str, declared: str = "") -> Family:
    """That of a DuckDB type. declared: the PostgreSQL type, if it says more."""
    if kind.endswith("]"):
        return Family.ARRAY
    if kind.startswith("ENUM("):
        return Family.ENUM
    if kind.startswith(("DATE", "TIME", "INTERVAL")):
        return Family.DATETIME
    if kind.startswith("DECIMAL"):
        return Family.NUMERIC
    if declared.startswith("bpchar"):
        return Family.CHAR
    return {"JSON": Family.JSON, "BLOB": Family.BYTEA, "DOUBLE": Family.FLOAT, "FLOAT": Family.FLOAT}.get(
        kind, Family.OTHER
    )


@dataclass(frozen=True, slots=True)
class Extraction:
    """How a value is taken out of a JSON document. write: makes the SQL from that of the document and the keys."""

    inputs: tuple[Operand, ...]
    write: Callable[..., str]


@dataclass(frozen=True, slots=True)
class Operand:
    """An expression, already translated.

    type: DuckDB's; None if it has not been asked for. declared: PostgreSQL's, where that says more, such as `jsonb` or
    `bpchar(3)`. is_key: it is a column of a primary key or shard key. literal: the text of a constant, also under a
    cast. value: that of a parameter, if the translation is for one run. is_simple: repeating it is cheap and changes
    nothing. extraction: set if it is a value out of a JSON document. protected: of a changed document, the SQL
    before it is printed (`json_text.py`).
    """

    sql: str
    type: str | None = None
    declared: str = ""
    is_key: bool = False
    literal: str | None = None
    value: object = None
    is_simple: bool = False
    has_parameter: bool = False
    extraction: Extraction | None = None
    protected: str = ""

    @property
    def family(self) -> Family:
        """That of its type."""
        return family_of(self.type or "", self.declared)

    @property
    def is_untyped(self) -> bool:
        """Whether it takes its type from where it stands. Drivers declare many parameters as text that are not."""
        return self.type == UNTYPED or (self.type == "VARCHAR" and self.declared == "parameter")

    def written(self, sql: str, kind: str | None = None) -> Operand:
        """The operand with other SQL that computes it."""
        return replace(self, sql=sql, type=kind or self.type, extraction=None, protected="")

    def cast(self, kind: str) -> Operand:
        """The operand as a value of this type."""
        return self if self.type == kind else self.written(f"CAST({self.sql} AS {kind})", kind)


@dataclass(frozen=True, slots=True)
class Call:
    """One use of an operator or function.

    operator, detail, clause: as in `parser.Node`. with_operands: the text as the user wrote it, with other operands.
    is_postgresql: the session has that dialect. is_stored: it is part of a table or index definition, where DuckDB
    allows no lambda. is_write: it is part of DML. has_alias: a name follows it.
    """

    operator: str
    operands: tuple[Operand, ...]
    detail: str
    clause: str
    position: int
    with_operands: Callable[[Sequence[Operand]], str]
    is_postgresql: bool
    is_stored: bool
    is_write: bool
    has_alias: bool

    def let(self, operands: Sequence[Operand], write: Callable[..., str], name: str = "__operands") -> str:
        """The expression that `write` makes from the SQL of the operands, each of which is evaluated once."""
        inline = write(
            *(
                one.sql if one.literal is not None and one.sql[0] == "'" else f"({one.sql})"
                for one in operands
            )
        )
        # DuckDB does not report the type of a parameter inside a lambda.
        hides_parameter = "lambda" in inline and any(one.has_parameter for one in operands)
        if self.is_stored or (all(one.is_simple for one in operands) and not hides_parameter):
            return f"({inline})"
        fields = ", ".join(f"'v{number}': ({one.sql})" for number, one in enumerate(operands))
        body = write(*(f"{name}.v{number}" for number in range(len(operands))))
        return f"({bind(f'{{{fields}}}', name, body)})"


Rewrite = Callable[[Call], Operand | str | None]
"""Gives what replaces a call; None to leave it as it is."""


def bind(value: str, name: str, body: str) -> str:
    """`body`, in which `name` stands for `value`."""
    return f"list_transform([{value}], lambda {name}: {body})[1]"


def string(text: str) -> str:
    """A string literal that no later step takes for bytes or for an array."""
    return quote_string(text) + ("::VARCHAR" if "\\" in text or text.startswith("{") else "")


def substituted(value: str, pattern: str, replacement: str) -> str:
    """The text with every match of a regular expression replaced."""
    return f"regexp_replace({value}, {string(pattern)}, {string(replacement)}, 'g')"
