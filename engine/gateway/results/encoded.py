"""An encoded result has a query's rows as another node has encoded them for the client's protocol."""

from __future__ import annotations

from .result import Result


class EncodedResult(Result):
    """An `EncodedResult` has no columns or rows of its own, but `data` with the messages for `rowcount` rows."""

    def __init__(self, data: bytes, rowcount: int) -> None:
        super().__init__((), "SELECT", rowcount=rowcount)
        self.data = data
