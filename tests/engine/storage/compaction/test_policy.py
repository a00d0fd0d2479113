"""The compaction policy chooses which rows to move."""

from __future__ import annotations

from duckraft.engine.storage.compaction.policy import AUTOMATIC, INTERIM, STEP_ROWS, RowGroup

FULL = (STEP_ROWS, STEP_ROWS)


def table(*sizes, size_bytes=0):
    groups, start = [], 0
    for rows, live in sizes:
        groups.append(RowGroup(rows, size_bytes, live, start))
        start += rows
    return groups


def test_the_remainders_of_steady_loads_are_left_alone():
    assert not AUTOMATIC.is_due(table(*[FULL, FULL, FULL, FULL, (500, 500)] * 40), 0)


def test_a_few_deleted_rows_matter_only_if_they_are_wide():
    assert not AUTOMATIC.is_due(table((5000, 5000)), 0.9)
    assert AUTOMATIC.is_due(table((5000, 5000), size_bytes=50 << 20), 0.9)


def test_only_sparse_row_groups_of_a_large_table_move():
    steps = AUTOMATIC.steps(table((STEP_ROWS, 10), FULL, (STEP_ROWS, 0), (STEP_ROWS, 10), FULL))
    assert steps == [[range(STEP_ROWS), range(3 * STEP_ROWS, 4 * STEP_ROWS)]]


def test_a_small_table_moves_up_to_its_end_in_one_step():
    ((moved,),) = AUTOMATIC.steps(table((40_000, 40_000), *[(1, 1)] * 16, (40_000, 40_000)))
    assert moved.start == 40_000
    assert moved.stop >= 80_016


def test_wide_rows_move_in_several_steps():
    steps = AUTOMATIC.steps(table((1000, 500), size_bytes=128 << 20))
    assert steps == [[range(start, start + 250)] for start in range(0, 1000, 250)]


def test_an_interim_round_leaves_a_long_rewrite_for_later():
    sparse = (STEP_ROWS, STEP_ROWS // 2)
    assert len(INTERIM.steps(table(*[sparse] * 16))) == 8
    assert INTERIM.steps(table(*[sparse] * 17)) == [] != AUTOMATIC.steps(table(*[sparse] * 17))
