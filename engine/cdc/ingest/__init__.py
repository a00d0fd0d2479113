"""Kafka sources and the HTTP API turn records into batch writes by the same steps.

    formats     JSON and CSV records to named Arrow columns of text
    options     what a record means
    values      the ways in which producers write numbers, times and bytes
    targets     named columns to a table's columns, and the statement that writes them
    merging     the statement for partial and versioned records
    screening   which rows the table would refuse, and why
    state       the tables of offsets, rejects and idempotency keys
    requests    idempotency keys

Text means what it means in `COPY … FROM STDIN`. Each record has a number, and a step reports a bad record by adding its
error to `Faults` under that number. A source then rejects the message, and a request fails with its line.
"""
