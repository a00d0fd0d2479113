"""All sessions of a database share its global settings, and read them through the same macros."""
