"""The executor runs queries (`queries/`), checks privileges (`privileges/`), and holds the state of a session.

A prepared statement is a `Handle`. It runs in a `Context`, which refers to the state of its session, its transaction
and itself, to the settings (`settings/`) and to the sessions on other nodes (`remote/`). The other modules make
statements wait for admission, DDL and resharding.

An entry of the result cache (`queries/result_cache.py`) records the versions that its shards had before the query
began, so writers need not invalidate it. `queries/cacheable.py` admits only an allowlist of query constructs. Rows are
copied as they pass to the reader (`gateway/results/cached_result.py`), so large results still stream.

Start with `context.py`, then `queries/queries.py`.
It may import `admin` and the layers below.
"""
