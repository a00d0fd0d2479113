"""Name resolution for statements on distributed tables."""
