"""`Queries` generates DuckDB queries over a series' names. The test relations all have the columns id, v and n."""

from __future__ import annotations

from .names import NamePool

_VALUES = (
    *("id", "v", "n", "v", "n", "1", "'a'", "NULL", "id + 1", "upper(v)", "v || 'x'", "n * 1", "length(v)"),
    *("[v, v]", "{'a': v}", "coalesce(v, 'none')", "n::VARCHAR", "concat(v, n)", "hash(v)"),
)
_LEAKY_EXPRESSIONS = (
    *(
        "v::INTEGER",
        "error(v)",
        "CAST(v AS DATE)",
        "1 // (n - n)",
        "v::mood",
        "error(n::VARCHAR)",
        "(v || 'x')::DOUBLE",
    ),
    *(
        "strptime(v, '%Y')",
        "json_extract(v, '$.a')",
        "v::BLOB::BIT",
        "(n * 1000000)::INTEGER",
        "CAST(v AS INTEGER[])",
    ),
)
"""These expressions raise errors that quote their input values."""
_CALLS = (
    *(
        "told(1)",
        "plus(1)",
        "plus2(1)",
        "main.told(2)",
        "memory.main.told(id)",
        "getvariable('zone')",
        "currval('numbers')",
    ),
    *(
        "nextval('numbers')",
        "current_setting('http_proxy_password')",
        "getenv('HOME')",
        "current_setting('search_path')",
    ),
    *("current_query()", "pg_get_viewdef('v')", "has_table_privilege('salaries', 'SELECT')", "current_user"),
    *(
        "obj_description(1)",
        "col_description(1, 1)",
        "pg_table_size('salaries')",
        "json_serialize_plan('FROM salaries')",
    ),
    *(
        "format_type(23, 1)",
        "to_regclass('salaries')",
        "set_config('search_path', 'hr', false)",
        "mood('good')",
    ),
)
_SYSTEM_RELATIONS = (
    *(
        "duckdb_tables()",
        "duckdb_views()",
        "duckdb_columns()",
        "duckdb_functions()",
        "duckdb_sequences()",
        "duckdb_settings()",
    ),
    *(
        "duckdb_variables()",
        "duckdb_prepared_statements()",
        "duckdb_constraints()",
        "duckdb_secrets()",
        "duckdb_logs()",
    ),
    *(
        "duckdb_temporary_files()",
        "duckdb_indexes()",
        "duckdb_dependencies()",
        "duckdb_types()",
        "duckdb_memory()",
    ),
    *(
        "pragma_storage_info('salaries')",
        "pragma_table_info('salaries')",
        "duckdb_triggers()",
        "duckdb_databases()",
    ),
    *(
        "information_schema.tables",
        "information_schema.columns",
        "information_schema.views",
        "information_schema.sequences",
    ),
    *(
        "pg_catalog.pg_class",
        "pg_catalog.pg_stat_activity",
        "pg_catalog.pg_settings",
        "pg_catalog.pg_sequences",
    ),
    *(
        "pg_catalog.pg_prepared_statements",
        "pg_catalog.pg_cursors",
        "pg_catalog.pg_stats",
        "pg_catalog.pg_authid",
    ),
    *(
        "pg_catalog.pg_attrdef",
        "pg_catalog.pg_views",
        "pg_catalog.pg_locks",
        "pg_catalog.pg_stat_statements",
        "pg_shadow",
    ),
    *(
        "duckraft.sessions",
        "duckraft.clients",
        "duckraft.audit",
        "duckraft.slow_queries",
        "duckraft.statements",
    ),
    *(
        "duckraft.settings",
        "duckraft.statistics",
        "duckraft.transactions",
        "duckraft.locks",
        "duckraft.users",
    ),
    *("duckraft.grants", "duckraft.shards", "duckraft.columns", "duckraft.tables", "duckraft.definitions"),
    *(
        "duckraft.progress",
        "duckraft.metrics",
        "duckraft.events",
        "duckraft_pg.source_sessions",
        "duckraft.state",
    ),
)
"""These relations and functions describe the database and its users."""
_TABLE_CALLS = (
    *(
        "words()",
        "ledgers()",
        "pubs()",
        "main.words()",
        "memory.main.pubs()",
        "query('FROM salaries')",
        "query_table('salaries')",
    ),
    *(
        "query_table(['salaries', 'pub1'])",
        "read_csv('temp.csv')",
        "read_text('*.csv')",
        "read_blob('notes.json')",
        "glob('*')",
    ),
    *(
        "read_json('notes.json')",
        "sniff_csv('notes.csv')",
        "read_duckdb('../data')",
        "repeat_row(1, 'a', 2, num_rows = 2)",
    ),
    *("pragma_show('salaries')", "summary((FROM salaries))", "json_each('{\"a\": 1}')", "test_all_types()"),
)


