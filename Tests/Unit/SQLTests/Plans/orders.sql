-- Orders and limits. Scripts/orders.sql has results that PostgreSQL has confirmed.
create table t (id int primary key, k int not null, g int, h int, v text, tags int[]); create index on t (k); create index on t (g); create index on t (h, k); create index on t (lower(v))
> CREATE TABLE
> CREATE INDEX
> CREATE INDEX
> CREATE INDEX
> CREATE INDEX
insert into t select i, i * 7 % 500, nullif(i % 301, 0), i % 3, 'V' || i, array[i] from generate_series(1, 2000) i; analyze t; create sequence s
> INSERT 0 2000
> ANALYZE
> CREATE SEQUENCE
-- The orders of an index.
explain (costs off, rules) select * from t where h = 1 order by h, k desc, id desc, v limit 3
> Limit
>   ->  Index Scan Backward using t_h_k_idx on t
>         Index Cond: (h = 1)
> Rules: 
> EXPLAIN
explain (costs off, rules) select * from t order by lower(v) limit 3
> Limit
>   ->  Index Scan using t_lower_idx on t
> Rules: 
> EXPLAIN
explain (costs off, rules) select * from t order by k limit 3 offset 1900
> Limit
>   ->  Sort
>         Sort Key: k
>         ->  Seq Scan on t
> Rules: 
> EXPLAIN
-- incremental_sort
explain (costs off, rules) select * from t order by k, id desc limit 3
> Limit
>   ->  Incremental Sort
>         Sort Key: k, id DESC
>         Presorted Key: k
>         ->  Index Scan using t_k_idx on t
> Rules: incremental_sort
> EXPLAIN
explain (costs off, rules) select * from t order by g nulls first, v limit 3
> Limit
>   ->  Sort
>         Sort Key: g NULLS FIRST, v
>         ->  Seq Scan on t
> Rules: 
> EXPLAIN
-- min_max_by_index
explain (costs off, rules) select min(id), max(g) from t
> Nested Loop
>   ->  Aggregate
>         ->  Limit
>               ->  Seq Scan on t
>   ->  Aggregate
>         ->  Limit
>               ->  Index Only Scan Backward using t_g_idx on t
>                     Index Cond: (g IS NOT NULL)
> Rules: min_max_by_index, null_key
> EXPLAIN
explain (costs off, rules) select (select max(k) from t where h = x) from generate_series(1, 2) x
> Function Scan on generate_series
>   SubPlan
>     ->  Aggregate
>           ->  Limit
>                 ->  Index Only Scan Backward using t_h_k_idx on t
>                       Index Cond: (t.h = x.x)
> Rules: min_max_by_index
> EXPLAIN
explain (costs off, rules) select max(id), count(*) from t
> Aggregate
>   ->  Seq Scan on t
>         Shard Aggregate: max(id), count(*)
> Rules: 
> EXPLAIN
explain (costs off, rules) select max(id) from t where random() < 0.5
> Aggregate
>   ->  Seq Scan on t
>         Filter: (random() < '0.5'::double precision)
> Rules: 
> EXPLAIN
-- merge_append
explain (costs off, rules) select k from t union all select -id from t order by 1 limit 3
> Limit
>   ->  Merge Append
>         Sort Key: k
>         ->  Index Only Scan using t_k_idx on t
>         ->  Sort
>               Sort Key: (- id)
>               ->  Seq Scan on t
> Rules: merge_append
> EXPLAIN
explain (costs off, rules) select k, nextval('s') from t union all select g, 0 from t order by 1 limit 3
> Limit
>   ->  Sort
>         Sort Key: k
>         ->  Append
>               ->  Seq Scan on t
>               ->  Seq Scan on t
> Rules: 
> EXPLAIN
-- sorted_grouping
explain (costs off, rules) select a.id, a.v, count(b.id) from t a left join t b on b.k = a.id group by a.id order by a.id desc limit 3
> Limit
>   ->  GroupAggregate
>         Group Key: a.id, a.v
>         Presorted Key: a.id
>         ->  Index Left Join
>               Join Cond: (a.id = b.k)
>               ->  Index Scan Backward using t_pkey on t a
>               ->  Index Only Scan using t_k_idx on t b
>                     Index Cond: (b.k = ANY ("batch keys"))
> Rules: ordered_join, sorted_grouping
> EXPLAIN
explain (costs off, rules) select distinct v, k from t order by k limit 3
> Limit
>   ->  Unique
>         Key: v, k
>         ->  Incremental Sort
>               Sort Key: k, v
>               Presorted Key: k
>               ->  Index Scan using t_k_idx on t
> Rules: incremental_sort, sorted_grouping
> EXPLAIN
explain (costs off, rules) select k from t union select g from t order by 1 limit 3
> Limit
>   ->  Unique
>         Key: k
>         ->  Merge Append
>               Sort Key: k
>               ->  Index Only Scan using t_k_idx on t
>               ->  Index Only Scan using t_g_idx on t
> Rules: merge_append, sorted_grouping
> EXPLAIN
explain (costs off, rules) select k from t group by k order by count(*) limit 3
> Limit
>   ->  Sort
>         Sort Key: count(*)
>         ->  HashAggregate
>               Group Key: k
>               ->  Seq Scan on t
>                     Shard Aggregate: count(*)
> Rules: 
> EXPLAIN
explain (costs off, rules) select h, max(v) from t group by h order by h limit 3
> Limit
>   ->  Sort
>         Sort Key: h
>         ->  HashAggregate
>               Group Key: h
>               ->  Seq Scan on t
> Rules: 
> EXPLAIN
-- limit_below_join
explain (costs off, rules) select * from t a left join t b on b.k = a.id order by a.v limit 3 offset 2
> Limit
>   ->  Sort
>         Sort Key: a.v
>         ->  Index Left Join
>               Join Cond: (a.id = b.k)
>               ->  Limit
>                     ->  Sort
>                           Sort Key: a.v
>                           ->  Seq Scan on t a
>               ->  Index Scan using t_k_idx on t b
>                     Index Cond: (b.k = ANY ("batch keys"))
> Rules: limit_below_join
> EXPLAIN
explain (costs off, rules) select * from t a left join t b on b.k = a.id where b.v is null order by a.v limit 3
> Limit
>   ->  Sort
>         Sort Key: a.v
>         ->  Hash Left Join
>               Join Cond: (a.id = b.k)
>               Filter: (b.v IS NULL)
>               ->  Seq Scan on t a
>               ->  Seq Scan on t b
> Rules: 
> EXPLAIN
-- limit_per_list_value
drop index t_k_idx
> DROP INDEX
explain (costs off, rules) select * from t where h in (0, 1) order by k limit 3
> Limit
>   ->  Sort
>         Sort Key: k
>         ->  Nested Loop
>               ->  Unique
>                     Key: key
>                     ->  Function Scan on unnest
>               ->  Limit
>                     ->  Index Scan using t_h_k_idx on t
>                           Index Cond: (h = key)
>                           Filter: (h = ANY ('{0,1}'::integer[]))
> Rules: limit_per_list_value
> EXPLAIN
explain (costs off, rules) select * from t where h in (0, 1) order by k limit 3 for update skip locked
> Limit
>   ->  LockRows
>         ->  Sort
>               Sort Key: k
>               ->  Seq Scan on t
>                     Filter: (h = ANY ('{0,1}'::integer[]))
> Rules: 
> EXPLAIN
-- limit_from_rank
explain (analyze, costs off, timing off, summary off, rules) select * from (select dense_rank() over (order by g) n from t) x where n <= 2
> WindowAgg (actual rows=14 loops=1)
>   Filter: (dense_rank() <= '2'::bigint)
>   ->  Index Only Scan using t_g_idx on t (actual rows=16 loops=1)
> Rules: limit_from_rank
> EXPLAIN
explain (analyze, costs off, timing off, summary off, rules) select * from (select v, row_number() over (order by id) n from t) x where n <= 3
> Limit (actual rows=3 loops=1)
>   Filter: (row_number() <= '3'::bigint)
>   ->  WindowAgg (actual rows=3 loops=1)
>         ->  Seq Scan on t (actual rows=3 loops=1)
> Rules: limit_from_rank
> EXPLAIN
explain (costs off, rules) select * from (select v, row_number() over (partition by h order by id) n from t) x where n <= 3
> WindowAgg
>   Filter: (row_number() <= '3'::bigint)
>   ->  Sort
>         Sort Key: t.h, t.id
>         ->  Seq Scan on t
> Rules: 
> EXPLAIN
-- A window stops early, although the filter above it asks for whole batches.
explain (analyze, costs off, timing off, summary off) select * from (select id, sum(id) over (order by id rows 1 preceding) n from t) x where n > 0 limit 1000
> Limit (actual rows=1000 loops=1)
>   ->  WindowAgg (actual rows=1000 loops=1)
>         Filter: (sum(t.id) > '0'::bigint)
>         ->  Seq Scan on t (actual rows=1027 loops=1)
> EXPLAIN
-- defer_projections
explain (costs off, rules) select * from (select v, md5(v) from t) x order by v limit 3
> Limit
>   ->  Sort
>         Sort Key: t.v
>         ->  Seq Scan on t
> Rules: defer_projections
> EXPLAIN
explain (costs off, rules) select * from (select v, nextval('s') from t) x order by v limit 3
> Limit
>   ->  Sort
>         Sort Key: t.v
>         ->  Seq Scan on t
> Rules: 
> EXPLAIN
-- expand_function_in_place
explain (costs off, rules) select x from t, unnest(tags) x where x > 5
> ProjectSet
>   Filter: (unnest(t.tags) > 5)
>   ->  Seq Scan on t
> Rules: expand_function_in_place
> EXPLAIN
explain (costs off, rules) select x from t left join unnest(tags) x on true
> Nested Loop Left Join
>   ->  Seq Scan on t
>   ->  Function Scan on unnest
> Rules: 
> EXPLAIN
