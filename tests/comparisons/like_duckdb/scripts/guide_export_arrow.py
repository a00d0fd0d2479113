"""Guides: a result is exported as an Arrow stream."""

import duckdb

reader = duckdb.sql("SELECT range AS n FROM range(2500)").to_arrow_reader(1000)
print(reader.schema, [batch.num_rows for batch in reader])
print(duckdb.sql("SELECT 'x' AS s, [1.5] AS l").to_arrow_table().schema)
