"""The released import path of `Client`, which `Database.session` takes. New code uses `services/sessions.py`."""

from .services.sessions import Client

__all__ = ["Client"]
