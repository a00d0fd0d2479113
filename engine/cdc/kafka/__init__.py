"""Sources load Kafka topics into tables, each message once and in its partition's order. Start with `reader.py`.

Every node reads some partitions, and writes through an ordinary session. Three rules make that exact:

- A batch commits its rows, its rejects and its next offsets in one transaction (`offsets.py`).
- It moves an offset only from the value and under the epoch that its reader knows. Claiming a partition, and each
  statement on the source, set a new epoch, so a reader that was replaced commits nothing.
- After any error, even one of unknown outcome, a reader claims its partitions again, which waits for a batch in doubt.

Nodes may therefore disagree on who reads a partition, and no consumer group is needed.

    service     the statements, and the readers' lifetime
    reader      assignment, retries and lag
    loader      messages to transactions, with the isolation of bad ones
    net_writes  the changes of a batch to statements
    envelopes   messages to changes (`debezium`, `query`)
    payloads    keys and values to records (`avro`, `schemas`)
    topic       the Kafka client (`options`)
"""
