"""Reference: errors are caught by their classes."""

import duckdb

con = duckdb.connect()
con.execute("CREATE TABLE seats (number INTEGER PRIMARY KEY); INSERT INTO seats VALUES (1)")
for statement, kind in [
    ("SELEC 1", duckdb.ParserException),
    ("FROM stands", duckdb.CatalogException),
    ("SELECT colour FROM seats", duckdb.BinderException),
    ("INSERT INTO seats VALUES (1)", duckdb.ConstraintException),
    ("SELECT 'front'::INTEGER", duckdb.ConversionException),
    ("SELECT 2147483647 + number FROM seats", duckdb.OutOfRangeException),
    ("FROM read_csv('nowhere.csv')", duckdb.IOException),
]:
    try:
        con.execute(statement).fetchall()
    except kind:
        print(kind is not duckdb.Error, statement)
