"""The query planner: which shards to read, which fragments to run there, and how to merge them.

The planner opens no connection and executes nothing; it consults DuckDB through the interface in `binder.py`.
`planner.py` lists its stages.

- Parsing. sqlglot parses queries for analysis. Its generated SQL is used only for pushed-down or rewritten parts, and
  only if DuckDB parses it to the same tree as the original (`same_meaning()`), because sqlglot changes the meaning of
  some statements, such as `PIVOT` with `ORDER BY`. SQL that it cannot parse runs on the gateway's views
  (`over_views()`). Importing sqlglot takes 77 ms, so statements that need no plan never import it.
- Aggregates (`mergeable.py`). Common aggregates are merged from plain values, and others from DuckDB's exported states,
  which is slower: TPC-H query 1 takes 1.06 times as long as plain DuckDB with values, and 1.43 times with states. List,
  ordered and distinct aggregates are computed from the rows, since partial results are hardly smaller:
  `count(DISTINCT l_orderkey)` takes 70 ms this way and 169 ms with partial aggregation.
- Grouping. If DuckDB estimates more than 4,096 groups, they are aggregated once, at the gateway. With 10,000 groups,
  partial aggregation on the shards takes 1.26 times as long.
- Joins are pushed to the shards only below an aggregate. Elsewhere, the union above them would block DuckDB's join
  filters, which doubles the time of TPC-H query 9. They are also not pushed down if every shard would hash the same
  large reference tables, which makes a star join take 1.2 to 2.3 times as long.
- Union overhead is unavoidable. DuckDB has no scan over several attached files, and spends at least 0.2 ms binding,
  optimizing and starting each branch, even in a prepared statement. A vector of a hash shard also spans a date range
  several times as wide, so filters skip fewer vectors. The rules in `rewrite/` compensate.
- Pruning (`pruning.py`) also uses DuckDB's minimum and maximum of columns other than the shard key. They are reread
  after each change to a shard, in 0.3 ms. Selecting one hour by timestamp from 64 shards then takes 7% of the time. If
  a pruned shard changes as the query starts, the query is restarted.
- Cardinality feedback (`estimates.py`). If a result or profile shows a row count that differs from the estimate
  by a factor of four (`executor/queries/cardinality_feedback.py`), the factor is stored by SQL and by shape, and the
  query is planned again.
- Caching (`cache.py`). Single-shard routes are cached by statement shape, and complete plans by SQL.

Start with `planner.py`.
It may import `storage` and the layers below.
"""
