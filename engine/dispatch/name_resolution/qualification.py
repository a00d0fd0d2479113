"""Qualifies names so that they keep their meaning without the session's search path.

A name is left alone if its meaning would not change, or if no object has it, since it may be a file or a DuckDB
built-in. Objects outside the path are not found. Qualification is idempotent.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence

from ...errors import ProgrammingError
from ...gateway.default_database import HOME
from ...parser.edits import Edit
from ...parser.references import Reference, ReferenceKind
from ...parser.search_path import MAIN, PathEntry, SearchPath
from ...types import fold, quote_identifier, quote_string
from .namespace import Namespace
from .targets import Head

_HOME = PathEntry(HOME, MAIN)
_TEMPORARY = PathEntry("temp", MAIN)
_PLAIN = re.compile(r"[A-Za-z_][A-Za-z0-9_]*")


def is_default_path(path: SearchPath) -> bool:
    """Return whether a search path resolves names just as the default does."""
    return bool(path.searched) and all(_same(place, _HOME) for place in path.searched)


class Qualifier:
    """A `Qualifier` qualifies the names of one statement."""

    def __init__(self, path: SearchPath, namespace: Namespace, head: Head) -> None:
        self._namespace = namespace
        self._head = head
        self._path_entries = [PathEntry(place.database or HOME, place.schema) for place in path.searched]
        self._path_databases = {fold(place.database) for place in path.places}
        """The path names these databases. Only for them is `database.name` resolved through the path."""
        self._database = path.current.database or HOME
        self._target_schema: PathEntry | None = None
        """This is the database and schema of the object that a DDL statement creates or alters."""

    def edits(self, references: Sequence[Reference]) -> Iterator[Edit]:
        """Yield the text edits that schema-qualify the objects a statement creates or uses. Raises errors.Error."""
        created, used = self._head.made, self._head.used
        if created is not None:
            self._target_schema = self._creation_schema(created)
            if self._target_schema is not None and (
                len(created.name) > 1 or not _same(self._target_schema, _HOME)
            ):
                yield from self._qualify_with(self._target_schema, created)
        elif used and used[0].sort is ReferenceKind.RELATION:
            self._target_schema = self._find(used[0], self._path_entries)
        for reference in (*used, *references):
            yield from (
                self._qualify_schema(reference)
                if reference.sort is ReferenceKind.SCHEMA
                else self._qualify_reference(reference)
            )

    def _creation_schema(self, created: Reference) -> PathEntry | None:
        """Return the schema in which to create an object, or None if its name needs no qualification."""
        if created.sort is ReferenceKind.SCHEMA:
            return PathEntry(self._database, MAIN) if len(created.name) == 1 else None
        existing = (
            candidate
            for candidate in self._candidates(created, self._path_entries)
            if self._has_schema(candidate)
        )
        place = next(existing, None)
        if place is None and len(created.name) == 1:
            raise ProgrammingError(
                "no schema has been selected to create in",
                sqlstate="3F000",
                hint="None of the schemas in the search path exists.",
                position=created.start + 1,
            )
        is_unknown = (
            place is None and len(created.name) == 2 and not self._namespace.is_database(created.name[0])
        )
        return (
            PathEntry(self._database, created.name[0])
            if is_unknown and fold(created.name[0]) != "temp"
            else place
        )

    def _has_schema(self, place: PathEntry) -> bool:
        """Return whether the schema of a search path entry exists. `temp.main` always does."""
        return _same(place, _TEMPORARY) or self._namespace.has_schema(place.database, place.schema)

    def _qualify_schema(self, schema: Reference) -> Iterator[Edit]:
        """Yield the edit that prefixes a bare schema name with the current database, if that is an attached one."""
        if len(schema.name) == 1:
            yield from self._qualify_with(PathEntry(self._database, MAIN), schema)

    def _qualify_reference(self, reference: Reference) -> Iterator[Edit]:
        """Look up a referenced name in the search path, and yield the edits that qualify it, if it needs any."""
        in_target_schema = self._resolves_in_target_schema(reference)
        places = (
            [self._target_schema, *self._path_entries]
            if self._target_schema and in_target_schema
            else self._path_entries
        )
        if self._is_temporary(reference) and not reference.is_parent:
            return
        place = self._find(reference, places)
        if place is None:
            yield from self._qualify_missing(reference)
        elif not self._resolves_as_written(reference, place, is_read_there=in_target_schema):
            yield from self._qualify_with(place, reference)

    def _is_temporary(self, reference: Reference) -> bool:
        """Return whether a name, bare or qualified by `main`, refers to a temporary object of the session."""
        *qualifiers, last = reference.name
        may_be = [fold(part) for part in qualifiers] in ([], [MAIN])
        return may_be and self._namespace.has(reference.sort, _TEMPORARY.database, MAIN, last)

    def _resolves_in_target_schema(self, reference: Reference) -> bool:
        """Return whether DuckDB resolves a name in the schema of the view or table that contains it, for any caller."""
        is_default = reference.sort is ReferenceKind.SEQUENCE and self._head.kind == "TABLE"
        is_attached = self._target_schema is not None and fold(self._target_schema.database) != HOME
        is_in_view = self._head.kind == "VIEW" and self._head.made is not None
        return is_in_view or reference.is_parent or (is_default and is_attached)

    def _resolves_as_written(self, reference: Reference, place: PathEntry, *, is_read_there: bool) -> bool:
        """Return whether DuckDB would resolve a name to `place` as written, so that it needs no qualification."""
        own = self._target_schema
        if own is None or not is_read_there:
            return len(reference.name) == 1 and _same(place, _HOME)
        if fold(own.database) == HOME:
            if reference.is_parent or reference.in_string:
                return len(reference.name) == 1 and _same(place, _HOME) and _same(own, _HOME)
            return len(reference.name) == 1 and (_same(place, _HOME) or _same(place, own))
        # Omit the database name, since the file may be attached under another name next time.
        is_relative = len(reference.name) == 1 or fold(reference.name[0]) == fold(place.schema)
        return is_relative and _same(place, own)

    def _qualify_missing(self, reference: Reference) -> Iterator[Edit]:
        """Yield the text edits for a name that the search path does not find.

        A method call `x.f()` of a macro becomes `schema.f(x)`. The name of an object outside the path is qualified so
        that DuckDB does not find it either.
        """
        *qualifiers, last = reference.name
        if reference.receiver is not None:
            place = self._find(Reference(ReferenceKind.FUNCTION, (last,), 0, 0), self._path_entries)
            is_full = len(qualifiers) == 2 and self._namespace.has(ReferenceKind.FUNCTION, *reference.name)
            if place is not None and not _same(place, _HOME) and not is_full:
                start, dot, end = reference.receiver
                yield Edit(start, start, f"{self._qualified_sql(place, ReferenceKind.FUNCTION, (last,))}(")
                yield Edit(dot, end, ", ")  # DuckDB accepts a trailing comma after the last argument.
                return
        schema = qualifiers[0] if qualifiers else MAIN
        if len(qualifiers) < 2 and self._namespace.has(reference.sort, HOME, schema, last):
            is_builtin = (
                reference.sort in (ReferenceKind.FUNCTION, ReferenceKind.TYPE) or not self._path_entries
            )
            first = PathEntry("system", MAIN) if is_builtin else self._path_entries[0]
            yield from self._qualify_with(
                PathEntry(self._database, schema) if qualifiers else first, reference
            )

    def _find(self, reference: Reference, places: Sequence[PathEntry]) -> PathEntry | None:
        """Return the first schema that contains the named object, or None."""
        for place in self._candidates(reference, places):
            if self._namespace.has(reference.sort, place.database, place.schema, reference.name[-1]):
                return place
        return None

    def _candidates(self, reference: Reference, places: Sequence[PathEntry]) -> Sequence[PathEntry]:
        """Return the schemas to search for a name. The first of two parts may be a schema or a database."""
        if len(reference.name) != 2:
            return places if len(reference.name) == 1 else ()
        first = reference.name[0]
        found = [place for place in places if fold(first) == fold(place.schema)]
        if fold(first) in self._path_databases:
            found += [place for place in places if fold(first) == fold(place.database)]
        if self._namespace.is_database(first):
            return [*found, PathEntry(first, MAIN)]
        return [*found, PathEntry(self._database, first)]

    def _qualify_with(self, place: PathEntry, reference: Reference) -> Iterator[Edit]:
        """Yield the text edit that qualifies a name with a given database and schema, unless it already is."""
        *qualifiers, last = reference.name
        is_home = fold(place.database) == HOME
        if reference.sort is ReferenceKind.SCHEMA:
            text = f"{quote_identifier(place.database)}.{quote_identifier(last)}"
            if not is_home:
                yield Edit(reference.start, reference.end, text)
        elif not (is_home and qualifiers and fold(qualifiers[0]) == fold(place.schema)):
            text = self._qualified_sql(
                place, reference.sort, (last, *reference.suffix), bare=reference.in_string
            )
            # In this position a type name cannot be qualified.
            if reference.sort is ReferenceKind.TYPE and reference.is_source:
                text = f"(SELECT unnest(enum_range(CAST(NULL AS {text}))))"
            yield Edit(reference.start, reference.end, quote_string(text) if reference.in_string else text)

    def _qualified_sql(
        self, place: PathEntry, sort: ReferenceKind, name: Sequence[str], *, bare: bool = False
    ) -> str:
        """Return a qualified name as SQL. `bare` omits needless quotes, for a string, in which no word is a keyword."""
        # A schema alone also finds the tables on a shard, but macros and types exist only on the gateway.
        is_short = fold(place.database) == HOME and sort not in (ReferenceKind.FUNCTION, ReferenceKind.TYPE)
        parts = [place.schema, *name]
        if not is_short or self._namespace.is_database(place.schema):
            parts.insert(0, place.database)
        return ".".join(part if bare and _PLAIN.fullmatch(part) else quote_identifier(part) for part in parts)


def _same(one: PathEntry, other: PathEntry) -> bool:
    """Return whether two search path entries name the same database and schema, ignoring case."""
    return (fold(one.database or HOME), fold(one.schema)) == (
        fold(other.database or HOME),
        fold(other.schema),
    )
