"""Determines which columns a change of an enum affects, and rewrites stored SQL for it.

PostgreSQL stores parsed expressions, so they follow a renamed type or label. Here they are text. A change is rejected
whenever the text does not show for certain what a label or a list of labels belongs to.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from ...catalog.objects import Definition, Table
from ...errors import Error, ProgrammingError
from ...gateway.gateway import Gateway
from ...gateway.schema.user_types import with_types_replaced
from ...lazy import dataclass
from ...parser.enums import Action, RenameType, RenameValue, enum_sql, labels_in
from ...parser.lexer import Kind, Lexeme, significant
from ...parser.mentions import identifiers
from ...parser.names import name_at
from ...types import Column, fold, quote_identifier, quote_string

_COMPARING = frozenset({"=", "<>", "!=", "<", "<=", ">", ">=", "IN", "NOT", "IS", "DISTINCT", "FROM"})
_LISTING = frozenset({"(", ")", ",", "[", "ANY", "ARRAY"})


@dataclass(frozen=True, slots=True)
class EnumChange:
    """This describes one ALTER TYPE. `before` and `after` are the type as DuckDB prints it."""

    gateway: Gateway
    definition: Definition
    action: Action
    before: str
    after: str

    @property
    def name(self) -> str:
        """Return the qualified name of the type after the change, as SQL."""
        last = self.action.new if isinstance(self.action, RenameType) else self.definition.name
        return f"{quote_identifier(self.definition.schema)}.{quote_identifier(last)}"

    def columns_of(self, table: Table) -> list[Column]:
        """Return the columns of a table that ALTER TYPE affects. Raises ProgrammingError if that is uncertain."""
        return [column for column in table.columns if self._affects(table, column)]

    def _affects(self, table: Table, column: Column) -> bool:
        """Return whether a column has the enum type that is being altered. Raises ProgrammingError if uncertain.

        Older columns, and those declared by labels, record no type name.
        """
        if self.before not in column.type:
            return False
        same = [
            definition
            for definition in self.gateway.catalog.definitions
            if definition.kind == "TYPE"
            and (labels := labels_in(definition.sql))
            and enum_sql(labels) == self.before
        ]
        if any(definition.key[1:] == column.enum for definition in same):
            return column.enum == self.definition.key[1:]
        if isinstance(self.action, RenameType):
            return False
        if len(same) > 1:
            raise ProgrammingError(
                f'the type of column "{column.name}" of table "{table.name}" is ambiguous: '
                f"{' and '.join(definition.name for definition in same)} have the same labels",
                sqlstate="42P18",
                hint=f"Name its type first with ALTER TABLE {quote_identifier(table.name)} ALTER COLUMN "
                f"{quote_identifier(column.name)} TYPE.",
            )
        return True

    def is_named_in(self, sql: str) -> bool:
        """Return whether SQL casts to the type by its name."""
        return with_types_replaced(self.gateway, sql, {self.definition.key[1:]: ""}) != sql

    def rewritten(self, sql: str, tables: Sequence[Table], what: str, *, is_value: bool = False) -> str:
        """Return stored SQL updated for an ALTER TYPE, with the type's new name or label, so it keeps its meaning.

        The SQL may read `tables`, and belongs to the object `what`. `is_value` means that it computes a value of the
        type. Raises ProgrammingError (2BP01) if the text is ambiguous.
        """
        if isinstance(self.action, RenameType):
            return with_types_replaced(self.gateway, sql, {self.definition.key[1:]: self.name})
        named = identifiers(sql)
        columns = [(column, self._affects(table, column)) for table in tables for column in table.columns]
        ours = {fold(column.name) for column, is_affected in columns if is_affected}
        others = [column for column, is_affected in columns if not is_affected]
        has_twin = any(self.before in column.type and fold(column.name) in named for column in others)
        if not (is_value or self.is_named_in(sql) or (ours and (ours & named or not has_twin))):
            return sql
        if has_twin and self.before in sql:
            raise self.dependency_error(what)
        sql = sql.replace(self.before, self.name)
        if isinstance(self.action, RenameValue):
            owners = {name: name in ours for name in ours ^ {fold(column.name) for column in others}}
            spans = list(self._uses_of_label(sql, self.action.old, owners, what, is_value=is_value))
            for start, end in reversed(spans):
                sql = sql[:start] + quote_string(self.action.new) + sql[end:]
        return sql

    def _uses_of_label(
        self, sql: str, label: str, owners: dict[str, bool], what: str, *, is_value: bool
    ) -> Iterator[tuple[int, int]]:
        """Yield the spans of the string literals in SQL that stand for this label of the altered enum.

        `owners` maps column names to whether they have the type. Raises ProgrammingError for an ambiguous literal.
        """
        lexemes = significant(sql)
        for at, lexeme in enumerate(lexemes):
            if lexeme.string != label:
                if is_value and lexeme.string and lexeme.string[0] in "[{" and label in lexeme.string:
                    raise self.dependency_error(what)  # It is the text of an array.
                continue
            cast = self._cast_to(lexemes, at)
            is_label = (
                cast == self.definition.key[1:]
                if cast
                else is_value or owners.get(_compared_column(lexemes, at))
            )
            if is_label is None:
                raise self.dependency_error(what)
            if is_label:
                yield lexeme.start, lexeme.end

    def _cast_to(self, lexemes: list[Lexeme], at: int) -> tuple[str, str] | None:
        """Return the key of the user-defined type that a string is cast to, or None."""
        is_cast = any(lexeme.text == "::" or lexeme.upper == "AS" for lexeme in lexemes[at + 1 : at + 2])
        if not is_cast or (lexemes[at + 1].upper == "AS" and lexemes[at - 2].upper != "CAST"):
            return None
        schema, name = self.gateway.schema_and_name((name_at(lexemes, at + 2) or (("",), 0))[0])
        key = fold(schema), fold(name)
        return (
            key
            if any(definition.key == ("TYPE", *key) for definition in self.gateway.catalog.definitions)
            else None
        )

    def dependency_error(self, what: str) -> Error:
        """Return the error for a dependent object that cannot be rewritten for the ALTER TYPE."""
        return ProgrammingError(
            f'cannot alter type "{self.definition.name}" because {what} depends on it',
            sqlstate="2BP01",
            hint="Drop or change that object, alter the type, and then restore the object.",
        )


def _compared_column(lexemes: list[Lexeme], at: int) -> str:
    """Return the lowercase name before a string in `name = 'a'` or `name IN ('a', 'b')`, or ""."""
    is_compared = False
    for lexeme in reversed(lexemes[:at]):
        word = lexeme.upper or lexeme.text
        is_compared = is_compared or word in _COMPARING
        if word not in _COMPARING | _LISTING and lexeme.kind is not Kind.STRING:
            return fold(lexeme.identifier) if is_compared else ""
    return ""
