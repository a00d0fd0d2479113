"""What a text means in one session, said so that it means the same in all: names by the search path, and settings.

Everything below sees only what comes of it. So plans, shapes, logs and other nodes know nothing of search paths.
"""
