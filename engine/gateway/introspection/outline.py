"""The *outline* of a database is an in-memory DuckDB database with its schema and no rows.

DuckDB exports and copies databases as they are attached. The outline has what a plain DuckDB database would have:
schemas, types, sequences, tables, macros, views and indexes, and no shards. `commands/files/export_database.py` and
`admin/system_tables/schema_dump.py` add the rows and duckraft's own clauses.
"""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from uuid import uuid4

from ...adapter import duck
from ...adapter.state_types import STATE
from ...catalog.objects import SCHEMA
from ...catalog.sources import INGEST_SCHEMA
from ...catalog.triggers import triggers_of
from ...errors import DataError, Error
from ...file_formats.small_files import read_script
from ...lazy import dataclass
from ...parser.constraints import column_list_offset, extract_foreign_keys, index_clause, without_foreign_keys
from ...parser.insert import CopyParts, parse_copy
from ...parser.lexer import significant
from ...parser.names import name_at
from ...parser.split import split_script
from ...types import Column, fold, quote_identifier, quote_string
from ..default_database import HOME
from ..gateway import Gateway
from ..shards.aggregate_states import check_has_no_states
from ..shards.definitions import constraints_of, linked_tables
from ..shards.stub_tables import defining_table
from .key_descriptions import extra_key_statements, foreign_key_clause
from .user_catalog import SEARCH_PATH

_DDL_QUERIES = {
    kind: f"""
        SELECT '{kind}', schema_name, {name}, sql FROM duckdb_{function}()
        WHERE database_name = '{HOME}' AND sql IS NOT NULL ORDER BY {kind}_oid"""
    for kind, function, name in (
        ("sequence", "sequences", "sequence_name"),
        ("table", "tables", "table_name"),
        ("view", "views", "view_name"),
        ("index", "indexes", "table_name"),
    )
}
_SCHEMAS = f"""
    SELECT schema_name FROM duckdb_schemas() WHERE database_name = '{HOME}' AND NOT internal ORDER BY oid ASC
"""
_COMMENTS = f"""
    SELECT schema_name, table_name, 'TABLE', [schema_name, table_name], comment FROM duckdb_tables()
    WHERE database_name = '{HOME}' AND comment IS NOT NULL
    UNION ALL
    SELECT c.schema_name, c.table_name, 'COLUMN', [c.schema_name, c.table_name, c.column_name], c.comment
    FROM duckdb_columns() AS c JOIN duckdb_tables() AS t USING (table_oid)
    WHERE c.database_name = '{HOME}' AND c.comment IS NOT NULL
    UNION ALL
    SELECT schema_name, table_name, 'INDEX', [schema_name, index_name], comment FROM duckdb_indexes()
    WHERE database_name = '{HOME}' AND comment IS NOT NULL AND NOT contains(sql, ') WHERE (')
"""


@dataclass(frozen=True, slots=True)
class Definition:
    """A `Definition` is a statement that creates an object or sets a comment.

    `schema` and `name` identify the object, or for an index its table. `kind` is `schema`, `type`, `sequence`, `table`,
    `macro`, `view`, `index`, `comment`, `unique key`, `foreign key` or `trigger`.
    """

    kind: str
    schema: str
    name: str
    sql: str


@dataclass(frozen=True, slots=True)
class Outline:
    """An `Outline` is attached as `database` on its dedicated `connection`.

    `made` lists the statements that built it, in a valid order. `missing` lists the views that could not be created
    because they reference missing objects.
    """

    connection: duck.Connection
    database: str
    made: list[Definition]
    missing: list[Definition]


@dataclass(frozen=True, slots=True)
class OutlineTable:
    """This describes a table of an outline.

    `name` is its schema and name, and `sql` is DuckDB's spelling of them. `stem` is the name of its export file without
    the extension. `columns` excludes generated columns.
    """

    name: tuple[str, str]
    sql: str
    stem: str
    columns: tuple[Column, ...]


def export_outline(
    connection: duck.Connection, database: str, folder: Path
) -> tuple[str, list[OutlineTable]]:
    """Run EXPORT DATABASE on the empty copy of the schema, and return its `schema.sql` text and its tables.

    The tables are in an order that satisfies foreign keys. `folder` receives temporary files.
    """
    # The files have no rows, and CSV supports all types, whereas other formats may fail.
    place = folder / "outline"
    duck.execute(connection, f"EXPORT DATABASE {database} TO {quote_string(str(place))} (FORMAT csv)")
    schema, load = (read_script(place / name) for name in ("schema.sql", "load.sql"))
    shutil.rmtree(place)
    tables = []
    for piece in split_script(load).all_statements():
        parts = parse_load_statement(piece.text)
        *before, table = parts.name
        name = (before[0] if before else "main", table)
        sql = piece.text[len("COPY ") : parts.name_end]
        stem = Path(parts.file[1:-1].replace("''", "'")).stem
        tables.append(OutlineTable(name, sql, stem, _columns(connection, database, name)))
    return schema, tables


