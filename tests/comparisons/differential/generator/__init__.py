"""Random schemas, data, queries and DML are generated from a seed, to find wrong results.

The same seed gives the same schema, data and statements. DuckDB's guarantees determine each result, apart from its row
order: ties in a sort are broken wherever they would show, sums do not depend on the order of their values, and no
expression fails for only some rows.

From the bottom up, the modules are `values` (constants), `schema` (tables, views, macros), `scope` (the visible names),
`expressions`, `conditions` (with subqueries), `aggregates`, `windows`, `relations` (FROM clauses), `selects`, `shapes`,
`identifiers` and `mistakes` (other statements), and `statements` (which picks the next one). `changes` and
`interleaved_writes.py` generate DML.

`layouts.py` decides how tables are sharded, and `harness.py` compares the results.
"""
