"""Queries over groups: their plans, and the rows that these move."""
