"""This module keeps the released names of the classes in `privileges.py` importable."""

from .privileges import Privilege as Right
from .privileges import TablePrivilege as TableRight

__all__ = ["Right", "TableRight"]
