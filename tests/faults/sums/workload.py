"""This workload process writes and reads `accounts` in several sessions until it is killed.

It prints one JSON list per event, as `faults.keys.workload` does: the `stamps` that it finds at its start, and each
commit that is `acknowledged`. It checks its own reads.
"""

from __future__ import annotations

import random
import threading
import time
from collections import Counter

from tests.faults.keys.drivers import StatementError
from tests.faults.keys.workload import (
    RETRYABLE,
    Embedded,
    Remote,
    has_outage,
    main,
    maintain,
    report,
    reset_watchdog,
    settle,
)

from .accounts import (
    ADDED_IDS,
    COLUMNS,
    PAIRED_IDS,
    READ_ALL,
    SHARED,
    TENANTS,
    WRITERS,
    definitions,
    maintenance,
    marker_id,
    random_read,
)

_DELAYED = """
    SELECT sum(value) FROM duckraft.metrics
    WHERE name = 'duckraft_admissions_total' AND contains(labels::TEXT, 'delayed')
"""
_KEY = "WHERE tenant = ? AND id = ?"
_POLL_S = 1.0
_PAUSE_S = 0.1
"""Without this mean pause, readers would leave the writers few commits to race with."""


class Stamps:
    """`Stamps` has the last stamp that was acknowledged, and the last that was attempted, by tenant and writer."""

    def __init__(self, found):
        self.acknowledged, self.attempted = dict(found), dict(found)


class RowGoneError(Exception):
    """A statement has waited for a row that another transaction then deleted, and inserted again."""


