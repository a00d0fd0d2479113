"""These thirty queries are what a web shop's dashboards would run on the tables of `data.py`.

Every ORDER BY under a LIMIT is a total order, so each query has exactly one correct set of rows.
"""

from __future__ import annotations

from datetime import datetime

from tests.comparisons.analytics.workload import Query

QUERIES = {
    "revenue_by_day": Query("""
        SELECT ordered_at::DATE AS day, count(*) AS orders, sum(amount) AS revenue, avg(amount) AS average
        FROM orders
        WHERE ordered_at >= TIMESTAMP '2025-06-30' - INTERVAL 30 DAY AND status NOT IN ('cancelled', 'refunded')
        GROUP BY day ORDER BY day
    """),
    "events_by_hour": Query("""
        SELECT time_bucket(INTERVAL 1 HOUR, occurred_at) AS hour, count(*) AS events,
               count(*) FILTER (kind = 'error') AS errors
        FROM events WHERE occurred_at BETWEEN '2025-06-23' AND '2025-06-30'
        GROUP BY ALL ORDER BY hour
    """),
    "days_with_gaps_filled": Query("""
        SELECT d.day, count(o.order_id) AS refunds, coalesce(sum(o.amount), 0) AS refunded
        FROM generate_series(TIMESTAMP '2025-06-01', TIMESTAMP '2025-06-29', INTERVAL 1 DAY) d(day)
        LEFT JOIN orders o ON date_trunc('day', o.ordered_at) = d.day AND o.status = 'refunded' AND o.amount > 400
        GROUP BY d.day ORDER BY d.day
    """),
    "latency_percentiles": Query("""
        SELECT kind, median(latency_ms) AS p50, quantile_cont(latency_ms, 0.99) AS p99
        FROM events WHERE occurred_at >= '2025-06-16'
        GROUP BY kind ORDER BY kind
    """),
    "json_filter": Query("""
        SELECT kind, count(*) AS events, avg(latency_ms) AS latency
        FROM events
        WHERE occurred_at >= '2025-05-01' AND (properties ->> 'device') = 'tablet'
        GROUP BY kind ORDER BY kind
    """),
    "json_experiment": Query("""
        SELECT properties ->> 'variant' AS variant, count(DISTINCT session_id) AS sessions,
               count(DISTINCT session_id) FILTER (kind = 'purchase') AS converted
        FROM events WHERE properties ->> 'campaign' = 'spring_sale'
        GROUP BY 1 ORDER BY 1
    """),
    "json_nested": Query("""
        SELECT details -> 'shipping' ->> 'carrier' AS carrier, count(*) AS late, sum(amount) AS at_risk
        FROM orders
        WHERE (details ->> '$.shipping.days')::INTEGER > 7 AND status = 'shipped'
        GROUP BY carrier ORDER BY carrier
    """),
    "json_join": Query("""
        SELECT p.category, count(*) AS added
        FROM events e JOIN products p ON p.product_id = (e.properties ->> 'product_id')::INTEGER
        WHERE e.kind = 'add_to_cart' AND e.occurred_at >= '2025-06-01'
        GROUP BY p.category ORDER BY added DESC, p.category
    """),
    "lower_filter": Query("""
        SELECT lower(path) AS page, count(*) AS views
        FROM events WHERE lower(referrer) = 'search.example' AND lower(path) LIKE '/products/%'
        GROUP BY page ORDER BY views DESC, page LIMIT 20
    """),
    "orders_of_an_email": Query(
        """
        SELECT c.name, o.*
        FROM customers c JOIN orders o USING (customer_id)
        WHERE lower(c.email) LIKE $1 ORDER BY o.ordered_at DESC, o.order_id LIMIT 25
        """,
        ("user42@%",),
    ),
    "slowest_requests": Query("""
        SELECT * FROM events WHERE kind = 'checkout' AND occurred_at >= '2025-04-01'
        ORDER BY latency_ms DESC, event_id LIMIT 10
    """),
    "order_list_page": Query(
        """
        SELECT * FROM orders WHERE status = $1 AND ordered_at < $2
        ORDER BY ordered_at DESC, order_id LIMIT $3 OFFSET $4
        """,
        ("pending", datetime.fromisoformat("2025-06-15"), 50, 100),
    ),
    "customer_timeline": Query(
        "SELECT * FROM events WHERE customer_id = ? AND occurred_at >= ? ORDER BY event_id DESC LIMIT 100",
        (42, datetime.fromisoformat("2025-02-01")),
    ),
    "latest_event_per_customer": Query("""
        SELECT kind, count(*) AS customers
        FROM (
            SELECT *, row_number() OVER (PARTITION BY customer_id ORDER BY occurred_at DESC, event_id DESC) AS n
            FROM events
        ) WHERE n = 1
        GROUP BY kind ORDER BY kind
    """),
    "latest_order_per_customer": Query("""
        WITH latest AS (
            SELECT DISTINCT ON (customer_id) * FROM orders ORDER BY customer_id, ordered_at DESC, order_id DESC
        )
        SELECT * FROM latest WHERE status = 'refunded' ORDER BY amount DESC, order_id LIMIT 20
    """),
    "top_customers": Query("""
        SELECT c.customer_id, c.name, c.plan, count(*) AS orders, sum(o.amount) AS spent
        FROM orders o JOIN customers c ON c.customer_id = o.customer_id
        WHERE o.ordered_at >= '2025-04-01' AND o.status <> 'cancelled'
        GROUP BY ALL ORDER BY spent DESC, c.customer_id LIMIT 10
    """),
    "top_products_per_category": Query("""
        SELECT p.category, p.name, sum(o.amount) AS revenue
        FROM orders o JOIN products p USING (product_id)
        GROUP BY p.category, p.name
        QUALIFY row_number() OVER (PARTITION BY p.category ORDER BY sum(o.amount) DESC, p.name) <= 3
        ORDER BY p.category, revenue DESC
    """),
    "moving_average": Query("""
        WITH daily AS (
            SELECT occurred_at::DATE AS day, count(*) AS purchases FROM events WHERE kind = 'purchase' GROUP BY day
        )
        SELECT day, purchases, avg(purchases) OVER (ORDER BY day ROWS 6 PRECEDING) AS weekly,
               purchases - lag(purchases, 7) OVER (ORDER BY day) AS change
        FROM daily ORDER BY day
    """),
    "days_between_orders": Query("""
        WITH gaps AS (
            SELECT channel, date_diff('day', lag(ordered_at) OVER history, ordered_at) AS days
            FROM orders WHERE status <> 'cancelled'
            WINDOW history AS (PARTITION BY customer_id ORDER BY order_id)
        )
        SELECT channel, count(days) AS repeats, avg(days) AS days FROM gaps GROUP BY channel ORDER BY channel
    """),
    "bounce_rate": Query("""
        WITH sessions AS (
            SELECT session_id, min(occurred_at) AS began, count(*) FILTER (kind <> 'page_view') AS actions
            FROM events WHERE occurred_at >= '2025-05-01' GROUP BY session_id
        )
        SELECT date_trunc('week', began) AS week, count(*) AS sessions, avg((actions = 0)::INTEGER) AS bounced
        FROM sessions GROUP BY week ORDER BY week
    """),
    "customers_with_errors": Query("""
        SELECT c.plan, count(*) AS customers
        FROM customers c
        WHERE EXISTS (
            SELECT 1 FROM events e
            WHERE e.customer_id = c.customer_id AND e.kind = 'error' AND e.occurred_at >= '2025-06-23'
        )
        GROUP BY c.plan ORDER BY c.plan
    """),
    "abandoned_carts": Query("""
        SELECT count(DISTINCT e.customer_id) AS customers
        FROM events e
        WHERE e.kind = 'add_to_cart' AND e.occurred_at >= '2025-06-20' AND NOT EXISTS (
            SELECT 1 FROM orders o
            WHERE o.customer_id = e.customer_id
              AND o.ordered_at BETWEEN e.occurred_at AND e.occurred_at + INTERVAL 2 DAY
        )
    """),
    "funnel_by_customer": Query("""
        WITH steps AS (
            SELECT customer_id, min(occurred_at) FILTER (kind = 'page_view') AS viewed,
                   min(occurred_at) FILTER (kind = 'add_to_cart') AS added,
                   max(occurred_at) FILTER (kind = 'purchase') AS bought
            FROM events WHERE occurred_at >= '2025-06-01' GROUP BY customer_id
        )
        SELECT count(viewed) AS viewed, count(*) FILTER (added > viewed) AS added,
               count(*) FILTER (added > viewed AND bought > added) AS bought
        FROM steps
    """),
    "funnel_to_order": Query("""
        WITH landed AS (
            SELECT customer_id, properties ->> 'campaign' AS campaign, min(occurred_at) AS landed_at
            FROM events WHERE occurred_at >= '2025-06-01' AND (properties ->> 'campaign') IS NOT NULL GROUP BY ALL
        )
        SELECT l.campaign, count(DISTINCT l.customer_id) AS visitors, count(DISTINCT o.customer_id) AS buyers,
               sum(o.amount) AS revenue
        FROM landed l
        LEFT JOIN orders o ON o.customer_id = l.customer_id
             AND o.ordered_at BETWEEN l.landed_at AND l.landed_at + INTERVAL 7 DAY
        GROUP BY l.campaign ORDER BY l.campaign
    """),
    "weekly_active": Query("""
        SELECT date_trunc('week', occurred_at) AS week, count(DISTINCT customer_id) AS customers,
               count(DISTINCT path) AS pages
        FROM events GROUP BY week ORDER BY week
    """),
    "retention_cohorts": Query("""
        SELECT date_trunc('quarter', c.signed_up) AS cohort, date_trunc('month', e.occurred_at) AS month,
               count(DISTINCT c.customer_id) AS active
        FROM customers c JOIN events e USING (customer_id)
        WHERE c.plan <> 'free'
        GROUP BY cohort, month ORDER BY cohort, month
    """),
    "revenue_by_region": Query("""
        SELECT n.region, n.name, sum(o.amount) AS net, sum(o.amount * n.tax_rate) AS tax
        FROM orders o JOIN customers c USING (customer_id) JOIN countries n ON n.code = c.country
        WHERE c.plan = 'enterprise' AND o.status = 'delivered'
        GROUP BY ROLLUP (n.region, n.name) ORDER BY n.region, n.name
    """),
    "margin_from_a_view": Query("""
        SELECT category, sum(margin) AS margin, sum(amount) / sum(sum(amount)) OVER () AS share
        FROM paid_orders WHERE ordered_at >= '2025-04-01' AND upper(coupon) = 'SPRING10'
        GROUP BY category ORDER BY category
    """),
    "latency_by_a_macro": Query("""
        SELECT latency_band(latency_ms) AS band, count(*) AS events
        FROM events WHERE kind = 'search' AND latency_band(latency_ms) <> 'fast'
        GROUP BY band ORDER BY band
    """),
    "incident_feed": Query("""
        SELECT 'error' AS what, event_id AS id, customer_id, occurred_at AS happened_at, path AS detail
        FROM events WHERE kind = 'error'
        UNION ALL
        SELECT 'refund', order_id, customer_id, ordered_at, amount::VARCHAR FROM orders WHERE status = 'refunded'
        ORDER BY happened_at DESC, what, id LIMIT 50
    """),
}
