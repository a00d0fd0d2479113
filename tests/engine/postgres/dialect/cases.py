"""These statements may mean something different in DuckDB. Each must give the same result here as in PostgreSQL."""

from __future__ import annotations

TABLE = (
    "CREATE TABLE things (id INTEGER PRIMARY KEY, n INTEGER, name TEXT, f DOUBLE PRECISION, d NUMERIC(10, 2),"
    " b BOOLEAN, day DATE, ts TIMESTAMP, data JSONB)",
    """INSERT INTO things VALUES
        (1, 10, 'a', 1.5, 2.50, true, '2020-01-01', '2020-01-01 10:00:05.5', '{"a": "x", "n": 1, "o": {"k": "v"}}'),
        (2, NULL, 'B', 2.5, NULL, false, NULL, NULL, NULL),
        (3, 5, 'c_d', -0.5, 7, NULL, '2021-05-05', '2021-05-05', '{"a": null}'),
        (4, -7, 'c%d', 3.0, 0.5, true, '1999-12-31', '1999-12-31 23:59:59', '{"a": "y", "n": 2}')""",
)

CASES = {
    "division": """
        SELECT 7/2, -7/2, 7%3, -7%3, 7/-2, 7.0/2, 8/2/2, 7::float8/2, 100 * 3 / 7
        SELECT 1/0
        SELECT 1%0
        SELECT 1.0/0
        SELECT 1::float8/0
        SELECT 1/nullif(0, 0)
        SELECT interval '1 day'/2, interval '1 day' * 1.5, 7/2
        SELECT id, n/2, f/2, d/2 FROM things ORDER BY id
        SELECT n/3, count(*) FROM things GROUP BY n/3 ORDER BY 1
        SELECT sum(n)/count(*), 100 * count(*)/3 FROM things
        SELECT id FROM things WHERE n/2 = 2
        SELECT (max(ts) - min(ts))/2, count(*)/2 FROM things WHERE id < 4
        SELECT name FROM things ORDER BY id/2 DESC, name
        SELECT div(7, 2), mod(7, 3), -7/2*2
    """,
    "nulls": """
        SELECT id, n FROM things ORDER BY n DESC
        SELECT id, n FROM things ORDER BY n DESC LIMIT 2
        SELECT id, n FROM things ORDER BY n DESC NULLS LAST LIMIT 2
        SELECT id, n FROM things ORDER BY n
        SELECT id, day FROM things ORDER BY day DESC, id
        SELECT id, row_number() OVER (ORDER BY n DESC) FROM things ORDER BY id
        SELECT id, lag(n) OVER (ORDER BY n DESC), rank() OVER (ORDER BY n DESC) FROM things ORDER BY id
        SELECT first_value(n) OVER (ORDER BY n DESC) FROM things
        SELECT array_agg(n ORDER BY n DESC), string_agg(name, ',' ORDER BY n DESC) FROM things
        SELECT DISTINCT ON (b) b, n FROM things ORDER BY b DESC, n DESC
        SELECT greatest(1, NULL, 3), least(NULL, 2), greatest(NULL, NULL), concat('a', NULL, 1), 'a' || NULL
        SELECT count(n), sum(n), max(n), bool_and(b), every(n > 0) FROM things WHERE id > 1
    """,
    "patterns": r"""
        SELECT '5' SIMILAR TO '\d', 'd' SIMILAR TO '\d', '5' SIMILAR TO '#d' ESCAPE '#', 'é' SIMILAR TO '\é'
        SELECT '.' SIMILAR TO '[[:alpha:]_]', '%' SIMILAR TO '[]%]', ']' SIMILAR TO '[\]]', 'a\' SIMILAR TO 'a\\'
        SELECT 'a_b' LIKE 'a\_b', 'axb' LIKE 'a\_b', 'a%b' LIKE 'a\%b', 'a_b' NOT LIKE 'a\_b', 'A_b' ILIKE 'a\_B'
        SELECT 'a\b' LIKE 'a\\b', 'a\b' LIKE 'a\b', 'a\b' LIKE 'a\b' ESCAPE '', 'a_b' LIKE 'a#_b' ESCAPE '#'
        SELECT 'a_b' ~~ 'a\_b', 'A_b' ~~* 'a\_b', 'a_b' !~~ 'a\_b'
        SELECT id FROM things WHERE name LIKE '%\_%'
        SELECT id FROM things WHERE name LIKE 'c' || '\%' || 'd' AND id > 0 OR name = 'a' ORDER BY id
        SELECT id FROM things WHERE NOT name LIKE '%\_%' ORDER BY id
        SELECT id FROM things WHERE upper(name::text) LIKE upper('C\%%') ORDER BY id
        SELECT x LIKE y FROM (VALUES ('a_b', 'a\_b'), ('axb', 'a\_b')) AS t(x, y)
        SELECT 'abc' SIMILAR TO 'a%', 'abc' SIMILAR TO '(a|b)%', 'abc' SIMILAR TO 'a', 'abc' SIMILAR TO '_b_'
        SELECT 'a.c' SIMILAR TO 'a.c', 'abc' SIMILAR TO 'a.c', 'abc' NOT SIMILAR TO '%b%', 'a+b' SIMILAR TO 'a\+b'
        SELECT 'aab' SIMILAR TO 'a{2}b', 'abc' SIMILAR TO '[a-c]+', 'a^$' SIMILAR TO 'a^$'
        SELECT 'a%' SIMILAR TO 'a!%' ESCAPE '!', 'ab' SIMILAR TO 'a!%' ESCAPE '!'
        SELECT substring('foobar' FROM 'o.b'), substring('foobar' FROM 'o(.)b'), substring('foobar' FROM 'x')
        SELECT substring('foobar' SIMILAR '%#"o_b#"%' ESCAPE '#'), substring('foobar' FROM '%#"o_b#"%' FOR '#')
        SELECT 'abc' ~ 'b', 'abc' ~ 'B', 'abc' ~* 'B', 'abc' !~ 'b', 'abc' !~* 'B', 'abc' ~ '^b'
        SELECT regexp_replace('abcabc', 'b', 'x'), regexp_replace('abcabc', 'b', 'x', 'g'), regexp_match('abc', 'b(.)')
        SELECT regexp_match('abc', 'x'), regexp_match('abc', 'b'), regexp_replace('abc', '(b)', '<\1>')
    """,
    "texts": """
        SELECT substr('abcdef', -2, 4), substr('abcdef', 0, 3), substr('abcdef', -2), substr('abcdef', 3, 2)
        SELECT substring('abcdef' FROM -1 FOR 4), substring('foobar', 2, 3), substring('foobar' FOR 2)
        SELECT substr(name, -1), substr(name, n, 2), substr(name, id - 2, 3) FROM things ORDER BY id
        SELECT substr('abc', 2, -1)
        SELECT format('%s is %s', 'a', 1), format('%2$s %1$s', 'a', 'b'), format('%s', NULL), format('%%'), format('a')
        SELECT format('%I %I %L %L', 'a b', 'plain', 'it''s', NULL), format('%5s|%-5s|', 'a', 'b')
        SELECT format('%s %s', 'a')
        SELECT format('%s: %s', name, n) FROM things ORDER BY id
        SELECT encode(sha256('a'::bytea), 'hex'), to_hex(255)
        SELECT initcap('hello big-world'), lpad('a', 3), rpad('a', 3) || '|', split_part('a,b', ',', 2), left('abc', -1)
        SELECT 'a' < 'B', 'a' < 'b', 'Z' < 'a'
        SELECT name FROM things ORDER BY name
        SELECT length('abc'), char_length('ab'), strpos('abc', 'c'), position('b' IN 'abc'), 'a' || 1, 1 || 'b'
    """,
    "casts": """
        SELECT '2.5'::int
        SELECT CAST('1e3' AS bigint)
        SELECT ''::int
        SELECT ' 12 '::int, '-3'::smallint, '12'::bigint
        SELECT (name || '.5')::int FROM things
        SELECT split_part('1.5,2', ',', 1)::int
        SELECT split_part('1.5,2', ',', 2)::int
        SELECT x::int, CAST(x AS integer) FROM (VALUES ('12')) AS t(x)
        SELECT x::int FROM (VALUES ('1.2')) AS t(x)
        SELECT 2.5::int, 3.5::int, (-2.5)::int, 2.5::float8::int, 3.5::float8::int, 99.5::numeric::int
        SELECT f::int, d::int, n::text, f::text, d::text, b::text, ts::text, f::int::text FROM things ORDER BY id
        SELECT 99999::smallint
        SELECT 99999999999::int
        SELECT true::text, true::int, 1::boolean, 'on'::boolean, 'off'::boolean, 'yes'::boolean, 't'::boolean
        SELECT ' true '::bool, 'N'::bool, 'of'::bool, '1'::bool, 'fal'::bool
        SELECT 'maybe'::boolean
        SELECT '99999999999'::int
        SELECT '-32768'::smallint, '9223372036854775807'::bigint
        SELECT '-32769'::smallint
        SELECT 'a'::character varying, name::character varying FROM things WHERE id = 1
        SELECT 'abc'::varchar(2), CAST('abc' AS varchar(2)), 'abc'::char(2), 12::char(1), 1e10::float8::text
        SELECT 'today'::date = current_date, 'yesterday'::date < 'now'::timestamp
        SELECT '2020-02-30'::date
    """,
    "numbers": """
        SELECT round(2.5), round(-2.5), round(2.5::float8), round(3.5::float8), round(2.567, 2), round(12345, -2)
        SELECT round(f), round(d), round(n) FROM things WHERE id <> 3 ORDER BY id
        SELECT round(avg(n)) FROM (VALUES (2), (3)) AS t(n)
        SELECT power(2, 3), 2^3^2, -2^2, sqrt(4), abs(-1), ceil(1.5), floor(1.5), trunc(1.55, 1), 5 & 3, 1 << 3
        SELECT 2147483647 + 1
    """,
    "times": """
        SELECT extract(year FROM day), extract(second FROM ts), extract(epoch FROM ts) FROM things ORDER BY id
        SELECT extract(milliseconds FROM ts), date_part('second', ts), date_part('hour', ts) FROM things ORDER BY id
        SELECT extract(dow FROM day), extract(year FROM day)/2 FROM things ORDER BY id
        SELECT extract(day FROM interval '40 days'), extract(hour FROM interval '50 hours')
        SELECT date_part('epoch', interval '1 day'), date_part('month', date '2020-02-03')
        SELECT day - date '2019-12-31', day + 1, day - 1, ts - day, day + interval '1 day' FROM things ORDER BY id
        SELECT timestamp '2020-01-05' + 1
        SELECT to_char(ts, 'YYYY-MM-DD HH24:MI:SS'), date_trunc('hour', ts) FROM things ORDER BY id
    """,
    "arrays": """
        SELECT (array[1,2,3])[1], (array[1,2,3])[0], (array[1,2,3])[-1], (array[1,2,3])[4]
        SELECT (array[1,2,3])[1:2], (array[1,2,3])[2:], (array[1,2,3])[:2], (array[1,2,3])[-1:2], (array[1,2,3])[5:6]
        SELECT id FROM things WHERE name = ANY (ARRAY['a', 'B']) ORDER BY id
        SELECT id FROM things WHERE (name)::text <> ALL ((ARRAY['a'::varchar, 'B'::varchar])::text[]) ORDER BY id
        SELECT 1 = ANY (x), NOT 1 = ANY (x), 2 <> ALL (x) FROM (VALUES (ARRAY[1]), (NULL), (ARRAY[NULL::int])) AS t(x)
        SELECT 1 = ANY (SELECT id FROM things), 1 < ANY (x) FROM (VALUES (ARRAY[1, 2])) AS t(x)
        SELECT array_length(array[1,2], 1), array_length(array[]::int[], 1), 1 = ANY(array[1,2]), array[1] || array[2]
        SELECT generate_series(1, 3)
        SELECT * FROM generate_series(1, 3) AS g ORDER BY g DESC
        SELECT unnest(array[3, NULL, 1]) AS x ORDER BY x DESC
    """,
    "documents": """
        SELECT id FROM things WHERE data->>'a' = 'x' AND id > 0
        SELECT id FROM things WHERE data->'n' = '1'
        SELECT id FROM things WHERE (data->>'n')::int = 2
        SELECT data->'o'->>'k', data->>'a', data->'a' FROM things ORDER BY id
    """,
    "jsonb": """
        SELECT (data || '{"b": 2.50, "n": [1e2]}')::text, (data - 'o')::text, data ->> 'o' FROM things ORDER BY id
        SELECT jsonb_set(data, '{o,k}', '0.12345678901234567890123') #>> '{o,k}' FROM things ORDER BY id
        SELECT jsonb_set(jsonb_set(data #- '{o,k}', '{x}', '1.0'), '{y}', '[]') - 'a' FROM things ORDER BY id
        SELECT key, value FROM things, jsonb_each_text(data) WHERE id = 1 ORDER BY key
        SELECT data ->> 'a', count(*) FROM things GROUP BY data ->> 'a' ORDER BY 1
        SELECT x -> 'n' FROM (VALUES ('{"n": 10}'::jsonb), ('{"n": 9}')) AS t(x) ORDER BY x -> 'n'
        SELECT id, data['o']['k'], data = '{"n": 2.0, "a": "y"}' FROM things ORDER BY id
        UPDATE things SET data = data || '{"b": 2}' WHERE id = 3 RETURNING data::text
        UPDATE things SET data = data - 'b' WHERE data ? 'b' RETURNING id, data
        SELECT -id AS data FROM things ORDER BY data
        SELECT things.data ->> 'a', count(*) FROM things GROUP BY "data" ->> 'a' ORDER BY 1
        SELECT '1'::jsonb - 'a'
    """,
    "enums": """
        CREATE TYPE level AS ENUM ('low', 'ok', 'high')
        CREATE TABLE alerts (id INTEGER PRIMARY KEY, l level CHECK (l < 'high' OR id > 2), tags TEXT[])
        INSERT INTO alerts VALUES (1, 'low', '{a}'), (2, 'ok', NULL), (3, 'high', '{}'), (4, NULL, '{NULL}')
        INSERT INTO alerts VALUES (0, 'high', NULL)
        SELECT id, l > 'low', l BETWEEN 'ok' AND 'high', greatest(l, 'ok'), l < ANY ('{ok}') FROM alerts ORDER BY id
        SELECT id FROM alerts ORDER BY coalesce(l, 'ok') DESC, id
        SELECT min(l), max(l) FROM alerts
        SELECT id FROM alerts WHERE l = 'unheard'
        CREATE VIEW pressing AS SELECT id, l AS urgency FROM alerts WHERE l >= 'ok'
        WITH x AS (SELECT urgency AS u FROM pressing) SELECT count(*) FROM x WHERE u > 'ok'
        SELECT id FROM alerts a WHERE EXISTS (SELECT 1 FROM (VALUES ('z')) AS b(l) WHERE l > 'low' AND a.l > 'ok')
        SELECT count(*) OVER (ORDER BY id ROWS BETWEEN CURRENT ROW AND 1 FOLLOWING), l > 'low' FROM alerts ORDER BY id
        SELECT id FROM alerts WHERE tags IS NULL = false AND l > 'low' ORDER BY id
        SELECT id FROM alerts WHERE position('a' IN ('a' || id)) > 0 AND l > 'low' ORDER BY id
        UPDATE alerts SET tags = tags || '{x}' WHERE l > 'low' AND id = 2 RETURNING tags
        UPDATE alerts SET tags = array_remove(tags, 'a') || current_schema()::text WHERE id = 1 RETURNING tags
        SELECT id, tags @> '{NULL}', tags::text, tags[id - 3] FROM alerts ORDER BY id
        DELETE FROM alerts WHERE l > 'low'
        SELECT id FROM alerts ORDER BY id
        DROP VIEW pressing
        DROP TABLE alerts
        DROP TYPE level
    """,
    "operators": r"""
        SELECT ARRAY[1] = '{1}'
        SELECT ARRAY[1.5] = '{1.5}'
        SELECT id FROM things WHERE d < ANY ('{2.504}') ORDER BY id
        CREATE TABLE codes AS SELECT 1 AS id
        ALTER TABLE codes ADD COLUMN c CHAR(3) DEFAULT 'a '
        SELECT c = 'a', c || '|' FROM codes
        WITH x AS (SELECT 'a ' AS c FROM codes) SELECT c = 'a', c || '|' FROM x
        DROP TABLE codes
        SELECT id FROM things WHERE (n, id) > (5, 0) ORDER BY id
        SELECT timestamptz '2024-01-01 00:00+00' AT TIME ZONE 'UTC+3', ts AT TIME ZONE 'PST' FROM things ORDER BY id
        SELECT date_trunc('day', timestamptz '2024-03-10 12:00+00', 'America/New_York'), time '10:00' - '09:30'
        SELECT to_char(d, 'FM990.00'), to_char(n * 1000, '99,999'), to_char(f, '0.9') FROM things ORDER BY id
        SELECT length('\x00ff'::bytea), 'x' || f, 'x' || interval '-1 mon 1 day' FROM things WHERE id = 4
        SELECT E'a\nb' ~ '^a.b$', 'é' ~ '^\w$', 'a b' ~ '\bb'
    """,
    "money": """
        CREATE TABLE pay (id INTEGER PRIMARY KEY, total NUMERIC(18, 2), free NUMERIC, n INTEGER, big BIGINT, f FLOAT8)
        INSERT INTO pay VALUES (1, 1.15, 2.675, 5, 3, 1.005), (2, 0.86, 1234567.89, 2, 4, 2.5)
        SELECT round(avg(total), 2)::text, round(sum(total) / 2, 2)::text, avg(total)::numeric(9, 2) FROM pay
        SELECT round(avg(total), 2) = 1.01, round(avg(n)), avg(n)::int, sum(big) / 2, sum(n) / 2 FROM pay
        SELECT floor(total / 0.05), ceil(total / 0.01), trunc(total / 0.05), div(total, 0.05) FROM pay ORDER BY id
        SELECT id FROM pay WHERE total / 0.05 = 23 AND total / 0.05 >= 23 AND total / 0.05 IN (23, 24)
        SELECT floor(q), round(a, 2)::numeric FROM (SELECT max(total) / 0.05 AS q, avg(total) AS a FROM pay) AS s
        SELECT round(100 * (total / 1.6 - 0.5), 2)::numeric, round(-total / 2, 2)::text FROM pay ORDER BY id
        SELECT round(free / 5, 2)::text, f::numeric(9, 2), f::numeric, free::text FROM pay ORDER BY id
        SELECT round(total / 2, 2)::numeric, count(*) FROM pay GROUP BY total / 2 ORDER BY 1
        SELECT (avg(total) OVER (ORDER BY id))::numeric(9, 2) FROM pay ORDER BY id
        SELECT round(avg(DISTINCT total), 2)::text, coalesce(sum(big), 0) * 3 / count(*) FROM pay
        SELECT (avg(total) FILTER (WHERE id > 5))::numeric(9, 2), (avg(total) FILTER (WHERE id = 1))::numeric FROM pay
        SELECT (1234567890123456.79 / 2)::numeric(20, 2), (-1234567890123456.78 / 7)::numeric(20, 2)
        SELECT 219.99::real::numeric, 1234567.89::float8::numeric, to_char(2.01 / 2, 'FM0.00')
        SELECT count(*) FROM pay WHERE total = '1.154' OR total >= '1.151'
        SELECT count(*) FROM pay WHERE total = ANY ('{0.861}') OR total IN ('0.859')
        SELECT count(*) FROM pay WHERE total < '100000000000000000' AND total BETWEEN '0.855' AND '1.149'
        SELECT total + '0.005', total % '0.05', n + '1', coalesce(nullif(total, 0.86), '0.125') FROM pay ORDER BY id
        SELECT round((SELECT avg(n - 1) FROM pay)), round(10 * 1.05 ^ 1), round(sqrt(6.25)), round(max(f)) FROM pay
        SELECT round(x), x::int, floor(y * 100), round(g) FROM (SELECT 5 / 2.0 x, 0.29 / 1 y, max(f) g FROM pay) s
        SELECT round(100 * count(*) / sum(count(*)) OVER (), 1)::text FROM things GROUP BY id > 1 ORDER BY 1
        SELECT s / 2, t / 2, u / 2 FROM (SELECT sum(big * 1) s, sum(n) t, sum(length('a')) + 1 u FROM pay) AS q
        SELECT round(999999999999.99 / 2, 2), round(20000.05 / 2 - 10000, 2)::text, mod(1.15 / 0.01, 5)
        SELECT count(*) FROM pay HAVING round(avg(n - 1)) = 3 AND 100.0 * count(*) / (SELECT 1) > 30
        INSERT INTO pay (id, total, n) SELECT 3, avg(total), avg(n) + 1 FROM pay RETURNING total, n
        INSERT INTO pay (id, total) SELECT 4, f FROM pay WHERE id = 1 RETURNING total
        INSERT INTO pay (id, total) VALUES (5, '0.005'), (6, 2469135780246913.57) RETURNING total
        UPDATE pay SET total = total / 2, n = n / 2.0 WHERE id IN (1, 6) RETURNING total, n
        SELECT n::bigint FROM (VALUES (9007199254740995), (1e3)) AS s(n) ORDER BY 1
        SELECT 9007199254740995 + 1e0, 9007199254740993 = 9007199254740992e0, 7 / 2e0
        DROP TABLE pay
    """,
    "functions": r"""
        SELECT to_char(interval '-14 mons -1 day -2 hours -3 min -4.005 sec', 'YYYY MM DD HH24:MI:SS MS US')
        SELECT width_bucket('$', '{}'::int[])
        SELECT width_bucket('3', '{1,3,10}'::int[]), div('1.15', 0.05), timezone('UTC', '2024-01-30 23:00:00+00')::text
        SELECT div(n + 11, 12), div(100, 2 + 3), div(100, 2 * 5), 2 * div(7, 2) FROM things WHERE id = 1
        SELECT string_to_array('', ','), string_to_array('kite', ''), split_part('kite', '', 1)
        SELECT string_to_array('a,,b', ',', '')
        SELECT upper('straße'), reverse('ab'), trim(chr(160) || 'a ')
        SELECT trim(LEADING FROM ' a '), trim(BOTH 'x' FROM 'xax')
        SELECT concat(true, 3.0::float8, ARRAY[1]), concat_ws('-', interval '1 mon', NULL, 'a'), quote_literal('a\b')
        SELECT id, regexp_matches(name, '(.)([_%])') FROM things ORDER BY id
        SELECT (regexp_matches('#red #tall', '#([a-z]+)', 'g'))[1]
        SELECT m[2] FROM regexp_matches('a1 B2', '([a-z])(\d)', 'gi') AS m ORDER BY 1
        SELECT regexp_match('ac', '(a)|(c)'), regexp_replace('ab', 'a', '[\&]'), regexp_count('aXa', 'A', 1, 'i')
        SELECT regexp_like('a', 'A', 'i'), regexp_substr('a1 b2', '[a-z](\d)', 1, 2, '', 1), regexp_instr('abc', 'c')
        SELECT id FROM things WHERE name ILIKE ANY (ARRAY['b%', 'c\_%']) OR name NOT LIKE ALL ('{%a%,%d,B}') ORDER BY id
        SELECT 5 = ANY (NULL::int[]), 5 <> ALL (NULL::int[]), 2 BETWEEN SYMMETRIC 3 AND 1
        SELECT array_positions(ARRAY[1, 2, 1], 1), array_replace(ARRAY[1, 2], 2, 3)
        SELECT array_to_string(ARRAY[1, NULL], ',', '*')
        SELECT date '2026-05-01' + i, chr(65 + i), lpad('a', i, '.') FROM generate_series(0, 1) AS i ORDER BY 1
        SELECT * FROM generate_series(0, 1, 0.5) AS s ORDER BY 1
        SELECT width_bucket(d, 0, 10, 4), num_nulls(n, d), sqrt(f * f), 2 ^ id FROM things ORDER BY id
        SELECT sqrt(f) FROM things
        SELECT ln(n - 5) FROM things WHERE id = 3
        SELECT make_interval(days => 12), make_interval(0, 0, 1, hours => n) FROM things WHERE id = 1
        SELECT justify_hours(interval '50 hours')
        SELECT justify_interval(interval '1 mon -1 hour')::text, (interval '1 mon 1 day' / 7)::text
        SELECT date_trunc('century', timestamp '2000-12-31')
        SELECT (day, day + 1) OVERLAPS (date '2020-01-01', interval '1 day') FROM things ORDER BY id
        SELECT to_char(ts, 'YYYY-Q WW DD-MON Month DDth'), to_char(day, 'FMDay, TZH:TZM') FROM things ORDER BY id
        SELECT to_char(interval '26 hours 3 minutes', 'HH24:MI'), to_date('1/2/69', 'DD/MM/YY')
        SELECT to_number('1,234.5', '9,999.99')
        SELECT day FROM things UNION SELECT ts FROM things UNION SELECT '2026-03-01 12:30' ORDER BY 1
        SELECT 0 UNION ALL SELECT sum(d) FROM things UNION ALL SELECT '0.5' ORDER BY 1
        WITH c(n) AS (SELECT 1.5) SELECT (c.n / 4)::numeric(9, 2) FROM c, things WHERE id = 1
        SELECT n FROM things WHERE n > 0 UNION ALL SELECT '100' ORDER BY 1
        SELECT '2020-01-10' AS d, 'x' UNION (SELECT day, name FROM things) UNION SELECT NULL, NULL ORDER BY 1, 2
    """,
    "aggregates": """
        SELECT string_agg(DISTINCT name, ''), array_agg(DISTINCT n % 2), json_agg(DISTINCT b) FROM things
        SELECT sum(70 / (n - 5)) FILTER (WHERE n <> 5), max(name::int) FILTER (WHERE false) FROM things
        SELECT sum(ts - day), avg(ts - day), sum(DISTINCT interval '1 day' * id)::text FROM things
        SELECT percentile_cont(0.25) WITHIN GROUP (ORDER BY d), regr_slope(f, 1), corr(f, 1) FROM things
        SELECT percentile_cont(0.5) WITHIN GROUP (ORDER BY ts - day) FROM things
        SELECT count(*) FROM things HAVING sum(ts - day) > interval '1 h' AND array_remove(array_agg(n), 5) <> '{}'
        SELECT jsonb_object_agg(n, 70 / (n - 5)) FILTER (WHERE n <> 5) FROM things
        SELECT json_object_agg(name, n ORDER BY id) FILTER (WHERE id < 3) FROM things
    """,
    "records": """
        SELECT jsonb_array_length('{"size": 3}')
        SELECT jsonb_array_elements('{}')
        SELECT jsonb_object_keys('[1]')
        SELECT jsonb_array_elements_text('[1.10, "a", null, {"b":[1]}]')
        SELECT e ->> 'a', e.value, value FROM jsonb_array_elements('[{"a": 1}]') AS e
        SELECT k, n FROM things, jsonb_object_keys(data) WITH ORDINALITY AS o(k, n2) WHERE id = 4 ORDER BY n2
        SELECT * FROM jsonb_to_recordset('[{"s": "k", "l": [1]}, {"j": {"a": 1}}]') AS r(s text, l int[], j jsonb)
        SELECT r.* FROM things, jsonb_to_record(data) AS r(a text, n numeric(4, 1)) WHERE id IN (1, 3) ORDER BY 1
        SELECT id, day FROM json_populate_recordset(NULL::things, '[{"id": 7, "day": "2020-02-03"}]')
        SELECT * FROM jsonb_to_recordset('[1]') AS r(a int)
        SELECT jsonb_strip_nulls('{"sku": "k", "n": null}')::text, jsonb '{"sku": "k"}' ->> 'sku'
        SELECT jsonb_insert('{"a": [1]}', '{a,0}', '0')::text
        SELECT jsonb_exists(data, 'o'), jsonb_pretty('[1.10]') FROM things WHERE id = 1
        SELECT json_extract_path_text('{"a": {"b": 1}}', 'a', 'b')
    """,
    "settings": """
        SELECT current_setting('app.unset') FROM things
        SET app.tenant = 'a'
        SELECT id, current_setting('app.unset', true) FROM things WHERE name = current_setting('app.tenant')
        CREATE VIEW mine AS SELECT id FROM things WHERE name = current_setting('App.Tenant', true)
        BEGIN
        SET LOCAL app.tenant = 'B'
        SELECT id FROM mine
        UPDATE things SET name = current_setting('app.tenant') WHERE name = current_setting('app.tenant') RETURNING id
        COMMIT
        SELECT id AS after FROM mine
        DROP VIEW mine
    """,
    "names": """
        SELECT count FROM (SELECT count(*) FROM things) AS q
        SELECT max, sum FROM (SELECT max(n), sum(n) FROM things) AS q
        SELECT n/2 AS n, count(*) FROM things GROUP BY n ORDER BY 1, 2
        SELECT upper(name) AS name FROM things ORDER BY name DESC
        SELECT a.id, a.name, count(b.id) FROM (things a LEFT JOIN things b ON b.n = a.id + 4) GROUP BY a.id ORDER BY 1
    """,
    "definitions": r"""
        CREATE TABLE made (kind VARCHAR(9) CHECK ((kind)::text = ANY ((ARRAY['a'::varchar, 'a_b'::varchar])::text[])))
        ALTER TABLE made ADD COLUMN half INTEGER DEFAULT 7/2
        INSERT INTO made (kind) VALUES ('a_b') RETURNING half
        INSERT INTO made (kind) VALUES ('bad')
        CREATE VIEW halves AS SELECT count(*), max(half)/2 AS h FROM made WHERE kind LIKE 'a\_b'
        SELECT count, h FROM halves
        DROP VIEW halves
        DROP TABLE made
    """,
    "changes": """
        INSERT INTO things (id, n) VALUES (9, 1), (9, 2) ON CONFLICT (id) DO UPDATE SET n = excluded.n
        INSERT INTO things (id, n) SELECT 9, x FROM (VALUES (1), (2)) AS t(x) ON CONFLICT (id) DO UPDATE SET n = 3
        INSERT INTO things (id, n) VALUES (9, 1), (9, 2) ON CONFLICT (id) DO NOTHING
        INSERT INTO things (id, n) VALUES (9, 5), (8, 7/2) ON CONFLICT (id) DO UPDATE SET n = excluded.n RETURNING id, n
        UPDATE things SET n = n/2 WHERE id = 8 RETURNING n
        SELECT id FROM things WHERE id = 1 LIMIT 1::int FOR UPDATE SKIP LOCKED
        DELETE FROM things WHERE id >= 8 RETURNING id/2
    """,
}
"""The cases are grouped by topic, with one statement per line."""
