"""The line protocol's client: a remote database and sessions with the same interface as embedded ones.

DB-API and the shell therefore work with both.
"""

from .database import RemoteDatabase, connect_remote
from .session import RemoteSession

__all__ = ["RemoteDatabase", "RemoteSession", "connect_remote"]
