"""Runtime monitoring: statement statistics, and metrics for Prometheus and SQL.

A session describes each statement with an `Execution` (`execution.py`), and passes it to the `Monitor` (`monitor.py`)
after the last row is read, without waiting for a lock. DuckDB's profiler, which reports the cost per shard, would slow
TPC-H by 7.7%, so it is enabled only for statements that were slow before.

`alerts/` evaluates alert rules, and `host/` reads the limits of the machine.

Start with `monitor.py`.
It may import `transactions` and the layers below.
"""