def parse_load_statement(statement: str) -> CopyParts:
    """Parse a COPY … FROM of an export's `load.sql` into its parts. Raises DataError for any other statement."""
    parts = parse_copy(statement)
    if parts is None:
        raise DataError(
            f"load.sql contains a statement other than COPY … FROM: {statement}", sqlstate="22000"
        )
    return parts


def _columns(connection: duck.Connection, database: str, name: tuple[str, str]) -> tuple[Column, ...]:
    """Return the names and types of a table's non-generated columns, from the empty copy of the schema."""
    found = duck.rows(
        connection,
        "SELECT column_name, data_type FROM system.main.duckdb_columns() WHERE database_name = $1"
        " AND schema_name = $2 AND table_name = $3 AND NOT is_generated ORDER BY column_index ASC",
        [database, *name],
    )
    return tuple(Column(*row) for row in found)


def missing_view_comment(view: Definition) -> str:
    """Return a view's DDL as an SQL comment for a dump, because it references a missing object and would not load."""
    return f"/* references a missing object: {view.sql.replace('*/', '* /')} */"


@contextmanager
def scratch(gateway: Gateway) -> Iterator[tuple[duck.Connection, str]]:
    """Yield a dedicated connection, and the name of an empty database that DuckDB's catalog functions list."""
    # A user's transaction fails if its catalog scans meet two databases of one name.
    name = f"duckraft_outline_{uuid4().hex}"
    connection = gateway.instance.cursor()
    duck.execute(connection, f"ATTACH ':memory:' AS {name}")
    try:
        yield connection, name
    finally:
        duck.clean_up(connection, "USE memory")
        duck.clean_up(connection, f"DETACH {name}")
        connection.close()


@contextmanager
def outline(gateway: Gateway) -> Iterator[Outline]:
    """Yield a temporary in-memory database with this database's schema and no rows."""
    with scratch(gateway) as (connection, name):
        duck.execute(connection, f"SET search_path = '{SEARCH_PATH}'")
        # The state of incremental views and of ingestion is valid only in this database.
        definitions = [
            _exportable(gateway, definition)
            for definition in _definitions(gateway, connection)
            if definition.schema not in (SCHEMA, INGEST_SCHEMA)
        ]
        duck.execute(connection, f"USE {name}")
        created, missing = _create_all(connection, definitions)
        duck.execute(connection, "USE memory")
        yield Outline(connection, name, created, missing)


def _definitions(gateway: Gateway, connection: duck.Connection) -> list[Definition]:
    """Return the statements that create all objects, each after its likely dependencies."""
    stored = {
        kind: [
            Definition(kind, known.schema, known.name, _unqualified(known.sql))
            for known in gateway.catalog.definitions
            if known.kind in kinds
        ]
        for kind, kinds in (("type", ("TYPE",)), ("macro", ("MACRO", "MACRO TABLE")))
    }
    schemas = [
        Definition("schema", name, name, f"CREATE SCHEMA {quote_identifier(name)}")
        for (name,) in duck.rows(connection, _SCHEMAS)
    ]
    listed = {
        kind: [Definition(*row) for row in duck.rows(connection, query)]
        for kind, query in _DDL_QUERIES.items()
    }
    return [
        *schemas,
        *stored["type"],
        *(
            replace(sequence, sql=_named_sequence(sequence.schema, sequence.name, sequence.sql))
            for sequence in listed["sequence"]
        ),
        *listed["table"],
        *stored["macro"],
        *listed["view"],
        *(index for index in listed["index"] if not _has_own_options(index)),
    ]


def _named_sequence(schema: str, name: str, sql: str) -> str:
    """Qualify and quote the name in DuckDB's CREATE SEQUENCE text, which omits the schema and all quotes."""
    if schema == "main" and name.isidentifier():
        return sql
    full = f"{quote_identifier(schema)}.{quote_identifier(name)}"
    return sql.replace(f"CREATE SEQUENCE {name} ", f"CREATE SEQUENCE {full} ", 1)


def _has_own_options(index: Definition) -> bool:
    """Return whether an index definition has a clause that DuckDB lacks."""
    clause = index_clause(index.sql, significant(index.sql))
    return clause is not None and bool(clause.condition or clause.nulls_equal)


def comments(gateway: Gateway, connection: duck.Connection) -> list[Definition]:
    """Return the COMMENT ON statements of all commented objects. `connection` is that of the outline."""
    duck.execute(connection, f"SET search_path = '{SEARCH_PATH}'")
    found = duck.rows(connection, _COMMENTS)
    duck.execute(connection, "USE memory")
    on_shards = [
        Definition(
            "comment",
            schema,
            name,
            f"COMMENT ON {kind} {'.'.join(map(quote_identifier, parts))} IS {quote_string(text)}",
        )
        for schema, name, kind, parts, text in found
    ]
    return on_shards + [
        Definition("comment", known.schema, known.name, known.sql) for known in gateway.catalog.comments
    ]


