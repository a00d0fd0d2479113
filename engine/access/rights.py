"""The classes in `privileges.py` remain importable under their released names."""

from .privileges import Privilege as Right
from .privileges import TablePrivilege as TableRight

__all__ = ["Right", "TableRight"]
