"""Types as a CREATE TABLE or ALTER TABLE declares them, beside what DuckDB makes of them.

DuckDB forgets the length of VARCHAR(50), and has other types than PostgreSQL under the names FLOAT and NUMERIC. So a
type can be written in full, as `postgresql.float`: then it is PostgreSQL's, whoever asks.

    name VARCHAR(50)              VARCHAR, declared as varchar(50)
    rate postgresql.numeric       DECIMAL(38,10), declared as numeric
    settings postgresql.jsonb     JSON, declared as jsonb

Promises: a declared type reads `varchar(50)` or `numeric[]`: PostgreSQL's short name, its modifiers, and brackets for
an array. Only types of which DuckDB's own says less are declared.
Leaves to others: keeping them (`catalog/model.py`), telling them (`duckraft.engine.postgres.pg_catalog`).
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from decimal import Decimal, InvalidOperation

from ..errors import DataError, NotSupportedError
from ..lazy import dataclass
from ..types import Column
from .brackets import arguments
from .edits import Edit, edited
from .lexer import Kind, Lexeme, matching_parenthesis, significant
from .names import after_condition, folded, name_at
from .reader import Reader

POSTGRESQL = "postgresql"
"""What stands before the name of a type of PostgreSQL's."""

DIGITS, DECIMALS = 38, 10
NUMERIC = f"DECIMAL({DIGITS},{DECIMALS})"
"""What holds a NUMERIC without a precision: with more decimals, products soon had more digits than DuckDB has."""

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
_LONGEST = 3
_OF_DUCKDB = {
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
_FORGOTTEN = frozenset(
    {"varchar", "char", "bpchar", "varbit", "bit", "timestamp", "timestamptz", "time", "timetz"}
)
"""Those whose modifiers DuckDB does not keep, or keeps as another type."""
_BEHIND_TYPE = frozenset(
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
    """A type where it stands. start, end: of its text without the brackets of an array. depth: how many these are.

    is_postgresql: it is written in full.
    """

    name: str
    modifiers: tuple[int, ...]
    depth: int
    start: int
    end: int
    is_postgresql: bool

    @property
    def duckdb(self) -> str:
        """DuckDB's type for that of PostgreSQL."""
        if self.name == "float":
            return "FLOAT" if self.modifiers and self.modifiers[0] <= _BITS_OF_REAL else "DOUBLE"
        if self.name == "numeric" and not self.modifiers:
            return NUMERIC
        return _OF_DUCKDB.get(self.name) or self._with_modifiers(self.name.upper())

    @property
    def declared(self) -> str:
        """What is told of it to PostgreSQL's clients; empty if DuckDB's type says as much."""
        if self.depth > 1 or self.name == "float" or (self.name == "numeric" and self.modifiers):
            return ""
        if not self.is_postgresql and not (self.modifiers and self.name in _FORGOTTEN):
            return ""
        if self.name in ("timestamp", "timestamptz", "time", "timetz") and not self.modifiers:
            return ""
        modifiers = self.modifiers or ((1,) if self.name in _ONE_BY_DEFAULT else ())
        name = "bpchar" if self.name == "char" else self.name
        return self._with_modifiers(name, modifiers) + "[]" * self.depth

    @property
    def is_other(self) -> bool:
        """Whether PostgreSQL's clients mean another type by it than DuckDB, or are told more of it."""
        if self.is_postgresql or self.name == "numeric":
            return not (self.is_postgresql or self.modifiers)
        return bool(self.modifiers) or self.name not in ("timestamp", "timestamptz", "time", "timetz")

    @property
    def postgresql(self) -> str:
        """It in full, as PostgreSQL's, without brackets."""
        return self._with_modifiers(f"{POSTGRESQL}.{self.name}")

    def _with_modifiers(self, name: str, modifiers: tuple[int, ...] | None = None) -> str:
        listed = ",".join(map(str, self.modifiers if modifiers is None else modifiers))
        return f"{name}({listed})" if listed else name


def written_types(sql: str) -> list[tuple[str, WrittenType | None]]:
    """(column, type) of each column to which a CREATE TABLE or an ALTER TABLE gives a type; None for an unknown one."""
    lexemes = significant(sql)
    return [(column, type_at(lexemes, index)) for column, index in typed_columns(lexemes)]


def types_of_postgresql(sql: str) -> list[tuple[str, WrittenType]]:
    """(column, type) of those to which a client of PostgreSQL's gives a type that DuckDB takes for another one.

    Raises NotSupportedError for a NUMERIC with more digits than DuckDB has.
    """
    found = [(column, known) for column, known in written_types(sql) if known is not None]
    for column, known in found:
        if known.name == "numeric" and known.modifiers and known.modifiers[0] > DIGITS:
            raise NotSupportedError(
                f'precision {known.modifiers[0]} of column "{column}" exceeds the maximum of {DIGITS} for '
                "type numeric",
                position=known.start + 1,
            )
    return [(column, known) for column, known in found if known.is_other]


def with_types_in_full(sql: str) -> str:
    """The statement with these types written in full, so that they are PostgreSQL's."""
    return edited(sql, (Edit(one.start, one.end, one.postgresql) for _, one in types_of_postgresql(sql)))


def as_duckdb(sql: str) -> tuple[str, dict[str, str]]:
    """The statement with DuckDB's types, and the declared type of each column that is given one, by its folded name.

    What takes the place of a type is as long as that, so that no position changes.
    """
    declared: dict[str, str] = {}
    pieces: list[str] = []
    position = 0
    for column, known in written_types(sql):
        declared[folded(column)] = "" if known is None else known.declared
        if known is not None and known.is_postgresql:
            pieces += [sql[position : known.start], known.duckdb.ljust(known.end - known.start)]
            position = known.end
    return "".join(pieces) + sql[position:], declared


def numeric_for(number: str) -> str:
    """DuckDB's type for a NUMERIC with all digits of this number; the usual one for what is no number.

    Raises DataError for more digits than DuckDB has.
    """
    try:
        digits, decimals = digits_of(Decimal(number.strip()))
    except InvalidOperation:
        return NUMERIC
    if digits + decimals > DIGITS:
        raise DataError(f"a numeric value has more than {DIGITS} digits", sqlstate="22003")
    if decimals <= DECIMALS and digits <= DIGITS - DECIMALS:
        return NUMERIC
    return f"DECIMAL({DIGITS},{decimals})"


def digits_of(number: Decimal) -> tuple[int, int]:
    """How many digits a number needs before the point and behind it; none if it is infinite or no number."""
    _, digits, exponent = number.as_tuple()
    if isinstance(exponent, str):
        return 0, 0
    significant = "".join(map(str, digits)).rstrip("0")
    exponent += len(digits) - len(significant)
    return (max(len(significant) + exponent, 0), max(-exponent, 0)) if significant else (0, 0)


def declared_types(columns: Sequence[Column]) -> dict[str, str]:
    """Those of a table's columns that have one, by folded name."""
    return {folded(column.name): column.declared for column in columns if column.declared}


def redeclared(sql: str, declared: Mapping[str, str], written: Callable[[str, str], str]) -> str:
    """A CREATE TABLE as DuckDB writes it, with other texts for the types of columns that have a declared one.

    declared: by folded name. written: makes the text, of the declared type and DuckDB's.
    """
    kinds = ((declared.get(folded(column)), start, end) for column, start, end in _type_spans(sql))
    return edited(
        sql, (Edit(start, end, written(kind, sql[start:end])) for kind, start, end in kinds if kind)
    )


def column_types(sql: str) -> list[tuple[str, str]]:
    """(column, text of its type) in a CREATE TABLE or ALTER TABLE; the text is empty for a column without a type."""
    return [(column, sql[start:end]) for column, start, end in _type_spans(sql)]


def _type_spans(sql: str) -> Iterator[tuple[str, int, int]]:
    reader = Reader(sql)
    for column, index in typed_columns(reader.lexemes):
        ends = (at for at in range(index, reader.end) if _ends_type(reader, at, reader.depths[index]))
        yield column, reader.lexemes[index].start, reader.lexemes[next(ends, reader.end) - 1].end


def _ends_type(reader: Reader, index: int, depth: int) -> bool:
    """Whether what is at `index` stands behind a type that began at this depth."""
    at = reader.depths[index]
    return at < depth or (at == depth and (reader.word(index) in _BEHIND_TYPE or reader.symbol(index) == ","))


def typed_columns(lexemes: list[Lexeme]) -> Iterator[tuple[str, int]]:
    """The name of each column that is given a type, and the index at which that begins."""
    words = [lexeme.upper for lexeme in lexemes]
    if "TABLE" not in words[:5]:
        return
    start = after_condition(lexemes, words.index("TABLE") + 1)
    start += words[start : start + 1] == ["ONLY"]
    found = name_at(lexemes, start)
    if found is None:
        return
    behind = found[1]
    if words[0] == "CREATE":
        yield from _created(lexemes, behind)
    elif words[0] == "ALTER":
        yield from _altered(lexemes, words, behind)


def _created(lexemes: list[Lexeme], opening: int) -> Iterator[tuple[str, int]]:
    for first, end in arguments(lexemes, opening):
        if first < min(end, len(lexemes) - 1) and lexemes[first].upper not in _CONSTRAINTS:
            yield lexemes[first].identifier, first + 1


def _altered(lexemes: list[Lexeme], words: list[str], index: int) -> Iterator[tuple[str, int]]:
    """The column of ADD [COLUMN] [IF NOT EXISTS] name type, and of ALTER [COLUMN] name [SET DATA] TYPE type."""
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
    """The type that begins at `index`; None if it is none that is known here."""
    if index >= len(lexemes):
        return None
    start = lexemes[index].start
    is_postgresql = [lexeme.text.lower() for lexeme in lexemes[index : index + 2]] == [POSTGRESQL, "."]
    index += 2 if is_postgresql else 0
    words = tuple(lexeme.upper for lexeme in lexemes[index : index + _LONGEST])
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
    behind = [lexeme.upper for lexeme in lexemes[index : index + 3]]
    if name in ("timestamp", "time") and behind in (["WITH", "TIME", "ZONE"], ["WITHOUT", "TIME", "ZONE"]):
        name += "tz" if behind[0] == "WITH" else ""
        index += 3
    return WrittenType(name, modifiers, _depth(lexemes, index), start, lexemes[index - 1].end, is_postgresql)


def _depth(lexemes: Sequence[Lexeme], index: int) -> int:
    """How many dimensions `[]`, `[3]` and ARRAY say that an array has."""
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
