"""The system tables in the schema `duckraft`, which describe the database's structure, sessions and activity.

They are ordinary tables, filled just before a statement that names them runs (`population.py`).
"""
