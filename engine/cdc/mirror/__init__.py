"""PostgreSQL tables are mirrored by logical replication with `pgoutput`. Start with `worker.py`.

One worker per subscription runs on the primary. It writes through ordinary sessions, so it is the same on local and
distributed tables. Four rules make it exact:

- A batch of whole source transactions commits together with the LSN at which it ends (`origins.py`), and only if the
  stored LSN is still the one at which it began. Nothing is applied twice, whichever worker survives a failover.
- The slot is confirmed only up to the stored LSN. A publisher whose slot or WAL does not fit that position stops the
  subscription (`continuity.py`).
- A table that cannot follow is marked stale in the catalog before the others move on. It keeps its last rows.
- A second thread copies stale tables, and records the LSN of the copy. The stream then starts again from there, and
  each table skips what it already has. The slot is not confirmed meanwhile.

    service      the statements, and the workers' lifetime (`verification`)
    worker       retries, and the start of copies
    streaming    batches and their commits
    migrations   what a change of the publisher's catalog means for each table (`publications`, `schema`)
    copier       copies, which for large tables are staged and resumable
    batch        pgoutput messages to net changes per row (`pgoutput`, `changes`)
    applier      net changes and copied rows to SQL (`type_mapping`, `copy_text`)
    source       the publisher's slots, rows and stream (`connection`)
"""