def foreign_keys(gateway: Gateway) -> list[Definition]:
    """Return the statements that add the unique keys that DuckDB's DDL omits, and then all foreign keys.

    Foreign keys that DuckDB still enforces are included. The statements must run after all tables exist, since tables
    may reference each other, and preferably after the rows are loaded.
    """
    tables = list(gateway.catalog.listed_tables())
    found = [
        Definition("unique key", table.schema, table.name, sql)
        for table in tables
        for sql in extra_key_statements(table)
    ]
    with gateway.internal_connection() as connection:
        linked = linked_tables(connection)
    for table in tables:
        texts = [foreign_key_clause(table, key) for key in table.foreign_keys]
        taken = {fold(key.name) for key in table.foreign_keys}
        with gateway.internal_connection() as connection:
            for constraint in (
                constraints_of(connection, table) if table.key in linked and table.placements else ()
            ):
                if constraint.kind == "FOREIGN KEY":
                    named = f"CONSTRAINT {quote_identifier(constraint.name)} " * (
                        fold(constraint.name) not in taken
                    )
                    texts.append(f"{named}{constraint.text}")
        name = f"{quote_identifier(table.schema)}.{quote_identifier(table.name)}"
        found += [
            Definition("foreign key", table.schema, table.name, f"ALTER TABLE {name} ADD {text}")
            for text in texts
        ]
    return found


def triggers(gateway: Gateway) -> list[Definition]:
    """Return the statements that create the triggers. They run after the rows are loaded, which must not fire them."""
    return [
        Definition("trigger", trigger.definition.schema, trigger.parts.table[-1], trigger.definition.sql)
        for trigger in triggers_of(gateway.catalog)
    ]


def _create_all(
    connection: duck.Connection, definitions: list[Definition]
) -> tuple[list[Definition], list[Definition]]:
    """Run CREATE statements, retrying failed ones while there is progress, and finally without their foreign keys.

    Return those that succeeded, in order, and the views that never did. Raises errors.Error for any other failure.
    """
    created: list[Definition] = []
    while definitions:
        failed: list[tuple[Definition, Error]] = []
        for definition in definitions:
            try:
                duck.execute(connection, definition.sql)
                created.append(definition)
            except Error as error:
                failed.append((definition, error))
        if len(failed) == len(definitions):
            # Tables may reference each other, or a key that DuckDB does not know.
            definitions = [definition for definition, _ in failed]
            bare = [bare_table(definition) for definition in definitions]
            at = next((at for at, definition in enumerate(bare) if definition != definitions[at]), None)
            if at is not None:
                definitions[at] = bare[at]
                continue
            for definition, why in failed:
                if definition.kind != "view":
                    raise why
            break
        definitions = [definition for definition, _ in failed]
    return created, definitions


def _exportable(gateway: Gateway, definition: Definition) -> Definition:
    """Return a definition that DuckDB can export: a self-referencing table loses its foreign keys.

    Raises errors.Error for a table with aggregate states.
    """
    table = gateway.find_table((definition.schema, definition.name)) if definition.kind == "table" else None
    may_have_states = definition.kind == "table" and STATE in definition.sql
    if may_have_states and (placed := gateway.find_placed((definition.schema, definition.name))):
        with gateway.internal_connection() as connection:
            check_has_no_states(connection, placed, defining_table(placed))
    if table is None and definition.kind == "table":
        listed = gateway.find_listed((definition.schema, definition.name))
        table = listed if listed is not None and listed.foreign_keys else None
    if table is None:
        return definition
    _, clauses = extract_foreign_keys(definition.sql[column_list_offset(definition.sql) :])
    refers = any(fold(clause.parent[-1]) == fold(table.name) for clause in clauses)
    return bare_table(definition) if refers else definition


def bare_table(definition: Definition) -> Definition:
    """Strip the foreign keys from a table's definition. Return any other definition unchanged."""
    if definition.kind != "table":
        return definition
    return replace(definition, sql=without_foreign_keys(definition.sql))


def _unqualified(sql: str) -> str:
    """Remove this database's qualifier from the object name in a CREATE statement."""
    lexemes = significant(sql)
    for index, lexeme in enumerate(lexemes):
        if fold(lexeme.identifier) == HOME and index + 1 < len(lexemes) and lexemes[index + 1].text == ".":
            found = name_at(lexemes, index)
            if found is not None and len(found[0]) > 1:
                return sql[: lexeme.start] + sql[lexemes[index + 2].start :]
        if lexeme.upper == "AS":
            break
    return sql