class Writer:
    """A `Writer` commits random writes in one session."""

    def __init__(self, driver, number, stamps, rng):
        self._driver, self._number, self._stamps, self._rng = driver, number, stamps, rng
        self._stamp = max(stamps.attempted.values())

    def work(self):
        forms = {
            "adding batches": self._add_batch,
            "overwriting batches": self._overwrite_batch,
            "point transfers": self._transfer,
            "point reinserts": self._reinsert,
        }
        while True:
            form, tenants = (
                self._rng.choice(list(forms)),
                self._rng.sample(range(TENANTS), self._rng.randint(1, 3)),
            )
            self._stamp += 1
            marked = {(tenant, self._number): self._stamp for tenant in tenants}
            self._stamps.attempted.update(marked)
            try:
                forms[form](sorted(tenants))
            except (StatementError, RowGoneError) as error:
                _recover(self._driver, error, form)
                continue
            self._stamps.acknowledged.update(marked)
            report("acknowledged", self._number, tenants, self._stamp, form)
            reset_watchdog()

    def _zero_sum(self, count):
        amounts = [self._rng.randint(-(10**6), 10**6) for _ in range(count - 1)]
        return [*amounts, -sum(amounts)]

    def _upsert(self, tenants, shared, assignments):
        """Upsert the markers, and shared rows of (tenant, id, amount, credit), in one statement."""
        rows = [
            (tenant, id_, SHARED, amount, credit, 0, self._stamp) for tenant, id_, amount, credit in shared
        ]
        rows += [
            (tenant, marker_id(self._number), self._number, 0, 0, self._stamp, self._stamp)
            for tenant in tenants
        ]
        source, data = f"VALUES {', '.join(map(str, rows))}", None
        if "unnest" in self._driver.sources and self._rng.random() < 0.5:
            source, data = (
                f"SELECT {', '.join(['unnest(?::BIGINT[])'] * len(rows[0]))}",
                [*map(list, zip(*rows, strict=True))],
            )
        assignments += ", stamp = excluded.stamp, seen = excluded.seen"
        self._driver.execute(
            f"INSERT INTO accounts ({COLUMNS}) {source} ON CONFLICT (tenant, id) DO UPDATE SET {assignments}",
            data=data,
        )

    def _add_batch(self, tenants):
        count = self._rng.randint(2, len(ADDED_IDS))
        credit = iter(self._zero_sum(count * len(tenants)))
        shared = [
            (tenant, id_, amount, next(credit))
            for tenant in tenants
            for id_, amount in zip(self._rng.sample(ADDED_IDS, count), self._zero_sum(count), strict=True)
        ]
        self._upsert(
            tenants,
            shared,
            "amount = accounts.amount + excluded.amount, credit = accounts.credit + excluded.credit",
        )

    def _overwrite_batch(self, tenants):
        shared = [
            (tenant, id_, amount, 0)
            for tenant in tenants
            for at in self._rng.sample(
                range(0, len(PAIRED_IDS), 2), self._rng.randint(1, len(PAIRED_IDS) // 2)
            )
            for id_, amount in zip(PAIRED_IDS[at : at + 2], self._zero_sum(2), strict=True)
        ]
        self._upsert(
            tenants, shared, "writer = excluded.writer, amount = excluded.amount, credit = excluded.credit"
        )

    def _transfer(self, tenants):
        credit = iter(self._zero_sum(2 * len(tenants)))
        self._driver.execute("BEGIN")
        for tenant in tenants:
            for id_, amount in zip(sorted(self._rng.sample(ADDED_IDS, 2)), self._zero_sum(2), strict=True):
                sql = f"UPDATE accounts SET amount = amount + ?, credit = credit + ?, seen = ? {_KEY}"
                self._write_row(sql, [amount, next(credit), self._stamp, tenant, id_])
        self._commit(tenants)

    def _reinsert(self, tenants):
        self._driver.execute("BEGIN")
        for tenant in tenants:
            key = [tenant, self._rng.choice(ADDED_IDS)]
            (row,) = self._write_row(f"DELETE FROM accounts {_KEY} RETURNING {COLUMNS}", key)
            self._write_row(
                f"INSERT INTO accounts ({COLUMNS}) VALUES ({', '.join('?' * len(row))})", list(row)
            )
        self._commit(tenants)

    def _write_row(self, sql, parameters):
        rows, count = self._driver.execute(sql, data=parameters)
        if not (rows if "RETURNING" in sql else count):
            raise RowGoneError
        return rows

    def _commit(self, tenants):
        for tenant in tenants:
            self._write_row(
                f"UPDATE accounts SET stamp = ? {_KEY}", [self._stamp, tenant, marker_id(self._number)]
            )
        self._driver.execute("COMMIT")


def _recover(driver, error, what):
    """Roll back after an error that a client should retry, and raise any other."""
    if isinstance(error, StatementError) and (error.sqlstate not in RETRYABLE or "Conflict on" in str(error)):
        error.add_note(what)
        raise error
    if driver.in_transaction:
        driver.execute("ROLLBACK")
    report("count", {"retries": 1})


def _read(driver, stamps, rng):
    """Check random reads, some in transactions and some which the view may answer."""
    while True:
        read, level = (
            random_read(rng),
            rng.choice([None] * 10 + ["READ COMMITTED", "REPEATABLE READ READ ONLY"]),
        )
        time.sleep(rng.expovariate(1 / _PAUSE_S))
        if rng.random() < 0.05:
            driver.execute(f"SET view_rewrite = {rng.choice(('off', 'always'))}")
        acknowledged, described = (
            stamps.acknowledged.copy(),
            f"{read.sql} {read.parameters or ''} ({level or 'autocommit'})",
        )
        try:
            if level:
                driver.execute(f"BEGIN ISOLATION LEVEL {level}")
            rows, _ = driver.execute(read.sql, data=read.parameters)
            if level:
                driver.execute("COMMIT")
        except StatementError as error:
            _recover(driver, error, described)
            continue
        faults = list(read.faults(rows, acknowledged, stamps.attempted))
        assert not faults, f"{'; '.join(faults[:3])} from {described}"
        report("count", {read.form: 1})


def _audit(driver):
    """Check the table while no session writes, and report and return its stamps."""
    rows, _ = driver.execute(READ_ALL.sql)
    found = {(tenant, writer): int(stamp) for tenant, writer, *_, stamp in rows if writer != SHARED}
    faults = list(READ_ALL.faults(rows, Counter(found), Counter(found)))
    assert not faults, f"{'; '.join(faults[:3])} at the start"
    report("stamps", [[*key, stamp] for key, stamp in found.items()])
    return Stamps(found)


def run_until_killed(folder, seed, readers, servers):
    """Run the sessions on the nodes that `servers` describes, or on an embedded database if it is None."""
    reset_watchdog()
    rng = random.Random(seed)
    deployment = Remote(folder, rng, **servers) if servers else Embedded(folder)
    driver = deployment.connect(WRITERS + 1)
    settle(driver, deployment)
    if not driver.execute("SHOW TABLES")[0]:
        for sql in definitions(deployment.on):
            driver.execute(sql)
    stamps = _audit(driver)

    def session(number):
        return deployment.connect(number), stamps, random.Random(f"{seed} {number}")

    threads = [
        threading.Thread(
            target=maintain, args=(deployment.connect(WRITERS + 1), rng, has_outage, maintenance)
        )
    ]
    for number in range(WRITERS):
        connected, _, own = session(number)
        threads.append(threading.Thread(target=Writer(connected, number, stamps, own).work))
    threads += [threading.Thread(target=_read, args=session(WRITERS + number)) for number in range(readers)]
    delayed = _delayed(driver)
    for thread in threads:
        thread.start()
    while not has_outage.wait(_POLL_S):
        before, delayed = delayed, _delayed(driver)
        report("count", {"queued scans": max(delayed - before, 0)})


def _delayed(driver):
    """Return how many scans have waited in admission control on one node."""
    return int(driver.execute(_DELAYED)[0][0][0] or 0)


if __name__ == "__main__":
    main(run_until_killed)
