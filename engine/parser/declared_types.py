"""The column types that DDL declares are tracked where they differ from what DuckDB stores.

DuckDB drops the length of VARCHAR(50), and its FLOAT and NUMERIC differ from PostgreSQL's. A qualified name such as
`postgresql.float` therefore selects PostgreSQL's type in any dialect.

    name VARCHAR(50)              VARCHAR, declared as varchar(50)
    rate postgresql.numeric       DECIMAL(38,10), declared as numeric
    settings postgresql.jsonb     JSON, declared as jsonb

A declared type, such as `varchar(50)` or `numeric[]`, is PostgreSQL's short name with modifiers and array brackets. It
exists only where DuckDB's type loses information. `catalog/model.py` stores declared types, and
`duckraft.engine.postgres.pg_catalog` reports them.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from decimal import Decimal, InvalidOperation

from ..errors import DataError, NotSupportedError
from ..lazy import dataclass
from ..types import Column, fold
from .brackets import arguments
from .edits import Edit, edited
from .lexer import Kind, Lexeme, matching_parenthesis, significant
from .names import name_at, skip_if_exists
from .reader import Reader

POSTGRESQL = "postgresql"
"""This qualifier marks a PostgreSQL type name."""

MAX_PRECISION, DEFAULT_SCALE = 38, 10
NUMERIC = f"DECIMAL({MAX_PRECISION},{DEFAULT_SCALE})"
"""This type stores an unconstrained NUMERIC. With a larger scale, products would soon exceed DuckDB's precision."""
_COMPARED_SCALE = 18

_SPELLINGS = {
    ("CHARACTER", "VARYING"): "varchar",
    ("CHAR", "VARYING"): "varchar",
    ("NATIONAL", "CHARACTER", "VARYING"): "varchar",
    ("NATIONAL", "CHAR", "VARYING"): "varchar",
    ("NATIONAL", "CHARACTER"): "char",
    ("NATIONAL", "CHAR"): "char",
    ("VARCHAR",): "varchar",
    ("CHARACTER",): "char",
    ("CHAR",): "char",
    ("NCHAR",): "char",
    ("BPCHAR",): "bpchar",
    ("NUMERIC",): "numeric",
    ("DECIMAL",): "numeric",
    ("DEC",): "numeric",
    ("FLOAT",): "float",
    ("BIT", "VARYING"): "varbit",
    ("VARBIT",): "varbit",
    ("BIT",): "bit",
    ("TIMESTAMP",): "timestamp",
    ("TIMESTAMPTZ",): "timestamptz",
    ("TIME",): "time",
    ("TIMETZ",): "timetz",
    ("JSONB",): "jsonb",
}
_MAX_TYPE_WORDS = 3
_DUCKDB_TYPES = {
    "varchar": "VARCHAR",
    "char": "VARCHAR",
    "bpchar": "VARCHAR",
    "varbit": "BIT",
    "bit": "BIT",
    "timestamptz": "TIMESTAMPTZ",
    "time": "TIME",
    "timetz": "TIMETZ",
    "jsonb": "JSON",
}
_BITS_OF_REAL = 24
_ONE_BY_DEFAULT = frozenset({"char", "bit"})
_LOSES_MODIFIERS = frozenset(
    {"varchar", "char", "bpchar", "varbit", "bit", "timestamp", "timestamptz", "time", "timetz"}
)
"""DuckDB drops the modifiers of these types, or turns them into another type."""
_WORDS_AFTER_TYPE = frozenset(
    {
        "NOT",
        "NULL",
        "DEFAULT",
        "PRIMARY",
        "UNIQUE",
        "CHECK",
        "COLLATE",
        "REFERENCES",
        "GENERATED",
        "CONSTRAINT",
        "AS",
        "USING",
    }
)
_CONSTRAINTS = frozenset({"CONSTRAINT", "PRIMARY", "UNIQUE", "CHECK", "FOREIGN", "EXCLUDE", "LIKE"})


