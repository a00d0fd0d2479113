"""Completion computes the candidates at the cursor, for Tab and for the automatic menu.

It never queries the database or blocks, so it is as fast with 10,000 tables as with ten. `catalog_reader.py` supplies
the names, `cursor.py` the syntactic context, `scope.py` the tables in scope, and `matcher.py` the ranking.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from prompt_toolkit.completion import CompleteEvent, Completer, Completion
from prompt_toolkit.document import Document

from duckraft.engine.types import fold

from ..commands import Names, completions, spellings
from ..commands.help import statements
from .catalog_reader import CatalogReader
from .cursor import Cursor, Expected, cursor_in
from .known_names import Relation
from .matcher import ALIAS, CALL, CLAUSE, COLUMN, Candidate, best_matches
from .scope import Source, sources_at
from .vocabulary import CLAUSES, HIGHLIGHTED_KEYWORDS, STATEMENTS, USUAL_TYPES

if TYPE_CHECKING:
    from ..interpreter import Interpreter

MAX_COMPLETED_CHARS = 20_000
"""Longer input gets no completions: it was pasted, and would take too long to analyze."""

_COMMAND = re.compile(r"\s*(?:\\|\.(?=[a-z]))[^\n]*\Z")


class ShellCompleter(Completer):
    """A `ShellCompleter` completes one interpreter's input from the names in `reader`."""

    def __init__(self, shell: Interpreter, reader: CatalogReader) -> None:
        self._shell = shell
        self._reader = reader

    def get_completions(self, document: Document, complete_event: CompleteEvent) -> Iterator[Completion]:
        """Yield the completions at the cursor, the most likely first."""
        if len(document.text) > MAX_COMPLETED_CHARS:
            return
        before = document.text_before_cursor
        if _COMMAND.match(before):
            typed, offers = self._command_words(before.lstrip())
            length = len(typed)
        else:
            cursor = cursor_in(document.text, document.cursor_position)
            if not complete_event.completion_requested and not self._opens_automatically(cursor):
                return
            typed, length = cursor.typed, cursor.length
            if cursor.place is Expected.FILE:
                typed = typed.rpartition("/")[2]
                length = len(typed)
            offers = self._candidates(cursor)
        for offer in best_matches(typed, list(offers)):
            yield Completion(offer.text, -length, display_meta=offer.meaning)

    def _opens_automatically(self, cursor: Cursor) -> bool:
        """Return whether the menu opens automatically: after a dot, in a file name, or in a word that is no keyword."""
        if cursor.place in (Expected.MEMBER, Expected.FILE):
            return True
        return bool(cursor.typed) and cursor.typed.upper() not in HIGHLIGHTED_KEYWORDS

    def _command_words(self, line: str) -> tuple[str, Iterable[Candidate]]:
        """Return the partial word at the end of a command line, and its candidates."""
        word = line.rpartition(" ")[2]
        offered = completions(self._shell, line)
        if offered is Names.FILES:
            return word.rpartition("/")[2], _files(word)
        if not isinstance(offered, Names):
            meanings = offered if isinstance(offered, Mapping) else dict.fromkeys(offered, "")
            return word, [Candidate(text, meaning) for text, meaning in meanings.items()]
        return word, self._named(offered)

    def _named(self, kind: Names) -> Iterator[Candidate]:
        """Yield all tables, schemas, functions, commands or help topics as completions of a command's argument."""
        names = self._reader.names
        match kind:
            case Names.TABLES:
                yield from self._reader.names.tables
            case Names.SCHEMAS:
                yield from (Candidate(schema, "schema") for schema in _schemas(names.relations))
            case Names.FUNCTIONS:
                yield from (Candidate(function.name, function.signature) for function in names.functions)
            case Names.COMMANDS:
                yield from (Candidate(text, meaning) for text, meaning in spellings().items())
            case Names.STATEMENTS:
                yield from (Candidate(name, statement.help) for name, statement in statements().items())

    def _candidates(self, cursor: Cursor) -> Iterator[Candidate]:
        """Yield all candidates for a position in a statement, without filtering by the typed prefix."""
        names = self._reader.names
        match cursor.place:
            case Expected.NOTHING:
                return
            case Expected.FILE:
                if not isinstance(self._shell.place, str):  # A server's files cannot be listed locally.
                    yield from _files(cursor.typed)
            case Expected.TYPE:
                yield from (Candidate(name, "type", weight=name not in USUAL_TYPES) for name in names.types)
            case Expected.SETTING:
                yield from _admin_words(cursor)
                yield from (Candidate(name, meaning) for name, meaning in names.settings.items())
            case Expected.START:
                yield from _admin_words(cursor)
                yield from _phrases(STATEMENTS, cursor)
            case Expected.MEMBER:
                yield from self._members(cursor)
            case Expected.RELATION:
                yield from _admin_words(cursor)
                _, expressions = sources_at(cursor.statement, cursor.offset, names.columns)
                yield from (Candidate(names.quoted(cte.name), "WITH") for cte in expressions.values())
                yield from names.tables
                if cursor.typed:
                    yield from (
                        Candidate(f"{function.name}(", function.signature, CALL)
                        for function in names.functions
                        if function.gives_table
                    )
            case Expected.EXPRESSION:
                yield from _admin_words(cursor)
                yield from self._expression(cursor)

    def _members(self, cursor: Cursor) -> Iterator[Candidate]:
        """Yield the columns of the table, or the tables of the schema, named before the dot."""
        names, qualifier = self._reader.names, [fold(part) for part in cursor.qualifier]
        if not qualifier:
            return
        sources, _ = sources_at(cursor.statement, cursor.offset, names.columns)
        matched = [source for source in sources if source.columns and [fold(source.name)] == qualifier]
        for source in matched:
            yield from (Candidate(names.quoted(column.name), column.type) for column in source.columns)
        for relation in names.relations if not matched else ():
            if fold(relation.schema) == qualifier[-1]:
                yield Candidate(names.quoted(relation.name), relation.kind)

    def _expression(self, cursor: Cursor) -> Iterator[Candidate]:
        """Yield the candidates in an expression: join conditions, columns, table aliases, keywords and functions."""
        names = self._reader.names
        sources, _ = sources_at(cursor.statement, cursor.offset, names.columns)
        if cursor.word(1) == "ON":
            yield from (Candidate(text, "join", COLUMN) for text in _join_conditions(sources))
        for source in sources:
            for column in source.columns:
                yield Candidate(names.quoted(column.name), f"{column.type} · {source.name}", COLUMN)
        if not sources and cursor.typed:
            yield from names.all_columns
        yield from (Candidate(names.quoted(source.name), "table", ALIAS) for source in sources if source.name)
        yield from _phrases(CLAUSES, cursor)
        if cursor.typed:
            yield from names.calls


