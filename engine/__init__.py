"""The database engine. It has no network or terminal code.

Start with `database.py` and `session.py`, its entry points. `startup.py` opens and recovers a database, and
`restart.py` does that again after DuckDB has failed. docs/architecture.md has the map of the packages.

The other modules are foundations. `errors.py` defines every error class and `invariant()`, `types.py` the few values
that all layers exchange, and `settings.py` the SQL settings. `cache.py` is the bounded cache and `retry.py` the retry
loop. `interruption.py` cancels statements and protects work that must not be interrupted; DuckDB forgets an interrupt
that arrives before execution starts, so it is repeated every 10 ms. `threads.py` starts every thread, and `forking.py`
keeps a process's open resources from its forked children. `lazy.py` compiles dataclass methods and rare regular
expressions on first use, because startup uses only a third of the classes that it loads.
"""
