"""A write's SQL can be replayed on a replica or in recovery if it is deterministic.

The check is conservative. It accepts only constructs and functions on an allowlist, so it may reject deterministic SQL
but never accepts nondeterministic SQL.

The catalog identifies macros and sequences, and settings travel with the statement (`adapter/settings.py`). The caller
substitutes values for the calls such as `now()` that `clock_calls` finds.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from datetime import datetime, time
from typing import Any

from ..lazy import dataclass
from ..types import Parameters, fold
from .edits import Edit, edited
from .lexer import Kind, Lexeme, matching_parenthesis, significant
from .names import name_at
from .text_cache import cached_by_text


def _words(text: str) -> frozenset[str]:
    """Split a text at whitespace into a set of words."""
    return frozenset(text.split())


FUNCTIONS = _words(
    """
    abs array_append array_concat array_contains array_extract array_length array_prepend
    array_value ascii base64 bit_count bit_length ceil ceiling century char_length character_length chr coalesce
    concat concat_ws contains date_add date_diff date_part date_sub date_trunc datediff datepart datesub
    datetrunc day dayname dayofmonth dayofweek dayofyear decade decode element_at encode ends_with epoch
    epoch_ms epoch_ns epoch_us era even extract factorial floor from_base64 from_binary from_hex gcd greatest
    greatest_common_divisor hex hour if ifnull instr isfinite isinf isnan isodow isoyear json json_array
    json_array_length json_exists json_extract json_extract_path json_extract_path_text json_extract_string
    json_keys json_merge_patch json_object json_quote json_structure json_type json_valid julian last_day lcase
    lcm least least_common_multiple left len length list_append list_concat list_contains list_extract list_has
    list_prepend list_value lower lpad ltrim make_date make_time make_timestamp map map_extract map_from_entries
    map_keys map_values md5 microsecond millennium millisecond minute mod month monthname multiply nullif ord
    position prefix quarter regexp_extract regexp_full_match regexp_matches regexp_replace repeat replace
    reverse right round row rpad rtrim second sha1 sha256 sign signbit split_part sqrt starts_with strftime
    string_split strip_accents strlen strpos strptime struct_extract struct_pack subtract substr substring
    substring_grapheme suffix to_base64 to_binary to_centuries to_days to_decades to_hex to_hours to_json
    to_microseconds to_millennia to_milliseconds to_minutes to_months to_quarters to_seconds to_weeks to_years
    translate trim trunc try_strptime typeof ucase unbin unhex unicode union_extract union_tag union_value upper
    url_decode url_encode week weekday weekofyear xor year yearweek
    """
)
"""These functions depend only on their arguments and the settings, and are bit-identical on every machine."""

STABLE_FUNCTIONS = FUNCTIONS | _words(
    """
    acos acosh add aggregate any_value apply approx_count_distinct approx_quantile approx_top_k arbitrary arg_max
    arg_max_null arg_min arg_min_null argmax argmin array_agg array_aggregate array_apply array_cat
    array_cosine_distance array_cosine_similarity array_distance array_distinct array_dot_product array_filter
    array_has array_has_all array_has_any array_indexof array_inner_product array_intersect array_position
    array_reduce array_reverse array_slice array_sort array_to_json array_to_string array_transform array_unique
    asin asinh atan atan2 atanh avg bar bin bit_and bit_or bit_xor bool_and bool_or cardinality cbrt corr cos cosh
    cot count count_if count_star countif covar_pop covar_samp cume_dist damerau_levenshtein days_in_month degrees
    dense_rank divide entropy enum_code enum_first enum_last enum_range equi_width_bins exp favg fdiv fill filter
    first first_value flatten fmod format format_bytes from_json fsum gamma generate_series generate_subscripts
    geomean geometric_mean group_concat hamming hash histogram ilike_escape jaccard jaro_similarity
    jaro_winkler_similarity json_contains json_group_array json_group_object json_pretty json_transform json_value
    kahan_sum kurtosis kurtosis_pop lag last last_value lead levenshtein lgamma like_escape list list_aggr
    list_aggregate list_apply list_avg list_cat list_cosine_distance list_cosine_similarity list_count list_distance
    list_distinct list_dot_product list_element list_filter list_first list_has_all list_has_any list_indexof
    list_inner_product list_intersect list_last list_max list_median list_min list_position list_reduce list_resize
    list_reverse list_reverse_sort list_select list_slice list_sort list_sum list_transform list_unique list_where
    list_zip listagg ln log log10 log2 mad make_timestamptz map_concat map_contains map_entries map_extract_value
    max max_by md5_number mean median min min_by mode nanosecond nfc_normalize not_ilike_escape not_like_escape
    nth_value ntile octet_length overlay percent_rank percentile_cont percentile_disc pi pow power printf product
    quantile quantile_cont quantile_disc radians range rank rank_dense reduce regexp_escape regexp_extract_all
    regexp_split_to_array regexp_split_to_table regr_avgx regr_avgy regr_count regr_intercept regr_r2 regr_slope
    regr_sxx regr_sxy regr_syy round_even row_number row_to_json sem sin sinh skewness split stddev stddev_pop
    stddev_samp str_split str_split_regex string_agg string_split_regex string_to_array struct_insert sum tan tanh
    time_bucket timezone to_timestamp unnest var_pop var_samp variance wavg weighted_avg
    """
)
"""These functions depend only on their arguments and the settings.

