"""A test client runs and finishes PostgreSQL statements as the server does, without wire messages."""

from __future__ import annotations

from typing import Any

from duckraft.engine.errors import Error
from duckraft.engine.gateway.results.result import Result
from duckraft.engine.types import Parameters
from duckraft.proxy.postgres.state import ClientState
from duckraft.proxy.postgres.statements import find
from duckraft.proxy.postgres.statements.copy_statements import CopyIn, CopyOut
from duckraft.proxy.postgres.statements.tags import tag


class Client:
    """This class runs statements on a `ClientState`. `told` has the settings reported after the last statement."""

    def __init__(self, state: ClientState) -> None:
        self.state = state
        self.told: list[tuple[str, str]] = []

    def run(self, sql: str, parameters: Parameters = None) -> Result:
        """Run a statement and return its result, whose rows may not have been fetched yet."""
        try:
            found = find(self.state, sql)
            assert not isinstance(found, CopyIn | CopyOut)
            return self.state.run(sql, parameters) if found is None else found.run(parameters)
        except Error as error:
            self.state.fail(error)
            raise
        finally:
            self.told = self.state.settle()

    def rows(self, sql: str, parameters: Parameters = None) -> list[tuple[Any, ...]]:
        """Run a statement and return all its rows."""
        return self.run(sql, parameters).fetchall()

    def value(self, sql: str, parameters: Parameters = None) -> Any:
        """Run a statement and return the single value of its result."""
        ((value,),) = self.rows(sql, parameters)
        return value

    def tag(self, sql: str) -> str:
        """Run a statement and return its CommandComplete tag."""
        result = self.run(sql)
        return tag(result, len(result.fetchall()))

    def error(self, sql: str, parameters: Parameters = None) -> Error:
        """Return the error from running a statement or fetching its rows. Fail the test if there is none."""
        try:
            self.run(sql, parameters).fetchall()
        except Error as error:
            return error
        raise AssertionError(f"no error: {sql}")

    def copy_in(self, sql: str, data: bytes, piece: int = 1 << 16) -> int:
        """Run COPY FROM STDIN, sending the data in chunks of `piece` bytes, and return the row count."""
        copy = find(self.state, sql)
        assert isinstance(copy, CopyIn)
        try:
            copy.begin()
            for start in range(0, len(data), piece):
                copy.feed(data[start : start + piece])
            return copy.finish()
        except Error as error:
            copy.abort()
            self.state.fail(error)
            raise

    def copy_error(self, sql: str, data: bytes) -> Error:
        """Return the error of a COPY FROM STDIN. Fail the test if there is none."""
        try:
            self.copy_in(sql, data)
        except Error as error:
            return error
        raise AssertionError(f"no error: {sql}")

    def copy_messages(self, sql: str) -> list[bytes]:
        """Run COPY TO STDOUT, and return the payload of each CopyData message."""
        copy = find(self.state, sql)
        assert isinstance(copy, CopyOut)
        assert copy.columns
        data = b"".join(copy)
        messages: list[bytes] = []
        while data:
            assert data[:1] == b"d"
            end = 1 + int.from_bytes(data[1:5])
            messages.append(data[5:end])
            data = data[end:]
        return messages

    def copy_out(self, sql: str) -> bytes:
        """Run COPY TO STDOUT, and return all its data."""
        return b"".join(self.copy_messages(sql))
