"""Fault injection points for tests. They cost nothing unless a test enables them."""