Their rounding, or their choice among equally valid values, may differ between runs.
"""

GENERATORS = _words("generate_series json_each json_tree range repeat repeat_row test_all_types unnest")
"""The rows of these table functions depend only on their arguments."""

TYPES = _words(
    """
    BIGINT BIGNUM BINARY BIT BITSTRING BLOB BOOL BOOLEAN BPCHAR BYTEA CHAR DATE DATETIME DEC DECIMAL DOUBLE
    FLOAT FLOAT4 FLOAT8 GUID HUGEINT INT INT1 INT128 INT16 INT2 INT32 INT4 INT64 INT8 INTEGER INTERVAL JSON
    LOGICAL LONG NUMERIC REAL SHORT SIGNED SMALLINT STRING TEXT TIME TIMESTAMP TIMESTAMPTZ TIMESTAMP_MS
    TIMESTAMP_NS TIMESTAMP_S TIMESTAMP_US TIMETZ TINYINT UBIGINT UHUGEINT UINT128 UINT16 UINT32 UINT64 UINT8
    UINTEGER USMALLINT UTINYINT UUID VARBINARY VARCHAR
    """
)
"""These are DuckDB's built-in type names. JSON is not reserved, so a user-defined type may shadow it."""

_SIZED = frozenset({"DECIMAL", "DEC", "NUMERIC", "VARCHAR", "CHAR", "BPCHAR"})
_CASTS = frozenset({"CAST", "TRY_CAST"})
_BEFORE_PARENTHESIS = _CASTS | _words(
    """
    AND AS BETWEEN CASE CONFLICT DISTINCT DO ELSE ESCAPE FROM GLOB ILIKE IN INTERVAL INTO IS LIKE NOT NULL OR
    RETURNING SET SIMILAR THEN TO VALUES WHEN WHERE
    """
)
_BEFORE_STRING = _BEFORE_PARENTHESIS | frozenset({"COLLATE", "INTERVAL", "ZONE", "OF"})
_WITH_FROM = frozenset({"EXTRACT", "SUBSTRING", "TRIM", "OVERLAY"})
_UNREPLAYABLE_KEYWORDS = _words(
    """
    ALL ANTI ANY ASOF BY COLUMNS CROSS CURRENT_CATALOG CURRENT_DATABASE CURRENT_DATE CURRENT_LOCALTIME
    CURRENT_LOCALTIMESTAMP CURRENT_ROLE CURRENT_SCHEMA CURRENT_TIME CURRENT_TIMESTAMP CURRENT_USER DESCRIBE
    EXCEPT EXISTS FETCH FILTER FULL GROUP HAVING INTERSECT JOIN LAMBDA LATERAL LIMIT LOCALTIME LOCALTIMESTAMP
    NATURAL OFFSET ORDER OVER PIVOT PIVOT_LONGER PIVOT_WIDER POSITIONAL QUALIFY SAMPLE SELECT SEMI SESSION_USER
    SHOW SOME SUMMARIZE TABLE TABLESAMPLE TRY UNION UNPACK UNPIVOT USER USING WINDOW
    """
)
_CLOCK_FUNCTIONS = _words(
    """
    current_date current_localtime current_localtimestamp current_time current_timestamp get_current_time
    get_current_timestamp localtime localtimestamp now today transaction_timestamp
    """
)
_CLOCK_KEYWORDS = frozenset(
    {"current_date", "current_time", "current_timestamp", "localtime", "localtimestamp"}
)
_INEXACT = re.compile(r"\^|\*\*|<->|<=>")
"""The power and distance operators round differently across machines, as `exp` does."""
_ZONED = frozenset({"TIMESTAMPTZ", "TIMETZ", "ZONE", "STRPTIME", "TRY_STRPTIME"})
"""These words may involve a time zone. strptime does if its format contains %z."""


