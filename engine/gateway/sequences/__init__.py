"""Sequence values are reserved durably in blocks, drawn ahead in ranges, and used by auto-increment columns."""
