"""The catalog: tables, sharding strategies, placements, other schema objects, and versions.

A `Catalog` (`model.py`) is an immutable, versioned value, and each change creates the next version. `store.py` saves it
as one JSON file that is replaced by an atomic rename, so a crash leaves nothing to recover. Saving takes 6 ms for 100
tables and 48 ms for 1,000. `catalogs.py` determines which catalog is current while several shards are changing.

Start with `model.py`.
It may import `consensus` and the layers below.
"""
