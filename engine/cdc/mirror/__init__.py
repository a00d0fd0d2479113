"""A live mirror of PostgreSQL tables, by logical replication with `pgoutput`.

One worker per subscription runs on the primary, and writes through an ordinary session, so it is the same on local and
distributed tables. Three rules make it exact:

- A batch of whole source transactions commits together with the LSN at which it ends (`origins.py`), and only if the
  stored LSN is still the one at which it began. Nothing is applied twice, whichever worker survives a failover.
- The slot is confirmed only up to the stored LSN, even while the publication is idle. A slot that is further ahead has
  therefore been used by somebody else, and the subscription stops rather than skip changes.
- Tables are copied from the snapshot of a temporary slot. The same local transaction first brings all other tables to
  that slot's LSN, so readers always see one state of the source, and no table needs a position of its own.

    service      the statements, and the workers' lifetime
    worker       retries, copies, batches
    schema       local tables for published ones, and which changes of those can be followed
    batch        pgoutput messages to net changes per row (`pgoutput`, `changes`)
    applier      net changes and copied rows to SQL (`values`, `copy_text`)
    source       the source's catalog, slots and stream (`connection`)
"""
