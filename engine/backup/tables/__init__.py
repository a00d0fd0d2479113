"""`RESTORE TABLE`: restores one table, as of a past time, into the running database.

The table is created by ordinary statements. Its history is traced through the later catalogs, so that revoked
privileges and used sequence values do not return.
"""
