"""Changes flow in and out: `stream/` serves `SUBSCRIBE`, `mirror/` follows PostgreSQL, and `kafka/` reads topics.

`ingest/` decodes the records of Kafka and of the HTTP API. Start with `stream/statement.py`, `mirror/service.py`
or `kafka/reader.py`.
It may import `backup` and the layers below.
"""
