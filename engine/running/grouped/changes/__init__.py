"""Statements that change or lock rows of tables over groups."""
