"""A node's dashboard: `document.py` is its static frame, and `parts.py` its changing content."""
