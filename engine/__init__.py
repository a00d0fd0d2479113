"""The database engine. It has no network or terminal code.

The foundation modules are used by all packages. `errors.py` defines every error class and `invariant()`, and `types.py`
the few values that all layers exchange. `threads.py` starts every thread, and `forking.py` keeps a process's open
resources from its forked children. `lazy.py` compiles dataclass methods and rare regular expressions on first use,
because startup loads 170 classes and uses a third of them.

docs/architecture.md describes the layers.
"""
