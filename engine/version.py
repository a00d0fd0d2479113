"""This module defines duckraft's version for packaging, the shell and the node handshake."""

__version__ = "0.1.0"
