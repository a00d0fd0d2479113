"""Change data capture in both directions: `stream/` serves `SUBSCRIBE`, and `mirror/` follows PostgreSQL tables.

Start with `stream/statement.py` or `mirror/service.py`.
It may import `backup` and the layers below.
"""
