"""The quick tier gets the files that add the most lines per second."""

from .quick_selection import choose_files


def test_files_are_chosen_by_their_new_lines_per_second_within_the_budget():
    lines = {
        "required": {1, 2, 3},
        "repeats": {1, 2, 3},
        "cheap": {4, 5},
        "overlaps": {4, 5, 6},
        "next": {7, 8},
        "too long": set(range(100)),
    }
    seconds = {"required": 1, "repeats": 0.1, "cheap": 1, "overlaps": 2, "next": 2, "too long": 4}
    assert choose_files(lines, seconds, {"required"}, budget_s=4) == {"required", "cheap", "next"}
