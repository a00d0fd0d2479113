"""A dbt project uses the PostgreSQL adapter.

dbt pins many packages, so it may be installed in a separate environment. DUCKRAFT_DBT names its executable.
"""

from __future__ import annotations

import os
from functools import partial

from tests.clients.programs import program

from .place import Place, Steps

_PROJECT = {
    "dbt_project.yml": """
        name: shop
        profile: shop
        flags: {send_anonymous_usage_stats: false}
    """,
    "seeds/customers.csv": """
        id,name,city
        1,Ada,London
        2,Bob,Paris
    """,
    "seeds/orders.csv": """
        id,customer_id,amount,day
        1,1,9.5,2026-01-01
        2,1,20,2026-01-02
        3,2,5.25,2026-01-02
    """,
    "models/named_orders.sql": """
        select o.*, c.name from {{ ref('orders') }} o join {{ ref('customers') }} c on c.id = o.customer_id
    """,
    "models/totals.sql": """
        {{ config(materialized='table', indexes=[{'columns': ['name'], 'unique': True}]) }}
        select name, sum(amount) as total from {{ ref('named_orders') }} group by 1
    """,
    "models/daily.sql": """
        {{ config(materialized='materialized_view', indexes=[{'columns': ['day']}]) }}
        select day, count(*) as orders from {{ ref('merged') }} group by 1
    """,
    **{
        f"models/{name}.sql": f"""
            {{{{ config(materialized='incremental', unique_key='id', incremental_strategy='{strategy}') }}}}
            select id, amount, day from {{{{ ref('orders') }}}}
            {{% if is_incremental() %}} where day >= (select max(day) from {{{{ this }}}}) {{% endif %}}
        """
        for name, strategy in {"merged": "merge", "replaced": "delete+insert"}.items()
    },
    "models/schema.yml": """
        version: 2
        models:
          - name: merged
            columns: [{name: id, data_tests: [unique, not_null]}]
          - name: named_orders
            columns:
              - name: customer_id
                data_tests: [{relationships: {arguments: {to: "ref('customers')", field: id}}}]
    """,
    "snapshots/history.sql": """
        {% snapshot history %}
        {{ config(target_schema='snapshots', unique_key='id', strategy='check', check_cols=['city']) }}
        select * from {{ ref('customers') }}
        {% endsnapshot %}
    """,
}

_LATER = {
    "seeds/customers.csv": _PROJECT["seeds/customers.csv"].replace("Paris", "Rome"),
    "seeds/orders.csv": _PROJECT["seeds/orders.csv"].replace(
        "5.25,2026-01-02", "6,2026-01-02\n        4,2,1,2026-01-03"
    ),
}


def run(place: Place) -> Steps:
    """Build the project, and rebuild it from different rows."""
    quiet = {"DO_NOT_TRACK": "1", "DBT_VERSION_CHECK": "false", "DBT_USE_COLORS": "false"}
    # A profile has no field for options, which libpq also takes from the environment.
    more = {**quiet, "DBT_PROFILES_DIR": ".", "PGOPTIONS": place.options}
    dbt = partial(place.run, program(os.environ.get("DUCKRAFT_DBT", "dbt")), more=more)
    target = f"host: {place.host}, port: {place.port}, user: {place.user}, dbname: {place.database}"
    output = f"{{type: postgres, {target}, password: '', schema: public, threads: 4}}"
    place.write({**_PROJECT, "profiles.yml": f"shop: {{target: dev, outputs: {{dev: {output}}}}}"})
    assert "PASS=11 WARN=0 ERROR=0" in dbt("build")
    assert place.rows("SELECT name, total FROM totals ORDER BY 1") == [("Ada", 29.5), ("Bob", 5.25)]
    yield "build"
    place.write(_LATER)
    assert "PASS=11 WARN=0 ERROR=0" in dbt("build")
    assert place.rows("SELECT orders FROM daily ORDER BY day") == [(1,), (2,), (1,)]
    for model in ("merged", "replaced"):
        assert place.rows(f"SELECT id, amount FROM {model} ORDER BY 1") == [(1, 9.5), (2, 20), (3, 6), (4, 1)]
    history = place.rows("SELECT city, dbt_valid_to IS NULL FROM snapshots.history ORDER BY 1")
    assert history == [("London", True), ("Paris", False), ("Rome", True)]
    assert place.tables() == ["customers", "merged", "named_orders", "orders", "replaced", "totals"]
    yield "build again"
