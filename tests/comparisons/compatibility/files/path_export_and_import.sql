ATTACH ':memory:' AS one; ATTACH ':memory:' AS two; USE one
CREATE TABLE t AS SELECT range AS x FROM range(4)
EXPORT DATABASE '{dir}/out'
USE two
IMPORT DATABASE '{dir}/out'
FROM two.t
error: FROM memory.t
