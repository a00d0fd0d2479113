"""`SUBSCRIBE`: change data capture from the archived log.

The log contains statements rather than rows, so each subscription replays it on a private copy of the database, at no
cost to writers. `capture.py` records the rows that an operation may affect before it runs, and those rows plus the new
ones afterwards. `netting.py` removes the unchanged ones. While the shard files do not reflect a table's state, as
during an `ALTER` or a layout switch, `decoder.py` suspends capture for it and later compares it with a copy.
"""
