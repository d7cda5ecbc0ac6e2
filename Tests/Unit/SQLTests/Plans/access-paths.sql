-- The parts of indexes that scans read
create extension pg_trgm
> CREATE EXTENSION
create table t (id integer primary key, a integer, b integer, s integer, u integer unique, flag boolean, v text, tags integer[], doc jsonb)
> CREATE TABLE
insert into t select i, i % 20, i / 15, nullif(i % 3, 2), nullif(i, i / 100 * 100), case when i <> 7 then i % 90 = 0 end, 'w' || i, array[0, 1 + i % 50], jsonb_build_object('x', i % 100) from generate_series(1, 300) i
> INSERT 0 300
create index on t (a, id)
> CREATE INDEX
create index on t (b)
> CREATE INDEX
create index on t (flag)
> CREATE INDEX
create index on t (v)
> CREATE INDEX
create index on t using gin (tags)
> CREATE INDEX
create index on t using gin (doc)
> CREATE INDEX
analyze t
> ANALYZE
-- Nulls and Booleans
explain (costs off, rules) select id from t where u is null order by id
> Index Only Scan using t_u_key on t
>   Index Cond: (u IS NULL)
> Rules: null_key
> EXPLAIN
select id from t where u is null order by id
> 100
> 200
> 300
explain (costs off, rules) select u from t where u > 297 order by u
> Index Only Scan using t_u_key on t
>   Index Cond: (u > 297)
> Rules: 
> EXPLAIN
select u from t where u > 297 order by u
> 298
> 299
explain (costs off, rules) select id from t where (u, s) is null
> Seq Scan on t
>   Filter: (ROW(u, s) IS NULL)
> Rules: 
> EXPLAIN
select id from t where (u, s) is null
> 200
explain (costs off, rules) select id from t where flag order by id
> Index Only Scan using t_flag_idx on t
>   Index Cond: flag
> Rules: boolean_key
> EXPLAIN
select id from t where flag order by id
> 90
> 180
> 270
explain (costs off, rules) select id from t where flag is not false order by id
> Sort
>   Sort Key: id
>   ->  Index Only Scan using t_flag_idx on t
>         Index Cond: (flag IS NOT FALSE)
> Rules: null_key, boolean_key, or_to_ranges
> EXPLAIN
select id from t where flag is not false order by id
> 7
> 90
> 180
> 270
-- Patterns
explain (costs off, rules) select v from t where v ~ '^w299?' and id < 292 order by v
> Index Only Scan using t_v_idx on t
>   Index Cond: (v ~ '^w299?'::text)
>   Shard Filter: (id < 292)
>   Filter: (v ~ '^w299?'::text)
> Rules: pattern_prefix
> EXPLAIN
select v from t where v ~ '^w299?' and id < 292 order by v
> w29
> w290
> w291
explain (costs off, rules) select v from t where starts_with(v, 'w30') order by v
> Index Only Scan using t_v_idx on t
>   Index Cond: starts_with(v, 'w30'::text)
>   Filter: starts_with(v, 'w30'::text)
> Rules: pattern_prefix
> EXPLAIN
select v from t where starts_with(v, 'w30') order by v
> w30
> w300
explain (costs off, rules) select id from t where v ~ '^w299|77' order by id
> Seq Scan on t
>   Filter: (v ~ '^w299|77'::text)
> Rules: 
> EXPLAIN
select id from t where v ~ '^w299|77' order by id
> 77
> 177
> 277
> 299
-- OR
explain (costs off, rules) select id from t where id = 9 or id = 4 or id = 9 order by id desc
> Index Scan Backward using t_pkey on t
>   Index Cond: ((id = 9) OR (id = 4) OR (id = 9))
> Rules: or_to_list
> EXPLAIN
select id from t where id = 9 or id = 4 or id = 9 order by id desc
> 9
> 4
explain (costs off, rules) select id from t where (a, id) in ((1, 21), (2, 22), (1, 22), (1, 21)) order by a, id
> Sort
>   Sort Key: a, id
>   ->  Index Scan using t_pkey on t
>         Index Cond: ((id = 21) OR (id = 22) OR (id = 22) OR (id = 21))
>         Filter: (((a = 1) AND (id = 21)) OR ((a = 2) AND (id = 22)) OR ((a = 1) AND (id = 22)) OR ((a = 1) AND (id = 21)))
> Rules: or_to_list
> EXPLAIN
select id from t where (a, id) in ((1, 21), (2, 22), (1, 22), (1, 21)) order by a, id
> 21
> 22
explain (costs off, rules) select id from t where id < 3 or id between 2 and 4 or id = 200 order by id desc
> Index Scan Backward using t_pkey on t
>   Index Cond: ((id < 3) OR ((id >= 2) AND (id <= 4)) OR (id = 200))
> Rules: or_to_ranges
> EXPLAIN
select id from t where id < 3 or id between 2 and 4 or id = 200 order by id desc
> 200
> 4
> 3
> 2
> 1
explain (costs off, rules) select id from t where (a, id) > (3, 270) order by a, id limit 3
> Limit
>   ->  Index Only Scan using t_a_id_idx on t
>         Index Cond: ((a > 3) OR ((a = 3) AND (id > 270)))
>         Filter: (a >= 3)
> Rules: or_to_ranges
> EXPLAIN
select id from t where (a, id) > (3, 270) order by a, id limit 3
> 283
> 4
> 24
explain (costs off, rules) select id from t where a < 3 or (a = 3 and id < 10) order by a desc, id desc limit 3
> Limit
>   ->  Index Only Scan Backward using t_a_id_idx on t
>         Index Cond: ((a < 3) OR ((a = 3) AND (id < 10)))
> Rules: or_to_ranges
> EXPLAIN
select id from t where a < 3 or (a = 3 and id < 10) order by a desc, id desc limit 3
> 3
> 282
> 262
explain (costs off, rules) select id from t where id = 5 or v = 'w6' or doc @> '{"x": 5}' order by id
> Sort
>   Sort Key: id
>   ->  Bitmap Heap Scan on t
>         Recheck Cond: ((id = 5) OR (v = 'w6'::text) OR (doc @> '{"x": 5}'::jsonb))
>         ->  BitmapOr
>               ->  Bitmap Index Scan on t_pkey
>                     Index Cond: (id = 5)
>               ->  Bitmap Index Scan on t_v_idx
>                     Index Cond: (v = 'w6'::text)
>               ->  Bitmap Index Scan on t_doc_idx
>                     Index Cond: (doc @> '{"x": 5}'::jsonb)
> Rules: index_union
> EXPLAIN
select id from t where id = 5 or v = 'w6' or doc @> '{"x": 5}' order by id
> 5
> 6
> 105
> 205
explain (costs off, rules) select id from t where id = 5 or id + a = 12 order by id
> Seq Scan on t
>   Shard Filter: ((id = 5) OR ((id + a) = 12))
> Rules: 
> EXPLAIN
select id from t where id = 5 or id + a = 12 order by id
> 5
> 6
-- Intersections
explain (costs off, rules) select id, v from t where a = 3 and b = 4
> Bitmap Heap Scan on t
>   Recheck Cond: ((a = 3) AND (b = 4))
>   ->  BitmapAnd
>         ->  Bitmap Index Scan on t_a_id_idx
>               Index Cond: (a = 3)
>         ->  Bitmap Index Scan on t_b_idx
>               Index Cond: (b = 4)
> Rules: index_intersection
> EXPLAIN
select id, v from t where a = 3 and b = 4
> 63|w63
-- Inverted indexes
explain (costs off, rules) select id from t where tags @> '{0, 8}' order by id
> Sort
>   Sort Key: id
>   ->  Index Scan using t_tags_idx on t
>         Index Cond: (tags @> '{0,8}'::integer[])
> Rules: 
> EXPLAIN
select id from t where tags @> '{0, 8}' order by id
> 7
> 57
> 107
> 157
> 207
> 257
explain (costs off, rules) select id from t where doc @@ '$.x == 3' order by id
> Sort
>   Sort Key: id
>   ->  Index Scan using t_doc_idx on t
>         Index Cond: (doc @@ '($."x" == 3)'::jsonpath)
> Rules: 
> EXPLAIN
select id from t where doc @@ '$.x == 3' order by id
> 3
> 103
> 203
select count(*) from t where doc @@ '!($.x == 3)'
> 297
select count(*) from t where doc @? '$.x == 3'
> 300
-- A row is changed once, although it moves to the other branch
explain (costs off, rules) update t set u = u + 1000, v = 'w2' where u = 1 or v = 'w2' returning id, u
> Update on t
>   ->  Bitmap Heap Scan on t
>         Recheck Cond: ((u = 1) OR (v = 'w2'::text))
>         ->  BitmapOr
>               ->  Bitmap Index Scan on t_u_key
>                     Index Cond: (u = 1)
>               ->  Bitmap Index Scan on t_v_idx
>                     Index Cond: (v = 'w2'::text)
> Rules: index_union
> EXPLAIN
update t set u = u + 1000, v = 'w2' where u = 1 or v = 'w2' returning id, u
> 1|1001
> 2|1002
> UPDATE 2
-- Several lists, and skipped columns
create table k as select id, s, a, v from t
create index on k (s desc, id)
> CREATE INDEX
create index on k ((a % 2), v)
> CREATE INDEX
analyze k
> ANALYZE
explain (costs off, rules) select id from k where s in (0, 1) and id in (3, 4, 5) order by id
> Sort
>   Sort Key: id
>   ->  Index Only Scan using k_s_id_idx on k
>         Index Cond: ((s = ANY ('{0,1}'::integer[])) AND (id = ANY ('{3,4,5}'::integer[])))
> Rules: list_product
> EXPLAIN
select id from k where s in (0, 1) and id in (3, 4, 5) order by id
> 3
> 4
explain (costs off, rules) select s, id from k where id between 3 and 6 order by s desc, id
> Index Only Scan using k_s_id_idx on k
>   Index Cond: ((id >= 3) AND (id <= 6))
>   Skipped Key: s
> Rules: skip_scan
> EXPLAIN
select s, id from k where id between 3 and 6 order by s desc, id
> NULL|5
> 1|4
> 0|3
> 0|6
explain (costs off, rules) select id from k where v = 'w9'
> Seq Scan on k
>   Shard Filter: (v = 'w9'::text)
> Rules: 
> EXPLAIN
select id from k where v = 'w9'
> 9
explain (costs off, rules) select id from k where (s, id) in ((0, 3), (1, 4), (1, 6)) order by id
> Sort
>   Sort Key: id
>   ->  Index Only Scan using k_s_id_idx on k
>         Index Cond: (((s = 0) AND (id = 3)) OR ((s = 1) AND (id = 4)) OR ((s = 1) AND (id = 6)))
> Rules: or_to_list
> EXPLAIN
select id from k where (s, id) in ((0, 3), (1, 4), (1, 6)) order by id
> 3
> 4
-- There are far more values than the statistics say
insert into k select 5, i from generate_series(10, 200) i
> INSERT 0 191
select count(*), sum(s) from k where id = 5
> 192|20055
-- Partial indexes
create index on k (v) where a in (1, 2, 3)
> CREATE INDEX
explain (costs off, rules) select id from k where v = 'w21' and (a = 1 or a = 3)
> Index Scan using k_v_idx on k
>   Index Cond: (v = 'w21'::text)
>   Filter: ((a = 1) OR (a = 3))
> Rules: 
> EXPLAIN
select id from k where v = 'w21' and (a = 1 or a = 3)
> 21
explain (costs off, rules) select id from k where v = 'w24' and a in (3, 4)
> Seq Scan on k
>   Shard Filter: ((v = 'w24'::text) AND (a = ANY ('{3,4}'::integer[])))
> Rules: 
> EXPLAIN
select id from k where v = 'w24' and a in (3, 4)
> 24
-- The nearest texts, followed by those that the index does not have
create table n (name text)
> CREATE TABLE
insert into n values ('harbour'), (null), ('the old harbour wall'), (''), ('arbour'), ('harp')
> INSERT 0 6
create index on n using gist (name gist_trgm_ops)
> CREATE INDEX
explain (costs off, rules) select name from n order by name <-> 'harbour' limit 9
> Limit
>   ->  Index Scan using n_name_idx on n
>         Order By: (name <-> 'harbour'::text)
> Rules: nearest_first
> EXPLAIN
select name from n order by name <-> 'harbour' limit 9
> harbour
> arbour
> the old harbour wall
> harp
> 
> NULL
explain (costs off, rules) select name from n order by name <-> 'harbour' desc limit 1
> Limit
>   ->  Sort
>         Sort Key: (name <-> 'harbour'::text) DESC
>         ->  Seq Scan on n
> Rules: 
> EXPLAIN
select name from n order by name <-> 'harbour' desc limit 1
> NULL
