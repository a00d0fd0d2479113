"""`Client` keeps this public import path for `Database.session`. New code uses `services/sessions.py`."""

from .services.sessions import Client

__all__ = ["Client"]
