r"""`\h` shows help for SQL statements. Admin commands have theirs in the engine's registry.

The grammars cover common usage, not everything that DuckDB accepts.
"""

from __future__ import annotations

from duckraft.engine.lazy import dataclass


@dataclass(frozen=True, slots=True)
class StatementHelp:
    """This is the help for one statement. In `grammar`, `[ ]` marks optional parts and `|` alternatives."""

    name: str
    grammar: str
    help: str
    example: str


_TABLE = "[IF NOT EXISTS] name"

SQL_STATEMENTS = (
    StatementHelp(
        "SELECT",
        "[WITH name AS (query) [, …]]\nSELECT [DISTINCT [ON (…)]] expression [AS name] [, …]\nFROM table [JOIN table "
        "USING (…) | ON …] [, …]\n[WHERE …] [GROUP BY … | ALL] [HAVING …] [WINDOW …] [QUALIFY …]\n"
        "[UNION | INTERSECT | EXCEPT [ALL] query]\n[ORDER BY … [DESC] [NULLS FIRST | LAST]] [LIMIT n] [OFFSET n]",
        "Retrieve rows. `FROM table` by itself returns all rows.",
        "SELECT country, count(*) AS customers FROM customers GROUP BY ALL ORDER BY customers DESC LIMIT 10",
    ),
    StatementHelp(
        "INSERT",
        "INSERT INTO table [(column [, …])]\nVALUES (value [, …]) [, …] | query\n"
        "[ON CONFLICT [(column [, …])] DO NOTHING | DO UPDATE SET …] [RETURNING …]",
        "Insert rows. Each row is routed to a shard by its shard key.",
        "INSERT INTO customers VALUES (4, 'Ada', 'uk') ON CONFLICT DO NOTHING",
    ),
    StatementHelp(
        "UPDATE",
        "UPDATE table SET column = expression [, …] [FROM …] [WHERE …] [RETURNING …]",
        "Update rows. A row whose shard key changes moves to its new shard.",
        "UPDATE customers SET country = 'nz' WHERE id = 1",
    ),
    StatementHelp(
        "DELETE",
        "DELETE FROM table [USING …] [WHERE …] [RETURNING …]",
        "Delete rows.",
        "DELETE FROM customers WHERE country = 'fr'",
    ),
    StatementHelp(
        "MERGE",
        "MERGE INTO table USING source ON …\nWHEN MATCHED [AND …] THEN UPDATE SET … | DELETE\n"
        "WHEN NOT MATCHED [AND …] THEN INSERT …",
        "Insert, update or delete rows based on a join with a source table.",
        "MERGE INTO customers USING (SELECT 1 AS id, 'Bob' AS name) AS new ON customers.id = new.id"
        " WHEN MATCHED THEN UPDATE SET name = new.name",
    ),
    StatementHelp("TRUNCATE", "TRUNCATE table", "Delete all rows of a table.", "TRUNCATE customers"),
    StatementHelp(
        "COPY",
        "COPY table [(column [, …])] FROM 'file' [(option value [, …])]\n"
        "COPY table | (query) TO 'file' [(option value [, …])]",
        "Copy rows between a table and a CSV, Parquet or JSON file on the server. Use \\copy for a file on "
        "the client.",
        "COPY (SELECT * FROM customers) TO 'customers.csv' (HEADER)",
    ),
    StatementHelp(
        "CREATE TABLE",
        f"CREATE [OR REPLACE] [TEMP] TABLE {_TABLE} (column type [NOT NULL] [DEFAULT …] [PRIMARY KEY] [, …])\n"
        f"CREATE [OR REPLACE] [TEMP] TABLE {_TABLE} AS query\n[SHARD BY … | REFERENCE | COLOCATE WITH table]",
        "Create a table. The sharding clause follows the column list.",
        "CREATE TABLE orders (id BIGINT PRIMARY KEY, customer_id INTEGER) SHARD BY HASH (id)",
    ),
    StatementHelp(
        "ALTER TABLE",
        "ALTER TABLE table ADD COLUMN column type | DROP COLUMN column | RENAME column TO name | RENAME TO name |\n"
        "ALTER COLUMN column TYPE type | SET DEFAULT … | DROP DEFAULT | SET NOT NULL | DROP NOT NULL",
        "Change the definition of a table.",
        "ALTER TABLE customers ADD COLUMN email VARCHAR",
    ),
    StatementHelp(
        "DROP",
        "DROP TABLE | VIEW | INDEX | SCHEMA | SEQUENCE | MACRO | TYPE [IF EXISTS] name [CASCADE]",
        "Remove a table or another object.",
        "DROP TABLE IF EXISTS old_customers",
    ),
    StatementHelp(
        "CREATE VIEW",
        f"CREATE [OR REPLACE] VIEW {_TABLE} [(column [, …])] AS query",
        "Create a view: a named query that can be read like a table.",
        "CREATE VIEW germans AS SELECT * FROM customers WHERE country = 'de'",
    ),
    StatementHelp(
        "CREATE INDEX",
        "CREATE [UNIQUE] INDEX [IF NOT EXISTS] name ON table (column [, …])",
        "Create an index on every shard of a table.",
        "CREATE INDEX by_name ON customers (name)",
    ),
    StatementHelp(
        "CREATE SCHEMA",
        f"CREATE SCHEMA {_TABLE}",
        "Create a schema: a namespace for tables and views.",
        "CREATE SCHEMA staging",
    ),
    StatementHelp(
        "CREATE SEQUENCE",
        f"CREATE SEQUENCE {_TABLE} [START n] [INCREMENT BY n] [CYCLE]",
        "Create a sequence. nextval('name') returns its next value.",
        "CREATE SEQUENCE order_numbers START 1000",
    ),
    StatementHelp(
        "CREATE MACRO",
        "CREATE [OR REPLACE] MACRO name(parameter [, …]) AS expression | TABLE query",
        "Create a function from an expression or a query.",
        "CREATE MACRO with_tax(amount) AS amount * 1.19",
    ),
    StatementHelp(
        "CREATE TYPE",
        "CREATE TYPE name AS ENUM ('value' [, …]) | type",
        "Create a named type.",
        "CREATE TYPE status AS ENUM ('open', 'paid')",
    ),
    StatementHelp(
        "COMMENT",
        "COMMENT ON TABLE | COLUMN | VIEW | INDEX | SEQUENCE | TYPE name IS 'text' | NULL",
        "Set the comment on an object.",
        "COMMENT ON TABLE customers IS 'Who buys'",
    ),
    StatementHelp(
        "DESCRIBE", "DESCRIBE table | query", "Show the columns of a table or query.", "DESCRIBE customers"
    ),
    StatementHelp(
        "SUMMARIZE",
        "SUMMARIZE table | query",
        "Show the minimum, maximum, mean and NULL percentage of each column.",
        "SUMMARIZE customers",
    ),
    StatementHelp(
        "PIVOT",
        "PIVOT table ON column [, …] USING aggregate(…) [, …] [GROUP BY …]",
        "Turn the values of a column into columns.",
        "PIVOT customers ON country USING count(*)",
    ),
    StatementHelp(
        "UNPIVOT",
        "UNPIVOT table ON column [, …] INTO NAME name VALUE name",
        "Turn columns into rows.",
        "UNPIVOT customers ON name, country INTO NAME attribute VALUE value",
    ),
    StatementHelp(
        "PREPARE",
        "PREPARE name AS statement\nEXECUTE name(value [, …])\nDEALLOCATE name",
        "Prepare a statement with parameters ($1, $2) for repeated execution in this session.",
        "PREPARE find AS SELECT * FROM customers WHERE id = $1",
    ),
)
"""The help lists the statements in this order."""
