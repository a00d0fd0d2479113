"""Statements that make, change and drop tables over groups."""
