"""The sessions that a session has in groups, and what it asks there."""
