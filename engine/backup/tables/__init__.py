"""RESTORE TABLE: one table of the past comes into the running database."""
