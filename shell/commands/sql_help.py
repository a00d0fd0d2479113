"""Help on the statements of SQL that are no admin commands: what `\\h` shows beside the engine's own registry.

The grammars have what people use, not all that DuckDB takes.
"""

from __future__ import annotations

from duckraft.engine.lazy import dataclass


@dataclass(frozen=True, slots=True)
class StatementHelp:
    """One statement. grammar: with `[ ]` around what may be left out and `|` between alternatives."""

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
        "Read rows. `FROM table` alone reads all of them.",
        "SELECT country, count(*) AS customers FROM customers GROUP BY ALL ORDER BY customers DESC LIMIT 10",
    ),
    StatementHelp(
        "INSERT",
        "INSERT INTO table [(column [, …])]\nVALUES (value [, …]) [, …] | query\n"
        "[ON CONFLICT [(column [, …])] DO NOTHING | DO UPDATE SET …] [RETURNING …]",
        "Add rows; each goes to the shard of its key.",
        "INSERT INTO customers VALUES (4, 'Ada', 'uk') ON CONFLICT DO NOTHING",
    ),
    StatementHelp(
        "UPDATE",
        "UPDATE table SET column = expression [, …] [FROM …] [WHERE …] [RETURNING …]",
        "Change rows; one whose shard key changes moves.",
        "UPDATE customers SET country = 'nz' WHERE id = 1",
    ),
    StatementHelp(
        "DELETE",
        "DELETE FROM table [USING …] [WHERE …] [RETURNING …]",
        "Take rows away.",
        "DELETE FROM customers WHERE country = 'fr'",
    ),
    StatementHelp(
        "MERGE",
        "MERGE INTO table USING source ON …\nWHEN MATCHED [AND …] THEN UPDATE SET … | DELETE\n"
        "WHEN NOT MATCHED [AND …] THEN INSERT …",
        "Change, add and take away rows by comparing a table with another one.",
        "MERGE INTO customers USING (SELECT 1 AS id, 'Bob' AS name) AS new ON customers.id = new.id"
        " WHEN MATCHED THEN UPDATE SET name = new.name",
    ),
    StatementHelp("TRUNCATE", "TRUNCATE table", "Take all rows away.", "TRUNCATE customers"),
    StatementHelp(
        "COPY",
        "COPY table [(column [, …])] FROM 'file' [(option value [, …])]\n"
        "COPY table | (query) TO 'file' [(option value [, …])]",
        "Read a file into a table, or write rows to one: CSV, Parquet or JSON. The file is on the database's machine; "
        "\\copy takes one of yours.",
        "COPY (SELECT * FROM customers) TO 'customers.csv' (HEADER)",
    ),
    StatementHelp(
        "CREATE TABLE",
        f"CREATE [OR REPLACE] [TEMP] TABLE {_TABLE} (column type [NOT NULL] [DEFAULT …] [PRIMARY KEY] [, …])\n"
        f"CREATE [OR REPLACE] [TEMP] TABLE {_TABLE} AS query\n[SHARD BY … | REFERENCE | COLOCATE WITH table]",
        "Make a table. How its rows are sharded is said behind it.",
        "CREATE TABLE orders (id BIGINT PRIMARY KEY, customer_id INTEGER) SHARD BY HASH (id)",
    ),
    StatementHelp(
        "ALTER TABLE",
        "ALTER TABLE table ADD COLUMN column type | DROP COLUMN column | RENAME column TO name | RENAME TO name |\n"
        "ALTER COLUMN column TYPE type | SET DEFAULT … | DROP DEFAULT | SET NOT NULL | DROP NOT NULL",
        "Change what a table consists of.",
        "ALTER TABLE customers ADD COLUMN email VARCHAR",
    ),
    StatementHelp(
        "DROP",
        "DROP TABLE | VIEW | INDEX | SCHEMA | SEQUENCE | MACRO | TYPE [IF EXISTS] name [CASCADE]",
        "Take a table or another object away.",
        "DROP TABLE IF EXISTS old_customers",
    ),
    StatementHelp(
        "CREATE VIEW",
        f"CREATE [OR REPLACE] VIEW {_TABLE} [(column [, …])] AS query",
        "Give a query a name, by which it is read like a table.",
        "CREATE VIEW germans AS SELECT * FROM customers WHERE country = 'de'",
    ),
    StatementHelp(
        "CREATE INDEX",
        "CREATE [UNIQUE] INDEX [IF NOT EXISTS] name ON table (column [, …])",
        "Make an index on every shard of a table.",
        "CREATE INDEX by_name ON customers (name)",
    ),
    StatementHelp(
        "CREATE SCHEMA",
        f"CREATE SCHEMA {_TABLE}",
        "Make a place for tables and views.",
        "CREATE SCHEMA staging",
    ),
    StatementHelp(
        "CREATE SEQUENCE",
        f"CREATE SEQUENCE {_TABLE} [START n] [INCREMENT BY n] [CYCLE]",
        "Make a source of numbers: nextval('name').",
        "CREATE SEQUENCE order_numbers START 1000",
    ),
    StatementHelp(
        "CREATE MACRO",
        "CREATE [OR REPLACE] MACRO name(parameter [, …]) AS expression | TABLE query",
        "Make a function out of an expression or a query.",
        "CREATE MACRO with_tax(amount) AS amount * 1.19",
    ),
    StatementHelp(
        "CREATE TYPE",
        "CREATE TYPE name AS ENUM ('value' [, …]) | type",
        "Give a type a name.",
        "CREATE TYPE status AS ENUM ('open', 'paid')",
    ),
    StatementHelp(
        "COMMENT",
        "COMMENT ON TABLE | COLUMN | VIEW | INDEX | SEQUENCE | TYPE name IS 'text' | NULL",
        "Keep a text about something.",
        "COMMENT ON TABLE customers IS 'Who buys'",
    ),
    StatementHelp(
        "DESCRIBE", "DESCRIBE table | query", "Show the columns of a table or query.", "DESCRIBE customers"
    ),
    StatementHelp(
        "SUMMARIZE",
        "SUMMARIZE table | query",
        "Show the bounds, the mean and the share of NULL of each column.",
        "SUMMARIZE customers",
    ),
    StatementHelp(
        "PIVOT",
        "PIVOT table ON column [, …] USING aggregate(…) [, …] [GROUP BY …]",
        "Make columns of the values of a column.",
        "PIVOT customers ON country USING count(*)",
    ),
    StatementHelp(
        "UNPIVOT",
        "UNPIVOT table ON column [, …] INTO NAME name VALUE name",
        "Make rows of columns.",
        "UNPIVOT customers ON name, country INTO NAME attribute VALUE value",
    ),
    StatementHelp(
        "PREPARE",
        "PREPARE name AS statement\nEXECUTE name(value [, …])\nDEALLOCATE name",
        "Keep a statement with parameters ($1, $2) in the session, to run it often.",
        "PREPARE find AS SELECT * FROM customers WHERE id = $1",
    ),
)
"""In the order in which help lists them."""
