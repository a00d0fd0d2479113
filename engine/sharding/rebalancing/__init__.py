"""Rebalancing rules, which turn measurements into advice. They have no clock or thread of their own.

Each action that `rules.py` advises is a statement that an operator could run. Every move strictly improves something,
so following the advice terminates; `tests/engine/sharding/rebalancing/test_rules.py` checks this on a model of a
cluster. `schedule.py` decides when advice is due, and `proxy/node/balancer.py` executes it on the primary.
"""
