"""The batch tests combine these forms of a write that names its rows by value with these kinds of table."""

from __future__ import annotations

from dataclasses import dataclass

import pyarrow as pa

TENANTS = 5
_COLUMNS = "tenant INTEGER, id BIGINT, amount INTEGER, note VARCHAR"
_KEY = "PRIMARY KEY (tenant, id)"


@dataclass(frozen=True)
class Kind:
    """A `Kind` is the definition of the table `t`, and the statements that only duckraft runs afterwards."""

    columns: str
    after: tuple[str, ...] = ()

    def create(self, session, oracle=None):
        for one in filter(None, (session, oracle)):
            one.execute("CREATE TABLE parent (tenant INTEGER PRIMARY KEY)")
            one.execute(f"INSERT INTO parent FROM range({TENANTS})")
            one.execute(f"CREATE TABLE t ({self.columns}){' SHARD BY HASH (tenant)' * (one is session)}")
        for sql in self.after:
            session.execute(sql)


TOTALS = "SELECT tenant, count(*) AS n, sum(amount) AS total FROM t GROUP BY tenant"
KINDS = {
    "plain": Kind(f"{_COLUMNS}, {_KEY}"),
    "defaults": Kind(
        f"{_COLUMNS}, details JSON DEFAULT '[1]', price DECIMAL(9, 2) DEFAULT 1.5, tags VARCHAR[] DEFAULT ['a'], {_KEY}"
    ),
    "check": Kind(f"{_COLUMNS}, {_KEY}, CHECK (amount >= 0 AND md5(note) <> '')"),
    "generated": Kind(f"{_COLUMNS}, twice AS (2 * amount), {_KEY}"),
    "foreign key": Kind(f"{_COLUMNS}, {_KEY}, FOREIGN KEY (tenant) REFERENCES parent (tenant)"),
    "two keys": Kind(f"{_COLUMNS}, {_KEY}, UNIQUE (tenant, note)"),
    "view": Kind(f"{_COLUMNS}, {_KEY}", (f"CREATE INCREMENTAL MATERIALIZED VIEW totals AS {TOTALS}",)),
}

_INSERT = "INTO t (tenant, id, amount, note)"
_CONFLICT = "ON CONFLICT (tenant, id) DO"
_MATCH = "t.tenant = s.tenant AND t.id = s.id"
_ARRAYS = "SELECT unnest($1) AS tenant, unnest($2) AS id, unnest($3) AS amount, unnest($4) AS note"
_SOURCE = "(VALUES {rows}) AS s (tenant, id, amount, note)"
INSERTS = {
    "values": f"INSERT {_INSERT} VALUES {{rows}}",
    "unnest": f"INSERT {_INSERT} {_ARRAYS}",
    "arrow": f'INSERT {_INSERT} FROM "rows handed in"',
}
"""These forms need new keys."""
FORMS = INSERTS | {
    "do nothing": f"{INSERTS['values']} {_CONFLICT} NOTHING",
    "overwrite": f"{INSERTS['arrow']} {_CONFLICT} UPDATE SET amount = excluded.amount",
    "accumulate": f"{INSERTS['unnest']} {_CONFLICT} UPDATE SET amount = t.amount + excluded.amount WHERE t.id % 3 > 0",
    "update from": f"UPDATE t SET amount = t.amount + s.amount FROM {_SOURCE} WHERE {_MATCH}",
    "update listed": "UPDATE t SET amount = amount * 2 WHERE (tenant, id) IN ({keys})",
    "merge": (
        f"MERGE INTO t USING ({_ARRAYS}) AS s ON {_MATCH} WHEN MATCHED AND s.id % 4 = 0 THEN DELETE"
        " WHEN MATCHED THEN UPDATE SET amount = s.amount"
        " WHEN NOT MATCHED THEN INSERT (tenant, id, amount, note) VALUES (s.tenant, s.id, s.amount, s.note)"
    ),
    "delete listed": "DELETE FROM t WHERE (tenant, id) IN ({keys})",
    "delete using": f"DELETE FROM t USING ({_ARRAYS}) AS s WHERE {_MATCH}",
}


def statement(form, ids, amount=1):
    """Return the text, the parameters and the Arrow rows of a form for the rows with these IDs."""
    rows = [(one % TENANTS, one, amount + one % 7, f"it's {one}") for one in ids]
    listed = ", ".join(f"({tenant}, {one}, {value}, 'it''s {one}')" for tenant, one, value, _ in rows)
    sql = FORMS[form].format(rows=listed, keys=", ".join(str(row[:2]) for row in rows))
    columns = [list(column) for column in zip(*rows, strict=True)]
    table = pa.table(columns, ["a", "b", "c", "d"]) if "handed in" in sql else None
    return sql, columns if "$1" in sql else None, table


def write(session, form, ids, amount=1):
    """Run a form in duckraft, and return its row count."""
    sql, parameters, table = statement(form, ids, amount)
    return session.execute(sql, parameters, None if table is None else table.to_reader()).rowcount


def write_in_duckdb(oracle, form, ids, amount=1):
    """Run a form in DuckDB, and return its row count."""
    sql, parameters, table = statement(form, ids, amount)
    if table is not None:
        oracle.register("rows handed in", table)
    return oracle.execute(sql, parameters).fetchone()[0]
