"""Function API: functions over Arrow, with NULL, and with errors."""

import duckdb
import pyarrow.compute as pc
from duckdb.sqltypes import BIGINT, VARCHAR

duckdb.create_function("mirrored", lambda words: pc.utf8_reverse(words), [VARCHAR], VARCHAR, type="arrow")
duckdb.create_function("or_zero", lambda n: n or 0, [BIGINT], BIGINT, null_handling="special")
duckdb.create_function("share", lambda n: 12 // n, [BIGINT], BIGINT, exception_handling="return_null")
duckdb.sql("SELECT mirrored('stressed'), or_zero(NULL), share(4), share(0)").show()
duckdb.remove_function("share")
try:
    duckdb.sql("SELECT share(1)")
except duckdb.CatalogException:
    print("removed")