def is_replayable(text: str, defaults: Iterable[str] = (), own: Iterable[str] = ()) -> bool:
    """Return whether an INSERT … VALUES, or a single-table UPDATE or DELETE, is deterministic.

    `defaults` are the target's default expressions, which INSERT and the keyword DEFAULT use. `own` has the folded
    names of user-defined types and macros; a macro may be named like an operator.
    """
    lexemes = significant(text)
    verb = lexemes[0].upper if lexemes else ""
    words = {lexeme.upper for lexeme in lexemes}
    names = frozenset(own)
    if verb not in ("INSERT", "UPDATE", "DELETE") or (verb == "INSERT" and "VALUES" not in words):
        return False
    if (verb == "INSERT" or "DEFAULT" in words) and not all(
        _is_deterministic(significant(default), names) for default in defaults
    ):
        return False
    return _is_deterministic(lexemes, names)


def is_replayable_expression(text: str, own: Iterable[str] = ()) -> bool:
    """Return whether a constant or single-row expression is deterministic."""
    return _is_deterministic(significant(text), frozenset(own))


def mentions_time_zone(text: str, types: Iterable[str], parameters: Parameters) -> bool:
    """Return whether the session time zone may affect a replayable statement whose target has these `types`."""
    if any("TIME ZONE" in kind or "TIMESTAMPTZ" in kind for kind in types):
        return True
    if clock_calls(text) or any(lexeme.upper in _ZONED for lexeme in significant(text)):
        return True
    values: Iterable[Any] = () if parameters is None else parameters
    if isinstance(parameters, dict):
        values = parameters.values()
    return any(_may_be_zoned(value) for value in values)


def _may_be_zoned(value: object) -> bool:
    """Return whether the session time zone may affect a parameter's meaning."""
    if isinstance(value, (datetime, time)):
        return value.tzinfo is not None
    return value is not None and not isinstance(value, (bool, int, float, str, bytes))


@dataclass(frozen=True, slots=True)
class ClockCall:
    """This is a call such as `now()` that is constant within a transaction, with its text span."""

    start: int
    end: int
    sql: str


@cached_by_text
def clock_calls(text: str) -> list[ClockCall]:
    """Find the calls such as `now()`, before any RETURNING, that can be replaced by their values."""
    lexemes = significant(text)
    found: list[ClockCall] = []
    for index, lexeme in enumerate(lexemes):
        name = fold(lexeme.identifier)
        if lexeme.upper == "RETURNING":
            break  # Substituting a value here would change a result column's name.
        if (
            lexeme.kind is not Kind.WORD
            or name not in _CLOCK_FUNCTIONS
            or (index and lexemes[index - 1].text == ".")
        ):
            continue
        called = [lexeme.text for lexeme in lexemes[index + 1 : index + 3]]
        if called == ["(", ")"]:
            found.append(ClockCall(lexeme.start, lexemes[index + 2].end, f"{name}()"))
        elif name in _CLOCK_KEYWORDS and called[:1] not in (["("], ["."]):
            found.append(ClockCall(lexeme.start, lexeme.end, name))
    return found


def without_clock_calls(text: str) -> str:
    """Replace calls such as `now()` with NULL, so that the rest can be checked for determinism."""
    return edited(text, (Edit(call.start, call.end, "NULL") for call in clock_calls(text)))


