"""pandas writes DataFrames to tables and reads them through SQLAlchemy."""

from __future__ import annotations

from tests.clients.programs import package

from .place import Place, Steps

ROWS = 10_000


def run(place: Place) -> Steps:
    """Write a DataFrame with each method, and check that it round-trips."""
    pandas, sa = package("pandas"), package("sqlalchemy")
    frame = pandas.DataFrame(
        {
            "id": range(ROWS),
            "name": [None if n % 10 == 0 else f"it's {n}" for n in range(ROWS)],
            "price": [n / 7 for n in range(ROWS)],
            "is_new": [n % 2 == 0 for n in range(ROWS)],
            "at": pandas.date_range("2026-01-01", periods=ROWS, freq="min", unit="us"),
        }
    )
    for driver in ("psycopg", "psycopg2"):
        engine = sa.create_engine(place.url.replace("postgresql:", f"postgresql+{driver}:"))
        try:
            frame.to_sql(driver, engine)
            yield f"to_sql, {driver}"
            frame.to_sql(driver, engine, if_exists="append", method="multi", chunksize=1000)
            yield f"to_sql multi, {driver}"
            read = pandas.read_sql_table(driver, engine).drop(columns="index").sort_values("id")
            assert len(read) == 2 * ROWS
            for copy in (read[::2], read[1::2]):
                pandas.testing.assert_frame_equal(copy.reset_index(drop=True), frame, check_exact=True)
            yield f"read_sql, {driver}"
        finally:
            engine.dispose()
