"""The dashboard queries read a web shop's tables, which are generated with the same rows in every run.

Scale 1 has 3 million events, 600,000 orders and 100,000 customers; reference tables do not grow. Events and orders
arrive in time order over the 180 days before 2025-06-30. A session is a run of up to six events of one customer.

Events and customers are co-located by customer. Orders are sharded by their own key, so joins with them shuffle rows.
"""

from __future__ import annotations

from collections.abc import Iterator

from tests.comparisons.analytics.workload import Table, Workload

from .queries import QUERIES

EVENTS, ORDERS, CUSTOMERS = 3_000_000, 600_000, 100_000
"""These are the row counts at scale 1."""
_PRODUCTS = 2000
_BATCH_ROWS = 1_000_000
_PERIOD_S = 180 * 86_400

TABLES = (
    Table(
        "CREATE TABLE countries (code VARCHAR, name VARCHAR, region VARCHAR, tax_rate DECIMAL(4, 2))", None
    ),
    Table(
        "CREATE TABLE products (product_id INTEGER, name VARCHAR, category VARCHAR, cost DECIMAL(8, 2))", None
    ),
    Table(
        "CREATE TABLE customers (customer_id BIGINT, name VARCHAR, email VARCHAR, country VARCHAR, plan VARCHAR,"
        " signed_up DATE)",
        "customer_id",
    ),
    Table(
        "CREATE TABLE orders (order_id BIGINT, customer_id BIGINT, product_id INTEGER, ordered_at TIMESTAMP,"
        " status VARCHAR, channel VARCHAR, quantity INTEGER, amount DECIMAL(10, 2), coupon VARCHAR, details JSON)",
        "order_id",
    ),
    Table(
        "CREATE TABLE events (event_id BIGINT, customer_id BIGINT, session_id BIGINT, occurred_at TIMESTAMP,"
        " kind VARCHAR, path VARCHAR, referrer VARCHAR, latency_ms INTEGER, properties JSON)",
        "customer_id",
    ),
)

_COUNTRIES = """
    INSERT INTO countries VALUES
        ('US', 'United States', 'Americas', 0.07), ('CA', 'Canada', 'Americas', 0.12),
        ('BR', 'Brazil', 'Americas', 0.17), ('DE', 'Germany', 'Europe', 0.19), ('FR', 'France', 'Europe', 0.20),
        ('GB', 'United Kingdom', 'Europe', 0.20), ('JP', 'Japan', 'Asia', 0.10), ('IN', 'India', 'Asia', 0.18)
"""
_VIEW = """
    CREATE VIEW paid_orders AS
    SELECT o.*, p.category, o.amount - o.quantity * p.cost AS margin
    FROM orders o JOIN products p USING (product_id)
    WHERE o.status IN ('paid', 'shipped', 'delivered')
"""
_MACRO = """
    CREATE MACRO latency_band(ms) AS
    CASE WHEN ms < 100 THEN 'fast' WHEN ms < 500 THEN 'acceptable' ELSE 'slow' END
"""


def workload(scale: float) -> Workload:
    """Return the dashboard workload: tables, a view, a macro and queries. The scale can be as small as 0.001."""
    events, orders, customers = (round(rows * scale) for rows in (EVENTS, ORDERS, CUSTOMERS))
    setup = [
        _COUNTRIES,
        *_inserts("products", _product(), _PRODUCTS),
        *_inserts("customers", _customer(), customers),
        *_inserts("orders", _order(orders, customers), orders),
        *_inserts("events", _event(events, customers), events),
        _VIEW,
        _MACRO,
    ]
    return Workload(TABLES, setup, QUERIES)


def _inserts(table: str, columns: str, rows: int) -> Iterator[str]:
    """Yield the INSERT statements that fill a table, in batches so that transactions do not grow with the scale."""
    for start in range(0, rows, _BATCH_ROWS):
        yield f"INSERT INTO {table} SELECT {columns} FROM range({start}, {min(start + _BATCH_ROWS, rows)}) r(i)"


def _random(salt: int, below: int, of: str = "i") -> str:
    """Return SQL for a pseudo-random integer from 0 up to, but excluding, `below`.

    It hashes twice, because the hashes of one number with two salts are correlated.
    """
    return f"(hash(hash({of}) // 2 + {salt}) % {below})::BIGINT"


def _skewed(salt: int, below: int, of: str = "i") -> str:
    """Return SQL for a pseudo-random integer that favors small values, to model popular customers and products."""
    return f"({_random(salt, below, of)} * ({_random(salt + 100, 1000, of)} + 1) // 1000)"


def _choice(salt: int, values: str, of: str = "i") -> str:
    """Return SQL that picks one of some space-separated words pseudo-randomly. A dash stands for NULL."""
    words = ["NULL" if word == "-" else f"'{word}'" for word in values.split()]
    return f"[{', '.join(words)}][1 + {_random(salt, len(words), of)}]"


def _timestamp_sql(rows: int) -> str:
    return f"TIMESTAMP '2025-01-01' + to_milliseconds(i * {_PERIOD_S * 1000} // {rows})"


def _product() -> str:
    category = _choice(1, "books garden toys kitchen audio sports clothing tools")
    return f"i, 'Product ' || i, {category}, (100 + {_random(2, 4000)}) / 100"


def _customer() -> str:
    return f"""
        i, 'Customer ' || i, 'User' || i || '@' || {_choice(3, "example.com Example.com example.org EXAMPLE.NET")},
        {_choice(4, "US US US DE DE GB FR CA BR JP IN")}, {_choice(5, "free " * 14 + "pro " * 5 + "enterprise")},
        DATE '2024-01-01' + {_random(6, 366)}::INTEGER
    """


def _order(rows: int, customers: int) -> str:
    return f"""
        i, {_skewed(7, customers)}, {_skewed(8, _PRODUCTS)}, {_timestamp_sql(rows)},
        {_choice(9, "delivered " * 12 + "shipped shipped paid paid pending cancelled cancelled refunded")},
        {_choice(10, "web web web app app partner")}, 1 + {_skewed(11, 6)}, (500 + {_skewed(12, 60_000)}) / 100,
        {_choice(13, "- " * 16 + "SPRING10 spring10 Welcome VIP20")},
        json_object(
            'payment', {_choice(14, "card card card wallet invoice")},
            'shipping', json_object('carrier', {_choice(15, "post courier pickup")}, 'days', 1 + {_skewed(16, 12)})
        )
    """


def _event(rows: int, customers: int) -> str:
    session = "i // 6"
    kinds = "page_view " * 10 + "search " * 3 + "add_to_cart " * 3 + "checkout checkout purchase error"
    return f"""
        i, {_skewed(17, customers, session)}, {session}, {_timestamp_sql(rows)}, {_choice(18, kinds)},
        {_choice(19, "/products/ /products/ /Products/ /blog/ /help/")} || {_skewed(20, _PRODUCTS)},
        {_choice(21, "- - - search.example Search.Example social.example news.example Mail.example", session)},
        5 + {_skewed(22, 400)} * (1 + {_random(23, 50)} // 49 * 20),
        json_object(
            'device', {_choice(24, "mobile mobile mobile desktop desktop tablet", session)},
            'browser', {_choice(25, "Chrome Chrome Safari Firefox Edge", session)},
            'campaign', {_choice(26, "- - - - - - spring_sale newsletter retargeting launch", session)},
            'variant', {_choice(27, "a b", session)},
            'product_id', {_skewed(20, _PRODUCTS)}
        )
    """
