"""The vocabulary lists the SQL keywords and phrases that completion offers."""

from __future__ import annotations

STATEMENTS = (
    *("SELECT", "FROM", "WITH", "INSERT INTO", "UPDATE", "DELETE FROM", "MERGE INTO", "TRUNCATE", "VALUES"),
    *(
        "CREATE TABLE",
        "CREATE OR REPLACE TABLE",
        "CREATE TEMP TABLE",
        "CREATE VIEW",
        "CREATE OR REPLACE VIEW",
    ),
    *(
        "CREATE MATERIALIZED VIEW",
        "CREATE INCREMENTAL MATERIALIZED VIEW",
        "CREATE INDEX",
        "CREATE UNIQUE INDEX",
        "CREATE SCHEMA",
        "CREATE SEQUENCE",
        "CREATE TYPE",
        "CREATE MACRO",
    ),
    *("ALTER TABLE", "ALTER VIEW", "DROP TABLE", "DROP VIEW", "DROP INDEX", "DROP SCHEMA", "DROP SEQUENCE"),
    *("REFRESH MATERIALIZED VIEW", "ALTER MATERIALIZED VIEW", "DROP MATERIALIZED VIEW"),
    *("DROP TYPE", "DROP MACRO", "COMMENT ON", "COPY", "EXPORT DATABASE", "IMPORT DATABASE"),
    *("BEGIN", "COMMIT", "ROLLBACK", "SAVEPOINT", "RELEASE SAVEPOINT", "ROLLBACK TO SAVEPOINT"),
    *(
        "EXPLAIN",
        "EXPLAIN ANALYZE",
        "EXPLAIN ROUTE",
        "DESCRIBE",
        "SUMMARIZE",
        "SHOW",
        "SET",
        "RESET",
        "PRAGMA",
    ),
    *("PIVOT", "UNPIVOT", "CALL", "PREPARE", "EXECUTE", "DEALLOCATE", "ANALYZE", "CHECKPOINT"),
    "SUBSCRIBE TO",
)
"""These phrases can begin a statement."""

CLAUSES = (
    *("FROM", "WHERE", "GROUP BY", "GROUP BY ALL", "HAVING", "ORDER BY", "ORDER BY ALL", "LIMIT", "OFFSET"),
    *("JOIN", "LEFT JOIN", "RIGHT JOIN", "FULL JOIN", "INNER JOIN", "CROSS JOIN", "ASOF JOIN", "SEMI JOIN"),
    *("ANTI JOIN", "NATURAL JOIN", "POSITIONAL JOIN", "LATERAL", "ON", "USING", "AS", "AND", "OR", "NOT"),
    *(
        "IN",
        "NOT IN",
        "IS NULL",
        "IS NOT NULL",
        "LIKE",
        "ILIKE",
        "BETWEEN",
        "EXISTS",
        "DISTINCT",
        "ALL",
        "ANY",
    ),
    *(
        "CASE",
        "WHEN",
        "THEN",
        "ELSE",
        "END",
        "CAST",
        "TRY_CAST",
        "NULL",
        "TRUE",
        "FALSE",
        "DEFAULT",
        "INTERVAL",
    ),
    *("ASC", "DESC", "NULLS FIRST", "NULLS LAST", "UNION", "UNION ALL", "UNION ALL BY NAME", "EXCEPT"),
    *("INTERSECT", "QUALIFY", "WINDOW", "OVER", "PARTITION BY", "ROWS BETWEEN", "RANGE BETWEEN", "FILTER"),
    *(
        "UNBOUNDED PRECEDING",
        "UNBOUNDED FOLLOWING",
        "CURRENT ROW",
        "WITHIN GROUP",
        "SELECT",
        "EXCLUDE",
        "REPLACE",
    ),
    *("SET", "VALUES", "RETURNING", "ON CONFLICT", "DO NOTHING", "DO UPDATE SET", "WHEN MATCHED THEN"),
    *(
        "WHEN NOT MATCHED THEN",
        "FOR UPDATE",
        "FOR SHARE",
        "SKIP LOCKED",
        "NOWAIT",
        "USING SAMPLE",
        "TABLESAMPLE",
    ),
    *(
        "TABLE",
        "VIEW",
        "MATERIALIZED VIEW",
        "REFRESH EVERY",
        "INDEX",
        "SCHEMA",
        "IF EXISTS",
        "IF NOT EXISTS",
        "PRIMARY KEY",
        "FOREIGN KEY",
        "UNIQUE",
    ),
    *("REFERENCES", "CHECK", "NOT NULL", "COLLATE", "GENERATED ALWAYS AS", "CASCADE", "RESTRICT", "TO"),
    *(
        "ADD COLUMN",
        "DROP COLUMN",
        "ALTER COLUMN",
        "RENAME TO",
        "RENAME COLUMN",
        "SET DEFAULT",
        "DROP DEFAULT",
    ),
    *(
        "SHARD BY",
        "SHARD BY HASH",
        "SHARD BY CONSISTENT HASH",
        "SHARD BY RANGE",
        "SHARD BY DIRECTORY",
        "SHARDS",
    ),
    *("SORTED BY", "COLOCATE WITH", "REFERENCE", "VALUES LESS THAN", "MAXVALUE"),
)
"""These phrases can continue a statement."""

USUAL_TYPES = frozenset(
    {
        *("BIGINT", "BOOLEAN", "DATE", "DECIMAL", "DOUBLE", "INTEGER", "INTERVAL", "JSON", "TEXT", "TIME"),
        *("TIMESTAMP", "UUID", "VARCHAR"),
    }
)
"""These are the most common of nearly a hundred type names."""

HIGHLIGHTED_KEYWORDS = frozenset(word for phrase in (*STATEMENTS, *CLAUSES) for word in phrase.split())
"""These words are highlighted as keywords."""
