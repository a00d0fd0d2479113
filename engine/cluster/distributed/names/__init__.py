"""Name resolution finds the objects that statements on distributed tables refer to."""
