"""The schema commands list database objects and shard placements."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from duckraft.engine.lazy import dataclass
from duckraft.engine.types import quote_string

from .command import ArgumentStyle, Command, Group, Names, always
from .patterns import pattern_condition

if TYPE_CHECKING:
    from ..interpreter import Interpreter


@dataclass(frozen=True, slots=True)
class Listing:
    """A `Listing` is a catalog query that a pattern can filter by its `schema` and `name` columns.

    `plain` is the condition to use without a pattern.
    """

    query: str
    name: str
    schema: str = "schema_name"
    plain: str = "true"

    def sql(self, pattern: str = "") -> str:
        """Return the catalog query's SQL, filtered by a name pattern if one is given, and sorted.

        Raises CommandError for an invalid pattern.
        """
        condition = pattern_condition(pattern, self.schema, self.name) if pattern else self.plain
        return f"{self.query} WHERE {condition} ORDER BY ALL"


def _in_this_database(function: str) -> str:
    """Return a subquery of a DuckDB catalog function that excludes other attached databases."""
    return f"(FROM {function}() WHERE database_name IN (system.main.current_database(), 'temp', 'system'))"


_RELATIONS = f"""(
    SELECT table_schema AS schema_name, table_name AS name, 'table' AS kind, clause AS sharding, rows
    FROM duckraft.tables
    UNION ALL SELECT schema_name, view_name, 'view', NULL, NULL
    FROM {_in_this_database("duckdb_views")} WHERE NOT internal
    UNION ALL SELECT schema_name, sequence_name, 'sequence', NULL, NULL
    FROM {_in_this_database("duckdb_sequences")}
    UNION ALL SELECT schema_name, table_name, 'temporary table', NULL, estimated_size FROM duckdb_tables()
    WHERE temporary AND NOT internal)"""

_TABLES = Listing(
    """SELECT table_schema AS schema, table_name AS table, strategy,
    system.main.array_to_string(shard_key, ', ') AS shard_key, shards, rows, system.main.format_bytes(bytes) AS size
    FROM duckraft.tables JOIN (
        SELECT table_schema, table_name, system.main.sum(bytes)::BIGINT AS bytes
        FROM duckraft.shards GROUP BY ALL) USING (table_schema, table_name)""",
    "table_name",
    "table_schema",
)
_EVERYTHING = Listing(f"SELECT schema_name AS schema, name, kind, sharding, rows FROM {_RELATIONS}", "name")
_VIEWS = Listing(
    f"""SELECT schema_name AS schema, view_name AS view, column_count AS columns, sql AS definition
    FROM {_in_this_database("duckdb_views")}""",
    "view_name",
    plain="NOT internal",
)
_INDEXES = Listing(
    f"""SELECT schema_name AS schema, table_name AS table, index_name AS index, sql AS definition
    FROM {_in_this_database("duckdb_indexes")}""",
    "index_name",
)
_SCHEMAS = Listing(
    """SELECT schema_name AS schema, tables, comment FROM duckdb_schemas()
    LEFT JOIN (SELECT table_schema AS schema_name, count(*) AS tables FROM duckraft.tables GROUP BY ALL)
    USING (schema_name)""",
    "schema_name",
    plain="(NOT internal OR schema_name = 'main') AND database_name = system.main.current_database()",
)
_FUNCTIONS = Listing(
    f"""SELECT schema_name AS schema, function_name AS function, function_type AS kind, parameters, parameter_types,
    return_type, description FROM {_in_this_database("duckdb_functions")}""",
    "function_name",
    plain="NOT internal",
)
_SEQUENCES = Listing(
    f"""SELECT schema_name AS schema, sequence_name AS sequence, start_value, increment_by, min_value, max_value, cycle
    FROM {_in_this_database("duckdb_sequences")}""",
    "sequence_name",
)
_TYPES = Listing(
    f"SELECT schema_name AS schema, type_name AS type, logical_type AS kind, labels"
    f" FROM {_in_this_database('duckdb_types')}",
    "type_name",
    plain="NOT internal",
)
_USERS = Listing("FROM duckraft.users", "user_name", "NULL")
_GRANTS = Listing("FROM duckraft.grants", "object_name", "NULL")


def _listing_handler(listing: Listing) -> Callable[[Interpreter, list[str]], None]:
    """Return a command handler that runs a catalog query, filtered by any name pattern, and prints its rows."""

    def run(shell: Interpreter, words: list[str]) -> None:
        shell.execute(listing.sql(*words))

    return run


def _describe(shell: Interpreter, words: list[str]) -> None:
    r"""Run `\d`: print the columns, keys and placement of the matching relations, or list all relations."""
    if not words:
        shell.execute(_EVERYTHING.sql())
        return
    found = shell.query(_EVERYTHING.sql(words[0]))
    if not found:
        # This may be a system table. Otherwise the error suggests similar names.
        shell.execute(f"DESCRIBE {words[0]}")
        return
    for schema, name, kind, clause, _ in found:
        if len(found) > 1 or kind != "table":
            shell.output.notice(f"{kind} {schema}.{name}")
        if kind == "sequence":
            shell.execute(_SEQUENCES.sql(_quoted(schema, name)))
            continue
        shell.execute(f"DESCRIBE {_quoted(schema, name)}")
        if clause is not None:
            _print_table_details(shell, f"= ({quote_string(schema)}, {quote_string(name)})", clause)


def _quoted(schema: str, name: str) -> str:
    """Return `"schema"."name"`, with both parts quoted as SQL identifiers."""
    return ".".join('"' + part.replace('"', '""') + '"' for part in (schema, name))


def _print_table_details(shell: Interpreter, match_sql: str, clause: str) -> None:
    """Print a table's keys, indexes and placements. `match_sql` is SQL that matches its schema and name."""
    notice = shell.output.notice
    notice(clause)
    ((primary_key, colocated_with),) = shell.query(
        f"SELECT primary_key, colocated_with FROM duckraft.tables WHERE (table_schema, table_name) {match_sql}"
    )
    if primary_key:
        notice(f"PRIMARY KEY ({', '.join(primary_key)})")
    for (index,) in shell.query(
        f"SELECT sql FROM {_in_this_database('duckdb_indexes')}"
        f" WHERE (schema_name, table_name) {match_sql} ORDER BY ALL"
    ):
        notice(str(index).rstrip(";"))
    if colocated_with:
        notice(f"Co-located with: {', '.join(colocated_with)}")
    for node, shards, rows, size in shell.query(
        "SELECT node, system.main.list(shard ORDER BY shard), system.main.sum(rows)::BIGINT,"
        " system.main.format_bytes(system.main.sum(bytes)::BIGINT) "
        f"FROM duckraft.shards WHERE (table_schema, table_name) {match_sql} GROUP BY node ORDER BY node"
    ):
        contents = "no response" if rows is None else f"{rows:,} {'row' if rows == 1 else 'rows'}, {size}"
        notice(f"On {node}: {_format_shards(shards)} with {contents}")


