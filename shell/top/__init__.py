r"""`\top` is a live view of the activity of a database or cluster."""
