r"""This package implements `\top`, a live view of the activity of a database or cluster."""
