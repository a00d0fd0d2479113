"""A dlt pipeline loads the database at the URL in its argument, and prints the rows after each load as JSON."""

import json
import sys
from datetime import UTC, date, datetime, time
from decimal import Decimal

import dlt

_TYPED = {
    "id": 1,
    "note": 'it\'s a \\ "b"\n',
    "price": Decimal("1.25"),
    "ratio": 0.1,
    "paid": True,
    "seen": datetime(2026, 1, 2, 3, 4, 5, 6, UTC),
    "day": date(2026, 1, 2),
    "clock": time(3, 4, 5),
    "raw": b"\x00\xff",
    "details": {"a": ["b'"]},
}
_ITEMS = "SELECT id, value FROM {0} AS o JOIN {0}__items AS i ON i._dlt_parent_id = o._dlt_id"


def main(url):
    found = {}

    def open_pipeline(folder):
        destination = dlt.destinations.postgres(url)
        return dlt.pipeline("shop", pipelines_dir=folder, destination=destination, dataset_name="sales")

    def load(step, table, rows, query, **options):
        pipeline.run(rows, table_name=table, **options)
        with pipeline.sql_client() as client:
            found[step] = sorted(client.execute_sql(query.format(table)))

    pipeline = open_pipeline("first")
    typed = f"SELECT {', '.join(_TYPED)} FROM events"
    load("first", "events", [_TYPED], typed, columns={"details": {"data_type": "json"}})
    load("append", "events", [{**_TYPED, "id": 2, "raw": None}], typed, loader_file_format="csv")
    load(
        "evolve",
        "events",
        [{"id": 3, "city": "Oslo", "ratio": "?"}],
        "SELECT id, city, ratio__v_text FROM {}",
    )
    for number, strategy in enumerate(("truncate-and-insert", "insert-from-staging")):
        dlt.config["destination.replace_strategy"] = strategy
        load(strategy, "events", [{"id": number}], "SELECT id FROM {}", write_disposition="replace")
    for table, strategy in (("orders", "delete-insert"), ("carts", "upsert"), ("history", "scd2")):
        merge = {"write_disposition": {"disposition": "merge", "strategy": strategy}, "primary_key": "id"}
        query = _ITEMS + " WHERE _dlt_valid_to IS NULL" * (strategy == "scd2")
        load(strategy, table, [{"id": 1, "items": ["a"]}, {"id": 2, "items": ["b", "c"]}], query, **merge)
        load(strategy, table, [{"id": 2, "items": ["d"]}, {"id": 3, "items": ["e"]}], query, **merge)
    pipeline = open_pipeline("second")
    pipeline.sync_destination()
    found["restored"] = "orders__items" in pipeline.default_schema.tables
    print(
        json.dumps(found, default=lambda value: value.hex() if isinstance(value, memoryview) else str(value))
    )


if __name__ == "__main__":
    main(sys.argv[1])