@dataclass(frozen=True, slots=True)
class WrittenType:
    """A `WrittenType` is a type name in a statement.

    `start` and `end` exclude array brackets, and `depth` counts the dimensions. `is_postgresql` means that it has the
    `postgresql.` qualifier.
    """

    name: str
    modifiers: tuple[int, ...]
    depth: int
    start: int
    end: int
    is_postgresql: bool

    @property
    def duckdb(self) -> str:
        """Return the DuckDB type that stores this PostgreSQL type."""
        if self.name == "float":
            return "FLOAT" if self.modifiers and self.modifiers[0] <= _BITS_OF_REAL else "DOUBLE"
        if self.name == "numeric" and not self.modifiers:
            return NUMERIC
        return _DUCKDB_TYPES.get(self.name) or self._with_modifiers(self.name.upper())

    @property
    def declared(self) -> str:
        """Return the type to report to PostgreSQL clients, or an empty string if DuckDB's type suffices."""
        if self.depth > 1 or self.name == "float" or (self.name == "numeric" and self.modifiers):
            return ""
        if not self.is_postgresql and not (self.modifiers and self.name in _LOSES_MODIFIERS):
            return ""
        if self.name in ("timestamp", "timestamptz", "time", "timetz") and not self.modifiers:
            return ""
        modifiers = self.modifiers or ((1,) if self.name in _ONE_BY_DEFAULT else ())
        name = "bpchar" if self.name == "char" else self.name
        return self._with_modifiers(name, modifiers) + "[]" * self.depth

    @property
    def is_other(self) -> bool:
        """Return whether this unqualified type means something different, or more, in PostgreSQL than in DuckDB."""
        if self.is_postgresql or self.name == "numeric":
            return not (self.is_postgresql or self.modifiers)
        return bool(self.modifiers) or self.name not in ("timestamp", "timestamptz", "time", "timetz")

    @property
    def postgresql(self) -> str:
        """Return the type with the `postgresql.` qualifier and without array brackets."""
        return self._with_modifiers(f"{POSTGRESQL}.{self.name}")

    def _with_modifiers(self, name: str, modifiers: tuple[int, ...] | None = None) -> str:
        """Append type modifiers, by default this type's own, to a type name, as in `numeric(10,2)`."""
        listed = ",".join(map(str, self.modifiers if modifiers is None else modifiers))
        return f"{name}({listed})" if listed else name


def written_types(sql: str) -> list[tuple[str, WrittenType | None]]:
    """Return (column, parsed type) for each column in CREATE or ALTER TABLE.

    The type is None unless it is one that PostgreSQL may interpret differently, such as VARCHAR or NUMERIC.
    """
    lexemes = significant(sql)
    return [(column, type_at(lexemes, index)) for column, index in typed_columns(lexemes)]


def types_of_postgresql(sql: str) -> list[tuple[str, WrittenType]]:
    """Return (column, type) for the types that DuckDB would interpret differently from PostgreSQL.

    Raises NotSupportedError for a NUMERIC beyond DuckDB's precision.
    """
    found = [(column, parsed) for column, parsed in written_types(sql) if parsed is not None]
    for column, parsed in found:
        if parsed.name == "numeric" and parsed.modifiers and parsed.modifiers[0] > MAX_PRECISION:
            raise NotSupportedError(
                f'precision {parsed.modifiers[0]} of column "{column}" exceeds the maximum of {MAX_PRECISION} for '
                "type numeric",
                position=parsed.start + 1,
            )
    return [(column, parsed) for column, parsed in found if parsed.is_other]


def qualify_postgresql_types(sql: str) -> str:
    """Add `postgresql.` to the column types in DDL that DuckDB would interpret differently from PostgreSQL."""
    return edited(
        sql,
        (Edit(declared.start, declared.end, declared.postgresql) for _, declared in types_of_postgresql(sql)),
    )


