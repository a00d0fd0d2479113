"""A view whose rows are grouped by time buckets can answer any time range, zone and coarser grain.

A stored group stands for its rows as if they all had the time at which their bucket starts. That is exact if every
expression of the time is constant within the bucket, which `expressions.py` proves once for a query. The proof has
exceptions that depend on the query's values: the buckets that a limit cuts, and those in which a zone's offset does not
fit (`zones.py`). These *edges* are read from the table instead, with their real times (`ranges.py`).

`truncations.py` proves what needs no edges. That also serves the definitions of views, and buckets in a local zone.
"""
