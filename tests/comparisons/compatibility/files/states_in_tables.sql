CREATE TABLE facts AS SELECT range % 3 AS g, range::DOUBLE AS x FROM range(30)
CREATE TABLE parts AS SELECT g, sum(x) EXPORT_STATE AS s, avg(x) EXPORT_STATE AS a, count(*) EXPORT_STATE AS n FROM facts GROUP BY g
INSERT INTO parts SELECT g, sum(x) EXPORT_STATE, avg(x) EXPORT_STATE, count(*) EXPORT_STATE FROM facts WHERE x < 9 GROUP BY g
SELECT g, finalize(combine_aggr(s)), finalize(combine_aggr(a)), finalize(combine_aggr(n)) FROM parts GROUP BY g
UPDATE parts SET s = combine(s, s)
restart
SELECT g, finalize(s), finalize(a), typeof(n) FROM parts
CREATE TABLE nested AS SELECT [min(g::TEXT) EXPORT_STATE] AS l, quantile_cont(x, 0.25) EXPORT_STATE AS q FROM facts
SELECT finalize(l[1]), finalize(q) FROM nested
CREATE TABLE sums AS SELECT 1 AS id, sum(g) EXPORT_STATE AS s, avg(g) EXPORT_STATE AS a, max(x::DECIMAL(5, 1)) EXPORT_STATE AS m FROM facts
INSERT INTO sums (id, s) SELECT 2, sum(g) EXPORT_STATE FROM facts; INSERT INTO sums FROM sums; UPDATE sums SET s = combine(s, s), id = id + 1
SELECT id, finalize(s), finalize(a), finalize(m) FROM sums
MERGE INTO sums USING (SELECT 2 AS id, sum(g) EXPORT_STATE AS s FROM facts) AS more USING (id) WHEN MATCHED THEN UPDATE SET s = combine(sums.s, more.s)
SELECT id, finalize(s) FROM sums