def as_duckdb(sql: str) -> tuple[str, dict[str, str]]:
    """Replace `postgresql.` column types in DDL with DuckDB's; return the SQL and the declared types by folded name.

    A declared type, such as `varchar(50)`, keeps what DuckDB's type loses, or is empty. Replacements are padded to the
    original length to preserve positions.
    """
    declared: dict[str, str] = {}
    pieces: list[str] = []
    position = 0
    for column, parsed in written_types(sql):
        declared[fold(column)] = "" if parsed is None else parsed.declared
        if parsed is not None and parsed.is_postgresql:
            pieces += [sql[position : parsed.start], parsed.duckdb.ljust(parsed.end - parsed.start)]
            position = parsed.end
    return "".join(pieces) + sql[position:], declared


def numeric_for(number: str) -> str:
    """Return a DECIMAL type that holds all digits of a number, or the default type if it is not a number.

    Raises DataError if the number exceeds DuckDB's precision.
    """
    try:
        digits, decimals = digits_of(Decimal(number.strip()))
    except InvalidOperation:
        return NUMERIC
    if digits + decimals > MAX_PRECISION:
        raise DataError(f"a numeric value has more than {MAX_PRECISION} digits", sqlstate="22003")
    if decimals <= DEFAULT_SCALE and digits <= MAX_PRECISION - DEFAULT_SCALE:
        return NUMERIC
    return f"DECIMAL({MAX_PRECISION},{decimals})"


def with_more_decimals(kind: str) -> str:
    """Return a type to which values can be cast without rounding before they are compared with a DECIMAL(p,s).

    Other types are returned unchanged.
    """
    if (found := re.fullmatch(r"DECIMAL\((\d+),(\d+)\)", kind)) is None:
        return kind
    precision, scale = int(found[1]), int(found[2])
    return f"DECIMAL({MAX_PRECISION},{max(scale, min(MAX_PRECISION - precision + scale, _COMPARED_SCALE))})"


def digits_of(number: Decimal) -> tuple[int, int]:
    """Return the digits needed before and after the decimal point, or (0, 0) for infinity and NaN."""
    _, digits, exponent = number.as_tuple()
    if isinstance(exponent, str):
        return 0, 0
    significant = "".join(map(str, digits)).rstrip("0")
    exponent += len(digits) - len(significant)
    return (max(len(significant) + exponent, 0), max(-exponent, 0)) if significant else (0, 0)


def declared_types(columns: Sequence[Column]) -> dict[str, str]:
    """Map lowercase column names to their declared types, such as `varchar(50)`, where DuckDB's type loses detail."""
    return {fold(column.name): column.declared for column in columns if column.declared}


def with_declared_types(sql: str, declared: Mapping[str, str], written: Callable[[str, str], str]) -> str:
    """Rewrite DuckDB's CREATE TABLE text with the column types that the user declared, such as `varchar(50)`.

    `declared` is keyed by folded name. `written` builds the replacement from the declared type and DuckDB's type.
    """
    kinds = ((declared.get(fold(column)), start, end) for column, start, end in _type_spans(sql))
    return edited(
        sql, (Edit(start, end, written(kind, sql[start:end])) for kind, start, end in kinds if kind)
    )


def column_types(sql: str) -> list[tuple[str, str]]:
    """Return (column, type text) pairs from CREATE or ALTER TABLE. The text is empty for an untyped column."""
    return [(column, sql[start:end]) for column, start, end in _type_spans(sql)]


def _type_spans(sql: str) -> Iterator[tuple[str, int, int]]:
    """Yield each column of a CREATE or ALTER TABLE with the start and end offsets of its type."""
    reader = Reader(sql)
    for column, index in typed_columns(reader.lexemes):
        ends = (at for at in range(index, reader.end) if _ends_type(reader, at, reader.depths[index]))
        yield column, reader.lexemes[index].start, reader.lexemes[next(ends, reader.end) - 1].end


def _ends_type(reader: Reader, index: int, depth: int) -> bool:
    """Return whether the lexeme at `index` is past the end of a type that began at `depth`."""
    at = reader.depths[index]
    return at < depth or (
        at == depth and (reader.word(index) in _WORDS_AFTER_TYPE or reader.symbol(index) == ",")
    )


