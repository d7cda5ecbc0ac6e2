create table a (id int primary key, g int, n numeric, v text)
> CREATE TABLE
create table b (id int primary key, g int, n numeric, u int unique deferrable)
> CREATE TABLE
insert into a select i, i % 100, round(i % 5, i % 2), 'V' || i from generate_series(1, 300) i
> INSERT 0 300
insert into b select i, nullif(i % 100, 0), round(i % 5, i % 2), i from generate_series(1, 200) i
> INSERT 0 200
create index on a (lower(v))
> CREATE INDEX
create index on b (g)
> CREATE INDEX
analyze
> ANALYZE
-- Each rule has statements to which it applies, and last one to which it must not.
-- reduce_outer_join
explain (costs off, rules) select a.id from a full join b on b.id = a.id where b.g = 5 and a.n = 0 order by 1
> Sort
>   Sort Key: a.id
>   ->  Index Join
>         Join Cond: (b.id = a.id)
>         ->  Index Only Scan using b_g_idx on b
>               Index Cond: (b.g = 5)
>         ->  Index Scan using a_pkey on a
>               Index Cond: (a.id = ANY ("batch keys"))
>               Filter: (a.n = '0'::numeric)
> Rules: reduce_outer_join
> EXPLAIN
select a.id from a full join b on b.id = a.id where b.g = 5 and a.n = 0 order by 1
> 5
> 105
explain (costs off, rules) select count(*) from a left join b on b.id = a.id where coalesce(b.g, 5) = 5
> Aggregate
>   ->  Hash Left Join
>         Join Cond: (a.id = b.id)
>         Filter: (COALESCE(b.g, 5) = 5)
>         ->  Seq Scan on a
>         ->  Seq Scan on b
> Rules: 
> EXPLAIN
select count(*) from a left join b on b.id = a.id where coalesce(b.g, 5) = 5
> 104
-- left_join_to_anti_join
explain (costs off, rules) select count(*) from a left join b on b.g = a.g where b.id is null
> Aggregate
>   ->  Hash Anti Join
>         Join Cond: (a.g = b.g)
>         ->  Seq Scan on a
>         ->  Seq Scan on b
> Rules: left_join_to_anti_join
> EXPLAIN
select count(*) from a left join b on b.g = a.g where b.id is null
> 3
explain (costs off, rules) select count(*) from a left join b on b.id = a.id where b.g is null
> Aggregate
>   ->  Hash Left Join
>         Join Cond: (a.id = b.id)
>         Filter: (b.g IS NULL)
>         ->  Seq Scan on a
>         ->  Seq Scan on b
> Rules: 
> EXPLAIN
select count(*) from a left join b on b.id = a.id where b.g is null
> 102
-- remove_left_join
explain (costs off, rules) select count(*) from a left join b on b.id = a.g left join (select g, count(*) from b group by g) t on t.g = b.g
> Aggregate
>   ->  Seq Scan on a
>         Shard Aggregate: count(*)
> Rules: remove_left_join
> EXPLAIN
select count(*) from a left join b on b.id = a.g left join (select g, count(*) from b group by g) t on t.g = b.g
> 300
explain (costs off, rules) select count(*) from a left join b on b.u = a.g
> Aggregate
>   ->  Hash Left Join
>         Join Cond: (a.g = b.u)
>         ->  Seq Scan on a
>         ->  Seq Scan on b
> Rules: 
> EXPLAIN
select count(*) from a left join b on b.u = a.g
> 300
-- derive_constants, push_into_groups
explain (costs off, rules) select id, b.g from a full join b using (id) where id = 250
> Hash Full Join
>   Join Cond: (a.id = b.id)
>   Filter: (COALESCE(a.id, b.id) = 250)
>   ->  Index Scan using a_pkey on a
>         Index Cond: (a.id = 250)
>   ->  Index Scan using b_pkey on b
>         Index Cond: (b.id = 250)
> Rules: derive_constants
> EXPLAIN
select id, b.g from a full join b using (id) where id = 250
> 250|NULL
explain (costs off, rules) select t.* from a left join (select g, count(*) from b group by g) t on t.g = a.id where a.id = 5
> Hash Left Join
>   Join Cond: (a.id = b.g)
>   ->  Index Scan using a_pkey on a
>         Index Cond: (a.id = 5)
>   ->  HashAggregate
>         Group Key: b.g
>         ->  Index Only Scan using b_g_idx on b
>               Index Cond: (b.g = 5)
>               Shard Aggregate: count(*)
> Rules: derive_constants, push_into_groups
> EXPLAIN
select t.* from a left join (select g, count(*) from b group by g) t on t.g = a.id where a.id = 5
> 5|2
explain (costs off, rules) select count(*), count(b.g) from a left join b on b.id = a.id and b.id = 5
> Aggregate
>   ->  Hash Left Join
>         Join Cond: (a.id = b.id)
>         ->  Seq Scan on a
>         ->  Index Scan using b_pkey on b
>               Index Cond: (b.id = 5)
> Rules: 
> EXPLAIN
select count(*), count(b.g) from a left join b on b.id = a.id and b.id = 5
> 300|1
explain (costs off, rules) select * from (select n, count(*) from b group by n) t where n::text = '1.0'
> HashAggregate
>   Group Key: b.n
>   Filter: ((b.n)::text = '1.0'::text)
>   ->  Seq Scan on b
>         Shard Aggregate: count(*)
> Rules: 
> EXPLAIN
select * from (select n, count(*) from b group by n) t where n::text = '1.0'
> 1.0|40
-- push_into_set_operation, prune_unused_results
explain (costs off, rules) select id from (select id, n from a union all select g, n from b) t where id = 5
> Append
>   ->  Index Scan using a_pkey on a
>         Index Cond: (a.id = 5)
>   ->  Index Only Scan using b_g_idx on b
>         Index Cond: (b.g = 5)
> Rules: prune_unused_results, push_into_set_operation
> EXPLAIN
select id from (select id, n from a union all select g, n from b) t where id = 5
> 5
> 5
> 5
explain (costs off, rules) select a.id from a join (select id from a union all select id from b) t on t.id = a.g where a.id = 5
> Index Join
>   Join Cond: (a.g = id)
>   ->  Index Scan using a_pkey on a
>         Index Cond: (a.id = 5)
>   ->  Append
>         ->  Index Scan using a_pkey on a
>               Index Cond: (a.id = ANY ("batch keys"))
>         ->  Index Scan using b_pkey on b
>               Index Cond: (b.id = ANY ("batch keys"))
> Rules: push_into_set_operation, subplan_lookup
> EXPLAIN
select a.id from a join (select id from a union all select id from b) t on t.id = a.g where a.id = 5
> 5
> 5
explain (costs off, rules) select count(*) from (select g, n from a except select 0, 0) t where 100 / g > 30
> Aggregate
>   ->  HashSetOp Except
>         Filter: ((100 / g) > 30)
>         ->  Seq Scan on a
>         ->  Result
> Rules: 
> EXPLAIN
select count(*) from (select g, n from a except select 0, 0) t where 100 / g > 30
> 3
-- push_into_window
explain (costs off, rules) select * from (select id, g, row_number() over (partition by g order by id) from b) t where g = 5 and id > 5
> WindowAgg
>   Filter: (b.id > 5)
>   ->  Index Only Scan using b_g_idx on b
>         Index Cond: (b.g = 5)
> Rules: push_into_window
> EXPLAIN
select * from (select id, g, row_number() over (partition by g order by id) from b) t where g = 5 and id > 5
> 105|5|2
-- push_into_distinct
explain (costs off, rules) select * from (select distinct on (g) g, id from b order by g, id) t where g = 5 and id > 5
> Unique
>   Key: b.g
>   Filter: (b.id > 5)
>   ->  Index Only Scan using b_g_idx on b
>         Index Cond: (b.g = 5)
> Rules: push_into_distinct
> EXPLAIN
select * from (select distinct on (g) g, id from b order by g, id) t where g = 5 and id > 5
-- push_into_project_set
explain (costs off, rules) select * from (select id, generate_series(1, g) i from a) t where id = 5 and i = 2
> ProjectSet
>   Filter: (generate_series(1, a.g) = 2)
>   ->  Index Scan using a_pkey on a
>         Index Cond: (a.id = 5)
> Rules: push_into_project_set
> EXPLAIN
select * from (select id, generate_series(1, g) i from a) t where id = 5 and i = 2
> 5|2
-- push_into_computed_column
explain (costs off, rules) select id from (select id, lower(v) login from a) t where login = 'v5'
> Index Scan using a_lower_idx on a
>   Index Cond: (lower(a.v) = 'v5'::text)
> Rules: push_into_computed_column
> EXPLAIN
select id from (select id, lower(v) login from a) t where login = 'v5'
> 5
create view guarded with (security_barrier) as select 100 / g as ratio from a where id in (select g from b)
> CREATE VIEW
explain (costs off, rules) select * from guarded where ratio = 50
> Index Join
>   Join Cond: (b.g = a.id)
>   Filter: ((100 / a.g) = 50)
>   ->  Unique
>         Key: b.g
>         ->  Seq Scan on b
>   ->  Index Scan using a_pkey on a
>         Index Cond: (a.id = ANY ("batch keys"))
> Rules: subquery_to_semi_join, distinct_semi_join
> EXPLAIN
select * from guarded where ratio = 50
> 50
-- Below a barrier, a subquery is not joined if that would hide an index from a condition above.
create view listed with (security_barrier) as select * from a where id in (select g from b)
> CREATE VIEW
explain (costs off, rules) select id from listed where lower(v) = 'v5'
> Index Scan using a_lower_idx on a
>   Index Cond: (lower(a.v) = 'v5'::text)
>   Filter: (SubPlan)
>   InitPlan
>     ->  Seq Scan on b
> Rules: 
> EXPLAIN
-- pull_up_join
explain (costs off, rules) select a.id from a join (select x.id + 1 as next from b x join b y on y.id = x.g) t on t.next = a.id where a.v = 'V5'
> Index Join
>   Join Cond: (x.g = y.id)
>   ->  Hash Join
>         Join Cond: ((x.id + 1) = a.id)
>         ->  Seq Scan on b x
>         ->  Seq Scan on a
>               Shard Filter: (a.v = 'V5'::text)
>   ->  Index Scan using b_pkey on b y
>         Index Cond: (y.id = ANY ("batch keys"))
> Rules: pull_up_join
> EXPLAIN
select a.id from a join (select x.id + 1 as next from b x join b y on y.id = x.g) t on t.next = a.id where a.v = 'V5'
> 5
-- pull_up_lateral
explain (costs off, rules) select count(z) from a left join lateral (select a.n + 1 z, b.id from b) t on t.id = a.id
> Aggregate
>   ->  Hash Left Join
>         Join Cond: (a.id = b.id)
>         ->  Seq Scan on a
>         ->  Seq Scan on b
> Rules: pull_up_lateral
> EXPLAIN
select count(z) from a left join lateral (select a.n + 1 z, b.id from b) t on t.id = a.id
> 200
explain (costs off, rules) select count(z) from a left join lateral (select a.n + 1 z, b.id from b where b.id >= a.g order by id limit 1) t on t.id = a.id
> Aggregate
>   ->  Nested Loop Left Join
>         Join Filter: (b.id = a.id)
>         ->  Seq Scan on a
>         ->  Limit
>               ->  Index Scan using b_pkey on b
>                     Index Cond: (b.id >= a.g)
> Rules: 
> EXPLAIN
select count(z) from a left join lateral (select a.n + 1 z, b.id from b where b.id >= a.g order by id limit 1) t on t.id = a.id
> 99
-- fold_single_row
explain (costs off, rules) select id from a, abs(-3) q where id < q order by 1
> Index Scan using a_pkey on a
>   Index Cond: (a.id < 3)
> Rules: fold_single_row, push_into_computed_column
> EXPLAIN
select id from a, abs(-3) q where id < q order by 1
> 1
> 2
explain (costs off, rules) select count(distinct r) from a, random() r
> Aggregate
>   ->  Nested Loop
>         ->  Seq Scan on a
>         ->  Function Scan on random
> Rules: 
> EXPLAIN
select count(distinct r) from a, random() r
> 1
-- subquery_to_semi_join
explain (costs off, rules) select count(*) from a where exists (select from b where b.id = 7 and a.id between b.g and b.g + 1)
> Aggregate
>   ->  Nested Loop
>         ->  Index Scan using b_pkey on b
>               Index Cond: (b.id = 7)
>         ->  Index Scan using a_pkey on a
>               Index Cond: ((a.id >= b.g) AND (a.id <= (b.g + 1)))
> Rules: subquery_to_semi_join, distinct_semi_join, parameterized_scan
> EXPLAIN
select count(*) from a where exists (select from b where b.id = 7 and a.id between b.g and b.g + 1)
> 2
explain (costs off, rules) select count(b.id) from a left join b on b.id = a.id and b.id in (select g from b where g = 5)
> Aggregate
>   ->  Hash Left Join
>         Join Cond: (a.id = b.id)
>         ->  Seq Scan on a
>         ->  Index Join
>               Join Cond: (b.g = b.id)
>               ->  Unique
>                     Key: b.g
>                     ->  Index Only Scan using b_g_idx on b
>                           Index Cond: (b.g = 5)
>               ->  Index Scan using b_pkey on b
>                     Index Cond: (b.id = ANY ("batch keys"))
> Rules: subquery_to_semi_join, distinct_semi_join
> EXPLAIN
select count(b.id) from a left join b on b.id = a.id and b.id in (select g from b where g = 5)
> 1
explain (costs off, rules) update a set v = v where id in (select id from b where g = 5)
> Update on a
>   ->  Index Join
>         Join Cond: (b.id = a.id)
>         ->  Unique
>               Key: b.id
>               ->  Index Only Scan using b_g_idx on b
>                     Index Cond: (b.g = 5)
>         ->  Index Scan using a_pkey on a
>               Index Cond: (a.id = ANY ("batch keys"))
>   InitPlan
>     ->  Index Only Scan using b_g_idx on b
>           Index Cond: (b.g = 5)
> Rules: subquery_to_semi_join, distinct_semi_join
> EXPLAIN
update a set v = v where id in (select id from b where g = 5)
> UPDATE 2
explain (costs off, rules) delete from a where g not in (select g from b)
> Delete on a
>   ->  Seq Scan on a
>         Filter: (NOT (SubPlan))
>         InitPlan
>           ->  Seq Scan on b
> Rules: 
> EXPLAIN
delete from a where g not in (select g from b)
> DELETE 0
-- subquery_to_grouped_join, hash_correlated_rows
explain (costs off, rules) select count(*) from a where g = 1 or exists (select from b where b.id = a.id and b.g = 5)
> Aggregate
>   ->  Seq Scan on a
>         Filter: ((a.g = 1) OR (SubPlan))
>         SubPlan
>           ->  Hashed Rows
>                 Hash Cond: (b.id = a.id)
>                 ->  Index Scan using b_pkey on b
>                       Index Cond: (b.id = a.id)
>                       Filter: (b.g = 5)
>                 ->  Index Only Scan using b_g_idx on b
>                       Index Cond: (b.g = 5)
> Rules: hash_correlated_rows
> EXPLAIN
select count(*) from a where g = 1 or exists (select from b where b.id = a.id and b.g = 5)
> 5
explain (costs off, rules) select count(*) from b where (select count(*) from a where a.g = b.g) = 0
> Aggregate
>   ->  Hash Left Join
>         Join Cond: (b.g = a.g)
>         Filter: (COALESCE(count(*), '0'::bigint) = '0'::bigint)
>         ->  Seq Scan on b
>         ->  HashAggregate
>               Group Key: a.g
>               ->  Seq Scan on a
>                     Shard Aggregate: count(*)
> Rules: subquery_to_grouped_join
> EXPLAIN
select count(*) from b where (select count(*) from a where a.g = b.g) = 0
> 2
explain (costs off, rules) select count(*) from b where (select sum(100 / a.g) from a where a.g = b.g) > 9
> Aggregate
>   ->  Seq Scan on b
>         Filter: ((SubPlan) > '9'::bigint)
>         SubPlan
>           ->  Aggregate
>                 ->  Hashed Rows
>                       Hash Cond: (a.g = b.g)
>                       ->  Seq Scan on a
>                             Shard Filter: (a.g = b.g)
>                       ->  Seq Scan on a
> Rules: hash_correlated_rows
> EXPLAIN
select count(*) from b where (select sum(100 / a.g) from a where a.g = b.g) > 9
> 50
-- run_subquery_once, subquery_as_list
explain (costs off, rules) update a set v = v where id = (select id from a order by id limit 1 for update skip locked) returning id
> Update on a
>   ->  Index Scan using a_pkey on a
>         Index Cond: (id = (SubPlan))
>         InitPlan
>           ->  Limit
>                 ->  LockRows
>                       ->  Seq Scan on a
> Rules: run_subquery_once
> EXPLAIN
update a set v = v where id = (select id from a order by id limit 1 for update skip locked) returning id
> 1
> UPDATE 1
explain (costs off, rules) update a set v = v where id in (select id from a order by id limit 2 for update skip locked) returning id
> Update on a
>   ->  Index Scan using a_pkey on a
>         Index Cond: (id = ANY ((SubPlan)))
>         InitPlan
>           ->  Limit
>                 ->  LockRows
>                       ->  Seq Scan on a
> Rules: subquery_as_list, run_subquery_once
> EXPLAIN
update a set v = v where id in (select id from a order by id limit 2 for update skip locked) returning id
> 1
> 2
> UPDATE 2
explain (costs off, rules) update a set v = v where (id, g) in (select id, g from a order by id limit 2 for update skip locked)
> Update on a
>   ->  Index Join
>         Join Cond: (id = id) AND (g = g)
>         ->  Unique
>               Key: id, g
>               ->  CTE Scan on subquery
>                     CTE subquery
>                       ->  Limit
>                             ->  LockRows
>                                   ->  Seq Scan on a
>         ->  Index Scan using a_pkey on a
>               Index Cond: (id = ANY ("batch keys"))
>   InitPlan
>     ->  CTE Scan on subquery
> Rules: run_subquery_once, subquery_to_semi_join, distinct_semi_join
> EXPLAIN
update a set v = v where (id, g) in (select id, g from a order by id limit 2 for update skip locked)
> UPDATE 2
explain (costs off, rules) select count(*) from a where id = (select a.g + floor(random())::int)
> Aggregate
>   ->  Seq Scan on a
>         Filter: (id = (SubPlan))
>         SubPlan
>           ->  Result
> Rules: 
> EXPLAIN
select count(*) from a where id = (select a.g + floor(random())::int)
> 99
-- inline_common_table
explain (costs off, rules) with t as not materialized (select * from a) select y.v from t x join t y on y.id = x.g where x.id = 105
> Index Join
>   Join Cond: (a.g = a.id)
>   ->  Index Scan using a_pkey on a
>         Index Cond: (a.id = 105)
>   ->  Index Scan using a_pkey on a
>         Index Cond: (a.id = ANY ("batch keys"))
> Rules: inline_common_table
> EXPLAIN
with t as not materialized (select * from a) select y.v from t x join t y on y.id = x.g where x.id = 105
> V5
explain (costs off, rules) with t as materialized (select * from a) select v from t where id = 5
> CTE Scan on t
>   Filter: (t.id = 5)
>   CTE t
>     ->  Seq Scan on a
> Rules: 
> EXPLAIN
with t as materialized (select * from a) select v from t where id = 5
> V5
-- inline_scalar_function
create function difference(x float8) returns float8 language sql as 'select x - x'
> CREATE FUNCTION
explain (costs off, rules) select count(*) from a where difference(g) = 0
> Aggregate
>   ->  Seq Scan on a
>         Filter: ((g - g) = '0'::double precision)
>         Shard Aggregate: count(*)
> Rules: inline_scalar_function
> EXPLAIN
select count(*) from a where difference(g) = 0
> 300
explain (costs off, rules) select count(*) from a where difference(random()) = 0
> Aggregate
>   ->  Seq Scan on a
>         Filter: (difference(random()) = '0'::double precision)
> Rules: 
> EXPLAIN
select count(*) from a where difference(random()) = 0
> 300
create function doubled(x int) returns int immutable language sql return x * 2
> CREATE FUNCTION
create index on b (doubled(id))
> CREATE INDEX
explain (costs off, rules) select id from b where doubled(id) = 10
> Index Only Scan using b_doubled_idx on b
>   Index Cond: (doubled(id) = 10)
> Rules: 
> EXPLAIN
select id from b where doubled(id) = 10
> 5
-- A cached plan follows the function's definition.
prepare doubling as select doubled(id) from a where id = 5
> PREPARE
execute doubling
> 10
drop index b_doubled_idx
> DROP INDEX
create or replace function doubled(x int) returns int immutable language sql return x * 3
> CREATE FUNCTION
execute doubling
> 15
-- inline_set_function
create function above(low int) returns setof a stable language sql as 'select * from a where g > low and n <> 1'
> CREATE FUNCTION
explain (costs off, rules) select v from above(1) where id = 5
> Index Scan using a_pkey on a
>   Index Cond: (a.id = 5)
>   Filter: ((a.g > 1) AND (a.n <> '1'::numeric))
> Rules: inline_set_function
> EXPLAIN
select v from above(1) where id = 5
> V5
alter function above security definer
> ALTER FUNCTION
explain (costs off, rules) select v from above(1) where id = 5
> Function Scan on above
>   Filter: ((above).id = 5)
> Rules: push_into_computed_column
> EXPLAIN
select v from above(1) where id = 5
> V5
-- evaluate_stable_once
create sequence calls
> CREATE SEQUENCE
create function counted() returns int stable language plpgsql as 'begin return nextval(''calls''); end'
> CREATE FUNCTION
explain (costs off, rules) select count(*) from generate_series(1, 3) i where i > 0 or counted() = 1
> Aggregate
>   ->  Function Scan on generate_series
>         Filter: ((i > 0) OR (counted() = 1))
> Rules: evaluate_stable_once
> EXPLAIN
select count(*) from generate_series(1, 3) i where i > 0 or counted() = 1
> 3
explain (costs off, rules) select count(*) from generate_series(1, 3000) i where i = 1 or counted() = 1
> Aggregate
>   ->  Function Scan on generate_series
>         Filter: ((i = 1) OR (counted() = 1))
> Rules: evaluate_stable_once
> EXPLAIN
select count(*) from generate_series(1, 3000) i where i = 1 or counted() = 1
> 3000
explain (costs off, rules) select count(*) from a where set_config('a.b', v, true) = current_setting('a.b')
> Aggregate
>   ->  Seq Scan on a
>         Filter: (set_config('a.b'::text, v, true) = current_setting('a.b'::text))
> Rules: 
> EXPLAIN
select count(*) from a where set_config('a.b', v, true) = current_setting('a.b')
> 300
