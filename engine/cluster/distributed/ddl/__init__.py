"""This package creates, alters and drops distributed tables."""
