"""Rules receive typed calls, and generate SQL with shared helpers."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from dataclasses import replace
from enum import StrEnum

from ....adapter.duck_errors import raised
from ....lazy import dataclass
from ....types import quote_string
from .places import Place

UNTYPED = ""
"""String literals, NULLs and parameters are untyped, and take their type from the other operands."""
UNKNOWN = "?"
"""This is the type of an operand that DuckDB cannot bind, as in the body of a macro."""
QUOTIENT, ROUNDED = "numeric", "numeric with a scale"
"""A DOUBLE is declared as one of these if it is a `numeric` in PostgreSQL (`numerics.py`)."""
INTEGERS = "U?(?:TINY|SMALL|BIG|HUGE)INT|U?INTEGER"
"""This pattern matches the names of DuckDB's integer types."""
_ATOM = re.compile(r"'(?:[^']|'')*'|\d+")


class Family(StrEnum):
    """A family is a group of types to which the same rules apply."""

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
    """Return a DuckDB type's category for operator translation, such as JSON, ARRAY, DATETIME or OTHER.

    `declared` is the PostgreSQL type, if that is more specific.
    """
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
    """An extraction reads a value from a JSON document. `write` builds its SQL from the SQL of `inputs`."""

    inputs: tuple[Operand, ...]
    write: Callable[..., str]


@dataclass(frozen=True, slots=True)
class Operand:
    """An `Operand` is an expression that has already been translated.

    - `type` is its DuckDB type, or None if that has not been probed.
    - `declared` is its PostgreSQL type where that is more specific, such as `jsonb` or `bpchar(3)`.
    - `is_key` marks a column of a primary key or shard key.
    - `literal` is the text of a constant, even under a cast.
    - `value` is a parameter's value, if the translation is for a single run.
    - `is_simple` means that evaluating it repeatedly is cheap and has no side effects.
    - `extraction` is set for a value that is read from a JSON document.
    - `protected` is the SQL of a modified document before it is printed (`json_text.py`).
    - `is_volatile` means that it calls a function which is not known to be stable, or has a subquery.
    - `exact` is SQL for a DECIMAL with all digits of a quotient, whose `sql` gives a DOUBLE (`numerics.py`).
    - `may_be_text` is false if no probe is needed to know that a cast of it reads no text at run time.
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
    may_be_text: bool = True
    is_volatile: bool = False
    exact: str = ""

    @property
    def family(self) -> Family:
        """Return the category of the operand's type, such as JSON, ARRAY, DATETIME or OTHER."""
        return family_of(self.type or "", self.declared)

    @property
    def is_untyped(self) -> bool:
        """Return whether the type comes from the context. Drivers declare many non-text parameters as text."""
        return self.type == UNTYPED or (self.type == "VARCHAR" and self.declared == "parameter")

    def written(self, sql: str, kind: str | None = None) -> Operand:
        """Return a copy of the operand with different SQL."""
        return replace(self, sql=sql, type=kind or self.type, extraction=None, protected="", exact="")

    def cast(self, kind: str) -> Operand:
        """Return the operand cast to `kind`."""
        return self if self.type == kind else self.written(f"CAST({self.sql} AS {spelled(kind)})", kind)


@dataclass(frozen=True, slots=True)
class Modifiers:
    """These are the translated clauses of an aggregate call.

    `order` is an ORDER BY among the arguments, `condition` that of a FILTER, and `tail` all that follows the arguments.
    """

    is_distinct: bool = False
    order: str = ""
    condition: Operand | None = None
    tail: str = ""


@dataclass(frozen=True, slots=True)
class Call:
    """A `Call` is one use of an operator or function.

    `operator`, `detail`, `clause` and `names` are as in `parser.Node`. `with_operands` returns the user's text with
    other operands substituted. `is_postgresql` gives the session's dialect. `is_stored` marks a call in a table or
    index definition, where DuckDB allows no lambda, and `is_write` one in DML. `date_order` is that of the session's
    `DateStyle`. `is_cast_often` means that the statement casts the same operand more than twice. `place` describes
    the text around the call.
    """

    operator: str
    operands: tuple[Operand, ...]
    detail: str
    clause: str
    names: tuple[str, ...]
    place: Place
    with_operands: Callable[[Sequence[Operand]], str]
    modifiers: Callable[[], Modifiers]
    time_zone: Callable[[], str]
    is_postgresql: bool
    is_stored: bool
    is_write: bool
    date_order: str
    is_cast_often: bool

    @property
    def position(self) -> int:
        """Return the call's 1-based position in the statement, for errors."""
        return self.place.position

    def let(self, operands: Sequence[Operand], write: Callable[..., str], name: str = "__operands") -> str:
        """Return the expression that `write` builds from the operands' SQL, evaluating each operand once."""
        texts = [operand.sql if _ATOM.fullmatch(operand.sql) else f"({operand.sql})" for operand in operands]
        inline = write(*texts)
        # DuckDB does not report the type of a parameter inside a lambda.
        hides_parameter = "lambda" in inline and any(operand.has_parameter for operand in operands)
        if self.is_stored or (all(operand.is_simple for operand in operands) and not hides_parameter):
            return f"({inline})"
        # Literals stay in place, because some functions need constants.
        bound = [
            at for at, operand in enumerate(operands) if operand.literal is None or not operand.is_simple
        ]
        # In HAVING, DuckDB would take `name.field` for a column.
        fields = ", ".join(f"'v{at}': {texts[at]}" for at in bound)
        body = write(*(f"({name}).v{at}" if at in bound else text for at, text in enumerate(texts)))
        return f"({bind(f'{{{fields}}}', name, body)})"


Rewrite = Callable[[Call], Operand | str | None]
"""A rewrite returns the replacement for a call, or None to leave it unchanged."""


def bind(value: str, name: str, body: str) -> str:
    """Return SQL that evaluates `body` with `name` bound to `value`."""
    return f"list_transform([{value}], lambda {name}: {body})[1]"


def spelled(kind: str) -> str:
    """Return a DuckDB type as the later steps must see it, which read FLOAT as PostgreSQL's `float8`."""
    return re.sub(r"^FLOAT\b", "REAL", kind)


def checked(value: str, *checks: tuple[str, str, str]) -> str:
    """Return SQL for a value that fails instead if one of the checks' conditions holds.

    A check is (condition, SQLSTATE, message). It fails as a cast, which `adapter/duck_errors.py` rewords. DuckDB's
    `error()` counts as volatile, and would prevent constant folding and rule out indexes and incremental views.
    """
    cases = " ".join(f"WHEN {test} THEN {quote_string(raised(state, text))}" for test, state, text in checks)
    return f"CASE WHEN CAST(CASE {cases} END AS BOOLEAN) IS NULL THEN {value} END"


def string(text: str) -> str:
    """Return a string literal that no later step mistakes for bytes or an array."""
    return quote_string(text) + ("::VARCHAR" if "\\" in text or text.startswith("{") else "")


def regexp_replace_sql(value: str, pattern: str, replacement: str) -> str:
    """Return SQL that replaces every match of a regular expression in `value`."""
    return f"regexp_replace({value}, {string(pattern)}, {string(replacement)}, 'g')"
