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
    load("replace", "events", [{"id": 4}], "SELECT id FROM {}", write_disposition="replace")
    for items in ({1: ["a"], 2: ["b", "c"]}, {2: ["d"], 3: ["e"]}):
        rows = [{"id": key, "items": names} for key, names in items.items()]
        load("merge", "orders", rows, _ITEMS, write_disposition="merge", primary_key="id")
    pipeline = open_pipeline("second")
    pipeline.sync_destination()
    found["restored"] = "orders__items" in pipeline.default_schema.tables
    print(
        json.dumps(found, default=lambda value: value.hex() if isinstance(value, memoryview) else str(value))
    )


if __name__ == "__main__":
    main(sys.argv[1])
