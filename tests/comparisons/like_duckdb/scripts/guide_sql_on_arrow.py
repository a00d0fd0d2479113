"""Guides: SQL reads an Arrow table, dataset, scanner and stream."""

import duckdb
import pyarrow as pa
import pyarrow.dataset as ds

readings = pa.table({"sensor": [1, 2, 3], "volts": [4.9, 5.1, 0.0]})
dataset = ds.dataset(readings)
scanner = dataset.scanner(filter=ds.field("volts") > 1)
stream = readings.to_reader()
con = duckdb.connect()
for name in ("readings", "dataset", "scanner", "stream"):
    print(con.execute(f"SELECT sensor FROM {name} WHERE sensor > 1 ORDER BY 1").fetchall())
