"""Statements that write or lock rows of distributed tables."""