def typed_columns(lexemes: list[Lexeme]) -> Iterator[tuple[str, int]]:
    """Yield each column name in a CREATE or ALTER TABLE with the lexeme index at which its type starts."""
    words = [lexeme.upper for lexeme in lexemes]
    if "TABLE" not in words[:5]:
        return
    start = skip_if_exists(lexemes, words.index("TABLE") + 1)
    start += words[start : start + 1] == ["ONLY"]
    found = name_at(lexemes, start)
    if found is None:
        return
    after = found[1]
    if words[0] == "CREATE":
        yield from _created_columns(lexemes, after)
    elif words[0] == "ALTER":
        yield from _altered_columns(lexemes, words, after)


def _created_columns(lexemes: list[Lexeme], opening: int) -> Iterator[tuple[str, int]]:
    """Yield each column name in a CREATE TABLE's list with the lexeme index at which its type starts."""
    for first, end in arguments(lexemes, opening):
        if first < min(end, len(lexemes) - 1) and lexemes[first].upper not in _CONSTRAINTS:
            yield lexemes[first].identifier, first + 1


def _altered_columns(lexemes: list[Lexeme], words: list[str], index: int) -> Iterator[tuple[str, int]]:
    """Yield the name of the column that an ALTER TABLE adds or retypes, with the lexeme index of its type."""
    verb = words[index : index + 1]
    index += 2 if words[index + 1 : index + 2] == ["COLUMN"] else 1
    if verb == ["ADD"] and words[index : index + 1] and words[index] not in _CONSTRAINTS:
        index += 3 if words[index : index + 3] == ["IF", "NOT", "EXISTS"] else 0
    elif verb == ["ALTER"] and words[index + 1 : index + 4] == ["SET", "DATA", "TYPE"]:
        yield lexemes[index].identifier, index + 4
        return
    elif verb == ["ALTER"] and words[index + 1 : index + 2] == ["TYPE"]:
        yield lexemes[index].identifier, index + 2
        return
    else:
        return
    if index + 1 < len(lexemes):
        yield lexemes[index].identifier, index + 1


def type_at(lexemes: Sequence[Lexeme], index: int) -> WrittenType | None:
    """Parse the type at a lexeme into its name, modifiers and array depth, if PostgreSQL may interpret it differently.

    That covers the character, NUMERIC, FLOAT, bit, time and JSONB types. Any other gives None.
    """
    if index >= len(lexemes):
        return None
    start = lexemes[index].start
    is_postgresql = [fold(lexeme.text) for lexeme in lexemes[index : index + 2]] == [POSTGRESQL, "."]
    index += 2 if is_postgresql else 0
    words = tuple(lexeme.upper for lexeme in lexemes[index : index + _MAX_TYPE_WORDS])
    length = next((n for n in range(len(words), 0, -1) if words[:n] in _SPELLINGS), 0)
    if not length:
        return None
    name = _SPELLINGS[words[:length]]
    index += length
    modifiers: tuple[int, ...] = ()
    if index < len(lexemes) and lexemes[index].text == "(":
        closing = matching_parenthesis(list(lexemes), index)
        inside = [lexeme.text for lexeme in lexemes[index + 1 : closing] if lexeme.text != ","]
        if closing is None or not all(text.isdecimal() for text in inside):
            return None
        modifiers = tuple(map(int, inside))
        index = closing + 1
    after = [lexeme.upper for lexeme in lexemes[index : index + 3]]
    if name in ("timestamp", "time") and after in (["WITH", "TIME", "ZONE"], ["WITHOUT", "TIME", "ZONE"]):
        name += "tz" if after[0] == "WITH" else ""
        index += 3
    return WrittenType(
        name, modifiers, _array_dimensions(lexemes, index), start, lexemes[index - 1].end, is_postgresql
    )


def _array_dimensions(lexemes: Sequence[Lexeme], index: int) -> int:
    """Count the array dimensions given by `[]`, `[3]` or ARRAY."""
    depth = 0
    while index < len(lexemes):
        if lexemes[index].text == "[":
            depth += 1
        elif lexemes[index].upper == "ARRAY":
            return 1
        elif lexemes[index].text != "]" and lexemes[index].kind is not Kind.NUMBER:
            break
        index += 1
    return depth
