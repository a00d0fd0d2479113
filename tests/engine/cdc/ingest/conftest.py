"""The HTTP API is the shortest way to the steps that it shares with sources."""

from tests.proxy.api.conftest import api

__all__ = ["api"]