def _is_deterministic(lexemes: Sequence[Lexeme], user_names: frozenset[str]) -> bool:
    """Return whether the lexemes contain only deterministic constructs."""
    listed = _before_column_list(lexemes) | _value_list_indexes(lexemes)
    opened: list[str] = []
    for index, lexeme in enumerate(lexemes):
        kind, text = lexeme.kind, lexeme.text
        if user_names and fold(lexeme.identifier) in user_names:
            return False
        if kind is Kind.SYMBOL and _INEXACT.search(text):
            return False
        if kind is Kind.SYMBOL:
            if text == "(":
                opened.append(lexemes[index - 1].upper if index else "")
            elif text == ")":
                if opened:
                    opened.pop()
            elif ":" in text and text != ":" and not (text == "::" and _is_type(lexemes, index + 1)):
                return False
        elif kind in (Kind.WORD, Kind.QUOTED):
            if not (index in listed or _is_deterministic_word(lexemes, index, opened[-1] if opened else "")):
                return False
        elif kind is Kind.UNFINISHED:
            return False
    return True


def _is_deterministic_word(lexemes: Sequence[Lexeme], index: int, opened: str) -> bool:
    """Return whether the word at `index` is a plain name, or a keyword, type or function known to be deterministic.

    `opened` is the word before its enclosing parenthesis.
    """
    lexeme = lexemes[index]
    upper = lexeme.upper
    before = lexemes[index - 1] if index else None
    after = lexemes[index + 1] if index + 1 < len(lexemes) else None
    if fold(lexeme.identifier) == "rowid" or upper in _UNREPLAYABLE_KEYWORDS:
        return False
    if opened in _CASTS and before is not None and before.upper == "AS" and not _is_type(lexemes, index):
        return False
    if upper == "FROM" and not (
        opened in _WITH_FROM
        or (before is not None and (before.upper == "DISTINCT" or (index == 1 and before.upper == "DELETE")))
    ):
        return False
    if upper == "IN" and (after is None or after.text not in ("(", "[")) and not _is_parameter(after):
        return False
    if upper == "WITH" and (after is None or after.upper != "TIME"):
        return False
    if after is not None and after.text == "(" and after.kind is Kind.SYMBOL:
        return upper in _BEFORE_PARENTHESIS or upper in _SIZED or (bool(upper) and fold(upper) in FUNCTIONS)
    if after is not None and after.kind is Kind.STRING:
        return upper in _BEFORE_STRING or upper in TYPES
    return True


def _value_list_indexes(lexemes: Sequence[Lexeme]) -> set[int]:
    """Return the indexes of SELECT and `unnest` in `IN (SELECT unnest(…))`, a value list that reads no table."""
    found: set[int] = set()
    for at, lexeme in enumerate(lexemes):
        if (
            lexeme.upper == "SELECT"
            and at > 1
            and (lexemes[at - 2].upper, lexemes[at - 1].text) == ("IN", "(")
        ):
            end = matching_parenthesis(list(lexemes), at - 1) or at
            calls = {index for index in range(at, end) if lexemes[index].upper == "UNNEST"}
            found |= {at, *calls} if calls else set()
    return found


def _is_parameter(lexeme: Lexeme | None) -> bool:
    """Return whether a lexeme exists and is a parameter placeholder, such as `?` or `$1`."""
    return lexeme is not None and lexeme.kind is Kind.PARAMETER


def _is_type(lexemes: Sequence[Lexeme], index: int) -> bool:
    """Return whether the lexeme at `index` names one of DuckDB's built-in types."""
    return index < len(lexemes) and lexemes[index].upper in TYPES


def _before_column_list(lexemes: Sequence[Lexeme]) -> set[int]:
    """Return the indexes of the table name and alias that precede an INSERT's column list."""
    into = next((index for index, lexeme in enumerate(lexemes[:5]) if lexeme.upper == "INTO"), None)
    found = name_at(list(lexemes), into + 1) if into is not None else None
    if found is None:
        return set()
    next_index = found[1]
    if next_index < len(lexemes) and lexemes[next_index].upper == "AS":
        return {next_index - 1, next_index + 1}
    return {next_index - 1}