def _format_shards(shards: Sequence[int]) -> str:
    """Format shard numbers as `shard 2`, `shards 0 to 3` or `shards 0, 2`."""
    if len(shards) == 1:
        return f"shard {shards[0]}"
    if len(shards) > 2 and shards[-1] - shards[0] == len(shards) - 1:
        return f"shards {shards[0]} to {shards[-1]}"
    return f"shards {', '.join(map(str, shards))}"


def _sql_handler(sql: str) -> Callable[[Interpreter, list[str]], None]:
    """Return the `run` function of a command that always executes `sql` and prints its result."""

    def run(shell: Interpreter, _: list[str]) -> None:
        shell.execute(sql)

    return run


def _list_nodes(shell: Interpreter, _: list[str]) -> None:
    r"""Run `\nodes`, and explain a leader that is not the primary, which looks like a fault."""
    shell.execute("SHOW NODES")
    if not shell.settings.quiet:
        for (leader,) in shell.query("SELECT node FROM duckraft.nodes WHERE is_leader AND role <> 'primary'"):
            shell.output.notice(
                f"{leader} leads the coordination store (is_leader). "
                "The primary, which runs all writes, is elected separately."
            )


def _listing_command(
    name: str, listing: Listing, help_text: str, *aliases: str, offers: Names | None = None
) -> Command:
    r"""Build a shell command such as `\dt`, which lists the database objects that match an optional pattern."""
    return Command(
        name=name,
        aliases=(f"{name}+", *aliases),
        arguments="[PATTERN]",
        group=Group.CATALOG,
        help=help_text,
        example=f"{name} main.*" if listing.schema != "NULL" else f"{name} a*",
        reading=ArgumentStyle.NAMES,
        run=_listing_handler(listing),
        complete=always(offers or ()),
    )


COMMANDS = (
    Command(
        name="\\d",
        aliases=("\\d+", ".describe"),
        arguments="[PATTERN]",
        group=Group.CATALOG,
        help="Describe tables: columns, keys and placement; with no argument, list tables, views and sequences.",
        details="In a pattern, * matches any characters and ? matches one character, except inside double quotes.",
        example="\\d flights",
        reading=ArgumentStyle.NAMES,
        run=_describe,
        complete=always(Names.TABLES),
    ),
    _listing_command(
        "\\dt",
        _TABLES,
        "List the tables with their sharding, row count and size.",
        ".tables",
        offers=Names.TABLES,
    ),
    _listing_command("\\dv", _VIEWS, "List the views.", offers=Names.TABLES),
    _listing_command("\\di", _INDEXES, "List the indexes.", ".indexes"),
    _listing_command("\\dn", _SCHEMAS, "List the schemas.", offers=Names.SCHEMAS),
    _listing_command(
        "\\df",
        _FUNCTIONS,
        "List the macros; with a pattern, also DuckDB functions.",
        ".functions",
        offers=Names.FUNCTIONS,
    ),
    _listing_command("\\ds", _SEQUENCES, "List the sequences."),
    _listing_command("\\dT", _TYPES, "List the types; with a pattern, also DuckDB types."),
    _listing_command("\\du", _USERS, "List the users and roles.", "\\dg"),
    _listing_command("\\dp", _GRANTS, "List the table privileges."),
    Command(
        name="\\l",
        aliases=("\\l+", ".databases"),
        group=Group.CATALOG,
        help="Show the database: its name, directory, shards and size.",
        example="\\l",
        run=_sql_handler(
            "SELECT name, path, shards, tables, sessions, system.main.format_bytes(file_bytes) AS size "
            "FROM duckraft.databases"
        ),
    ),
    Command(
        name="\\shards",
        aliases=(".shards",),
        group=Group.CATALOG,
        help="List the shards with their contents and location.",
        example="\\shards",
        run=_sql_handler(
            "SELECT table_schema AS schema, table_name AS table, shard, holds, node, rows "
            "FROM duckraft.shards ORDER BY table_schema, table_name, shard"
        ),
    ),
    Command(
        name="\\nodes",
        aliases=(".nodes",),
        group=Group.CATALOG,
        help="List the nodes.",
        example="\\nodes",
        run=_list_nodes,
    ),
)
