"""Queries on distributed tables: planning, execution and data movement.

Exchanges are pull-based (`exchanges.py`): the source groups keep their rows, and each destination fetches its part
(`proxy/node/exchange.py`). Nothing is sent unrequested, so a slow node cannot exhaust memory and two nodes cannot wait
for each other.
"""
