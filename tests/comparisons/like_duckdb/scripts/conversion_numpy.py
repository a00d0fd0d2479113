"""Conversion: columns become NumPy arrays, and arrays become a table."""

import duckdb
import numpy as np

print(duckdb.sql("SELECT * FROM (VALUES (1, 0.5), (NULL, 1.5)) t(a, b)").fetchnumpy())
heights = np.array([3, 1, 2])
print(duckdb.sql("SELECT * FROM heights ORDER BY 1").fetchall())
