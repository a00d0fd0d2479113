"""Every DuckDB type is encoded and decoded in PostgreSQL's text and binary formats.

`fields` and `RowEncoder` encode results, and `decode` decodes parameters. `takes_arrow` and `wants_arrow` report
whether a result's rows may, or must, be supplied as Arrow.
"""

from .decoding import decode
from .rows import RowEncoder, fields, takes_arrow, wants_arrow

__all__ = ["RowEncoder", "decode", "fields", "takes_arrow", "wants_arrow"]
