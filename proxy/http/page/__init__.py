"""A node's monitoring page: `document.py` is its static frame, and `parts.py` its changing content."""