def _admin_words(cursor: Cursor) -> Iterator[Candidate]:
    """Yield the words that can continue an admin command, with its help if a word completes it."""
    # Imported lazily: only completion needs it.
    from duckraft.engine.api import registry

    preceding = [lexeme.upper for lexeme in cursor.before]
    for word in registry.continuations(cursor.before):
        command = registry.BY_NAME.get((*preceding, word))
        yield Candidate(_match_case(word, cursor), command.help if command is not None else "command")


def _phrases(phrases: Sequence[str], cursor: Cursor) -> Iterator[Candidate]:
    """Return keyword phrases as completion candidates, in the letter case that the user is typing."""
    return (Candidate(_match_case(phrase, cursor), "", CLAUSE) for phrase in phrases)


def _match_case(word: str, cursor: Cursor) -> str:
    """Return a keyword in the user's case, judged by the current word or else the statement's first."""
    example = cursor.typed or (cursor.before[0].text if cursor.before else "")
    return fold(word) if example.islower() else word


def _join_conditions(sources: Sequence[Source]) -> Iterator[str]:
    """Yield `a.x = b.x` for each column that the last joined table shares with an earlier one."""
    if len(sources) < 2:
        return
    *earlier, last = sources
    for column in last.columns:
        for source in earlier:
            if any(fold(other.name) == fold(column.name) for other in source.columns):
                yield f"{source.name}.{column.name} = {last.name}.{column.name}"


def _schemas(relations: Iterable[Relation]) -> list[str]:
    """Return the sorted, distinct schema names of the relations."""
    return sorted({relation.schema for relation in relations})


def _files(typed: str) -> Iterator[Candidate]:
    """Yield the entries in the directory of a partial path. Hidden ones require a typed leading dot."""
    folder, _, name = typed.rpartition("/")
    place = Path(f"{folder}/" if "/" in typed else ".").expanduser()
    try:
        entries = sorted(os.scandir(place), key=lambda entry: entry.name)
    except OSError:
        return
    for entry in entries:
        if not entry.name.startswith(".") or name.startswith("."):
            yield Candidate(entry.name + ("/" if entry.is_dir() else ""))
