"""These are the tables and the thirty dashboard queries of `views dashboard`."""

from __future__ import annotations

TABLES = (
    "CREATE TABLE products (id INTEGER PRIMARY KEY, category VARCHAR) REFERENCE",
    "INSERT INTO products SELECT range, 'category ' || range % 12 FROM range(950)",
    "CREATE TABLE events (id BIGINT PRIMARY KEY, created TIMESTAMP, visitor INTEGER, product INTEGER, kind VARCHAR,"
    " country VARCHAR, status SMALLINT, latency_ms INTEGER, amount DECIMAL(9, 2))",
    "CREATE VIEW sales AS FROM events WHERE kind = 'sale'",
)
EVENTS = """
    INSERT INTO events SELECT range, current_date - 30 + to_milliseconds(range * 2592000000 // {rows}),
        hash(range) % 20000 + range * 30 // {rows} * 2000, hash(range + 1) % 1000,
        ['view', 'view', 'view', 'click', 'click', 'cart', 'sale', 'refund'][1 + range % 8],
        'country ' || hash(range + 2) % 20, if(hash(range + 3) % 200 = 0, 500, 200),
        (hash(range + 4) % 1000) ** 3 / 500000, hash(range + 5) % 10000 / 100 FROM range({first}, {last})
"""
"""These are thirty days with 20,000 visitors each."""

_DAY, _HOUR = "created::DATE AS day", "date_trunc('hour', created) AS hour"
VIEWS = {
    "active_users": f"SELECT {_DAY}, count(DISTINCT visitor) FROM events GROUP BY 1",
    "approx_users": f"SELECT {_HOUR}, approx_count_distinct(visitor) FROM events GROUP BY 1",
    "buyers": "SELECT country, count(DISTINCT visitor), sum(amount) FROM sales GROUP BY 1",
    "p95": f"SELECT {_DAY}, percentile_cont(0.95) WITHIN GROUP (ORDER BY latency_ms) FROM events GROUP BY 1",
    "approx_p99": f"SELECT {_HOUR}, approx_quantile(latency_ms, 0.99) FROM events GROUP BY 1",
    "median_sale": "SELECT country, median(amount) FROM sales GROUP BY 1",
    "jitter": f"SELECT {_HOUR}, avg(latency_ms), stddev(latency_ms) FROM events GROUP BY 1",
    "error_rate": f"SELECT {_HOUR}, count_if(status >= 500) / count(*), bool_or(latency_ms > 1990)"
    " FROM events GROUP BY 1",
    "last_price": "SELECT product, arg_max(amount, id), max(created) FROM sales GROUP BY 1",
    "candles": f"SELECT {_DAY}, arg_min(amount, id), max(amount), min(amount), arg_max(amount, id)"
    " FROM sales GROUP BY 1",
    "correlation": "SELECT country, corr(latency_ms, amount) FROM events GROUP BY 1",
    "top_ten": "SELECT product, sum(amount) AS total FROM sales GROUP BY 1 ORDER BY total DESC, 1 LIMIT 10",
    "top_by_country": "SELECT country, product, count(*) AS n FROM events GROUP BY 1, 2"
    " QUALIFY row_number() OVER (PARTITION BY country ORDER BY n DESC, product) <= 3",
    "running_total": f"SELECT {_DAY}, sum(sum(amount)) OVER (ORDER BY day) FROM sales GROUP BY 1",
    "growth": f"WITH d AS (SELECT {_DAY}, count(*) AS n FROM events GROUP BY 1)"
    " SELECT day, n / lag(n) OVER (ORDER BY day) FROM d",
    "share": "SELECT country, sum(amount) / (SELECT sum(amount) FROM sales) FROM sales GROUP BY 1",
    "subtotals": "SELECT country, kind, count(*), sum(amount) FROM events GROUP BY ROLLUP (country, kind)",
    "cash_flow": "SELECT 'in', sum(amount) FROM sales UNION ALL SELECT 'out', sum(amount)"
    " FROM events WHERE kind = 'refund'",
    "last_day": f"SELECT {_HOUR}, count(*) FROM events WHERE hour > now() - INTERVAL 1 DAY GROUP BY 1",
    "last_week": f"SELECT {_DAY}, kind, avg(amount) FROM events WHERE created >= current_date - 7 GROUP BY ALL",
    "categories": "SELECT category, sum(amount) FROM sales LEFT JOIN products p ON p.id = product GROUP BY 1",
    "funnel": f"SELECT {_DAY}, count(*) FILTER (kind = 'sale') / count(*) FILTER (kind = 'view')"
    " FROM events GROUP BY 1",
    "new_users": "SELECT since::DATE, count(*) FROM (SELECT min(created) AS since"
    " FROM events GROUP BY visitor) GROUP BY 1",
    "hourly": f"SELECT {_HOUR}, kind, country, count(*) AS n, sum(amount) AS total FROM events GROUP BY ALL",
    "view_on_view": "SELECT date_trunc('week', hour), sum(n), sum(total) FROM hourly GROUP BY 1",
    "sliding_window": "SELECT country, count(*) FROM events WHERE created > now() - INTERVAL 2 DAY GROUP BY 1",
}
UNNAMED = {
    "monthly_users": "SELECT date_trunc('month', created), count(DISTINCT visitor) FROM events GROUP BY 1",
    "heat_map": "SELECT dayofweek(created), hour(created), count(*) FROM events GROUP BY ALL",
    "drill_down": f"SELECT {_DAY}, avg(amount) FROM events WHERE country = 'country 3' AND kind = 'cart' GROUP BY 1",
    "overall_p50": "SELECT median(latency_ms) FROM events WHERE created >= current_date - 14",
}
"""These queries get no view of their own."""