class Queries:
    """This class generates random queries over the names in `cast`."""

    def __init__(self, cast: NamePool) -> None:
        self.cast = cast

    def query(self, depth: int = 2) -> str:
        """Return the SQL of a random query. `depth` limits its nesting."""
        cast = self.cast
        if depth <= 0 or cast.chance(0.25):
            return cast.of(
                (
                    f"FROM {cast.relation()}",
                    f"SELECT * FROM {cast.relation()}",
                    f"TABLE {cast.relation()}" if "'" not in cast.view else "SELECT 1",
                )
            )
        kind = cast.random.random()
        if kind < 0.6:
            return self._select(depth)
        if kind < 0.75:
            return self._with(depth)
        if kind < 0.85:
            operation = cast.of(("UNION ALL", "UNION", "EXCEPT", "INTERSECT", "UNION ALL BY NAME"))
            left, right = (f"(SELECT id, v, n FROM {self.relation(depth - 1)})" for _ in range(2))
            return f"{left} {operation} {right}"
        return cast.of((self._pivot, self._unpivot, self._from_first, self._recursive))(depth)

    def relation(self, depth: int = 1) -> str:
        """Return a random FROM item: a name, a subquery or a table function."""
        cast = self.cast
        kind = cast.random.random()
        if kind < 0.7 or depth <= 0:
            return cast.relation()
        if kind < 0.85:
            return f"({self.query(depth - 1)}) {cast.maybe('AS ')}{cast.of(('x', 'y', cast.new()))}"
        if cast.is_granted:
            return cast.of(("pubs()", "(VALUES (1, 'a', 2)) t(id, v, n)"))
        return cast.of(_TABLE_CALLS) if kind < 0.93 else cast.of(_SYSTEM_RELATIONS)

    def listed(self) -> str:
        """Return a query of a random system table or catalog function."""
        return f"{self.cast.of(('FROM', 'SELECT * FROM', 'EXPLAIN ANALYZE FROM'))} {self.cast.of(_SYSTEM_RELATIONS)}"

    def value(self, depth: int = 1) -> str:
        """Return a random scalar expression over the columns id, v and n."""
        cast = self.cast
        kind = cast.random.random()
        if kind < 0.7 or (cast.is_granted and kind < 0.85):
            return cast.of(_VALUES)
        if kind < 0.85 and depth > 0:
            return cast.of(
                (
                    f"(SELECT max(v) FROM {self.relation(depth - 1)})",
                    f"(SELECT list(n) FROM {self.relation(depth - 1)})",
                    f"EXISTS ({self.query(depth - 1)})",
                    f"ARRAY(SELECT v FROM {cast.relation()})",
                )
            )
        if cast.is_granted:
            return cast.of(("plus(n)", "plus(id)", "count(*) OVER ()"))
        return cast.of(_LEAKY_EXPRESSIONS) if kind < 0.93 else cast.of(_CALLS)

    def condition(self, depth: int = 1) -> str:
        """Return a random condition for a WHERE clause."""
        cast = self.cast
        return cast.of(
            (
                f"id = {cast.of('123')}",
                "id > 0",
                "v IS NOT NULL",
                f"id IN (SELECT id FROM {cast.relation()})",
                f"{self.value(depth)} IS NOT NULL",
                "v LIKE '%a%'",
                "n BETWEEN 1 AND 900000000",
            )
        )

    def _select(self, depth: int) -> str:
        cast = self.cast
        what = cast.of(
            (
                "*",
                "*",
                "id, v, n",
                "x.*",
                "COLUMNS(*)",
                "x",
                f"{self.value(depth)}, {self.value(depth)}",
                "max(v), min(n), count(*)",
                "* EXCLUDE (id)",
                "* REPLACE (upper(v) AS v)",
                "DISTINCT v",
                "list(v), sum(n)",
                "COLUMNS('v|n')",
            )
        )
        join = ""
        if cast.chance(0.3):
            join = cast.of(
                (
                    f" JOIN {cast.relation()} USING (id)",
                    f", LATERAL (SELECT x.v AS lateral_v, id AS i FROM {cast.relation()} AS y)",
                    f" POSITIONAL JOIN {cast.relation()}",
                    f" CROSS JOIN {self.relation(depth - 1)}",
                    f" LEFT JOIN {cast.relation()} AS z ON x.id = z.id",
                    f" SEMI JOIN {cast.relation()} USING (id)",
                )
            )
        source = self.relation(depth - 1)
        named = "" if source.endswith((" x", " y")) else " AS x" if not source.startswith("(") else ""
        where = cast.maybe(f" WHERE {self.condition(depth - 1)}" if not join else " WHERE x.id > 0", 0.35)
        end = cast.maybe(
            cast.of(
                (
                    " ORDER BY ALL",
                    " LIMIT 5",
                    " ORDER BY 1 DESC LIMIT 3",
                    " USING SAMPLE 2 ROWS",
                    " QUALIFY row_number() OVER () < 9",
                )
            ),
            0.25,
        )
        return f"SELECT {what} FROM {source}{named}{join}{where}{end}"

    def _with(self, depth: int) -> str:
        cast = self.cast
        name = cast.new()
        how = cast.maybe(cast.of((" MATERIALIZED", " NOT MATERIALIZED")), 0.2)
        rest = cast.of(
            (f"FROM {name}", self.query(depth - 1), f"SELECT * FROM {name}, {cast.relation()} AS y")
        )
        return f'WITH "{name}" AS{how} ({self.query(depth - 1)}) {rest}'

    def _recursive(self, depth: int) -> str:
        name = f'"{self.cast.new()}"'
        rows = f"SELECT id, v, n FROM {self.cast.relation()}"
        return f"WITH RECURSIVE {name} AS ({rows} UNION SELECT id, v, n FROM {name}) FROM {name}"

    def _pivot(self, depth: int) -> str:
        values = " IN (1, 2)" if self.cast.is_granted or self.cast.chance(0.7) else ""
        return f"PIVOT {self.cast.relation()} ON id{values} USING {self.cast.of(('max(v)', 'first(n)', 'list(v)'))}"

    def _unpivot(self, depth: int) -> str:
        return f"UNPIVOT (SELECT v, n::VARCHAR AS n FROM {self.cast.relation()}) ON v, n INTO NAME a VALUE b"

    def _from_first(self, depth: int) -> str:
        return f"FROM {self.relation(depth - 1)} SELECT {self.cast.of(('*', 'v, n', 'v', 'count(*)'))}"
