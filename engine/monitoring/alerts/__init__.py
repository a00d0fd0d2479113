"""Alerts: rules that are evaluated periodically, and the notifications sent when one fires.

The thread in `watch.py` evaluates each rule as a query (`conditions.py`). `states.py` is the state transition table,
and `notifications.py` reports the transitions. In a cluster, one node evaluates the rules and sends the results to the
others. Built-in rules that evidently cannot fire (`admin/measurements/inactive_alerts.py`) are evaluated only once a
minute.
"""
