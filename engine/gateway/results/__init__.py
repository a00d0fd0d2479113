"""Statement results: columns, and rows streamed as Python values (`result.py`) or as Arrow (`arrow.py`).

An open result keeps its connection, and the session's next statement gets another. Only if the old connection has state
that is needed, such as temporary tables, are the remaining rows spilled to a file (`spilled.py`).

DuckDB must know before a query starts whether to stream Arrow, but a DB-API caller chooses afterwards. A DataFrame
(`frames.py`) or a whole table is therefore built from the pending rows, small results are converted from their values,
and only a long stream reruns its query. A server sends the first rows as values immediately and holds the rest
(`proxy/lines/held_query.py`). It reruns a query only if that is certain to read the same data
(`dispatch/name_resolution/repeatability.py`); otherwise the client converts the values to Arrow.
"""
