"""This module keeps the public import path of `Client` for `Database.session`. New code uses `services/sessions.py`."""

from .services.sessions import Client

__all__ = ["Client"]
