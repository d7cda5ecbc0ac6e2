create table a (id int primary key, g int, n numeric, v text)
create table b (id int primary key, g int, n numeric, u int unique deferrable)
insert into a select i, i % 100, round(i % 5, i % 2), 'V' || i from generate_series(1, 300) i
insert into b select i, nullif(i % 100, 0), round(i % 5, i % 2), i from generate_series(1, 200) i
create index on a (lower(v))
create index on b (g)
analyze
-- Each rule has statements to which it applies, and last one to which it must not.
-- reduce_outer_join
explain (costs off, rules) select a.id from a full join b on b.id = a.id where b.g = 5 and a.n = 0 order by 1
select a.id from a full join b on b.id = a.id where b.g = 5 and a.n = 0 order by 1
explain (costs off, rules) select count(*) from a left join b on b.id = a.id where coalesce(b.g, 5) = 5
select count(*) from a left join b on b.id = a.id where coalesce(b.g, 5) = 5
-- left_join_to_anti_join
explain (costs off, rules) select count(*) from a left join b on b.g = a.g where b.id is null
select count(*) from a left join b on b.g = a.g where b.id is null
explain (costs off, rules) select count(*) from a left join b on b.id = a.id where b.g is null
select count(*) from a left join b on b.id = a.id where b.g is null
-- remove_left_join
explain (costs off, rules) select count(*) from a left join b on b.id = a.g left join (select g, count(*) from b group by g) t on t.g = b.g
select count(*) from a left join b on b.id = a.g left join (select g, count(*) from b group by g) t on t.g = b.g
explain (costs off, rules) select count(*) from a left join b on b.u = a.g
select count(*) from a left join b on b.u = a.g
-- derive_constants, push_into_groups
explain (costs off, rules) select t.* from a left join (select g, count(*) from b group by g) t on t.g = a.id where a.id = 5
select t.* from a left join (select g, count(*) from b group by g) t on t.g = a.id where a.id = 5
explain (costs off, rules) select count(*), count(b.g) from a left join b on b.id = a.id and b.id = 5
select count(*), count(b.g) from a left join b on b.id = a.id and b.id = 5
explain (costs off, rules) select * from (select n, count(*) from b group by n) t where n::text = '1.0'
select * from (select n, count(*) from b group by n) t where n::text = '1.0'
-- push_into_set_operation, prune_unused_results
explain (costs off, rules) select id from (select id, n from a union all select g, n from b) t where id = 5
select id from (select id, n from a union all select g, n from b) t where id = 5
explain (costs off, rules) select a.id from a join (select id from a union all select id from b) t on t.id = a.g where a.id = 5
select a.id from a join (select id from a union all select id from b) t on t.id = a.g where a.id = 5
explain (costs off, rules) select count(*) from (select g, n from a except select 0, 0) t where 100 / g > 30
select count(*) from (select g, n from a except select 0, 0) t where 100 / g > 30
-- push_into_window
explain (costs off, rules) select * from (select id, g, row_number() over (partition by g order by id) from b) t where g = 5 and id > 5
select * from (select id, g, row_number() over (partition by g order by id) from b) t where g = 5 and id > 5
-- push_into_distinct
explain (costs off, rules) select * from (select distinct on (g) g, id from b order by g, id) t where g = 5 and id > 5
select * from (select distinct on (g) g, id from b order by g, id) t where g = 5 and id > 5
-- push_into_project_set
explain (costs off, rules) select * from (select id, generate_series(1, g) i from a) t where id = 5 and i = 2
select * from (select id, generate_series(1, g) i from a) t where id = 5 and i = 2
-- push_into_computed_column
explain (costs off, rules) select id from (select id, lower(v) login from a) t where login = 'v5'
select id from (select id, lower(v) login from a) t where login = 'v5'
create view guarded with (security_barrier) as select 100 / g as ratio from a where id in (select g from b)
explain (costs off, rules) select * from guarded where ratio = 50
select * from guarded where ratio = 50
-- pull_up_join
explain (costs off, rules) select a.id from a join (select x.id + 1 as next from b x join b y on y.id = x.g) t on t.next = a.id where a.v = 'V5'
select a.id from a join (select x.id + 1 as next from b x join b y on y.id = x.g) t on t.next = a.id where a.v = 'V5'
-- pull_up_lateral
explain (costs off, rules) select count(z) from a left join lateral (select a.n + 1 z, b.id from b) t on t.id = a.id
select count(z) from a left join lateral (select a.n + 1 z, b.id from b) t on t.id = a.id
explain (costs off, rules) select count(z) from a left join lateral (select a.n + 1 z, b.id from b order by id limit 1) t on t.id = a.id
select count(z) from a left join lateral (select a.n + 1 z, b.id from b order by id limit 1) t on t.id = a.id
-- fold_single_row
explain (costs off, rules) select id from a, abs(-3) q where id < q order by 1
select id from a, abs(-3) q where id < q order by 1
explain (costs off, rules) select count(distinct r) from a, random() r
select count(distinct r) from a, random() r
-- subquery_to_semi_join
explain (costs off, rules) update a set v = v where id in (select id from b where g = 5)
update a set v = v where id in (select id from b where g = 5)
explain (costs off, rules) delete from a where g not in (select g from b)
delete from a where g not in (select g from b)
-- subquery_to_grouped_join, hash_correlated_rows
explain (costs off, rules) select sum((select count(*) from a where a.g = b.g)) from b
select sum((select count(*) from a where a.g = b.g)) from b
explain (costs off, rules) select sum((select sum(100 / a.g) from a where a.g = b.g)) from b
select sum((select sum(100 / a.g) from a where a.g = b.g)) from b
-- run_subquery_once, subquery_as_list
explain (costs off, rules) update a set v = v where id = (select id from a order by id limit 1 for update skip locked) returning id
update a set v = v where id = (select id from a order by id limit 1 for update skip locked) returning id
explain (costs off, rules) update a set v = v where id in (select id from a order by id limit 2 for update skip locked) returning id
update a set v = v where id in (select id from a order by id limit 2 for update skip locked) returning id
explain (costs off, rules) update a set v = v where (id, g) in (select id, g from a order by id limit 2 for update skip locked)
update a set v = v where (id, g) in (select id, g from a order by id limit 2 for update skip locked)
explain (costs off, rules) select count(*) from a where id = (select a.g + floor(random())::int)
select count(*) from a where id = (select a.g + floor(random())::int)
-- inline_common_table
explain (costs off, rules) with t as not materialized (select * from a) select y.v from t x join t y on y.id = x.g where x.id = 105
with t as not materialized (select * from a) select y.v from t x join t y on y.id = x.g where x.id = 105
explain (costs off, rules) with t as materialized (select * from a) select v from t where id = 5
with t as materialized (select * from a) select v from t where id = 5
-- inline_scalar_function
create function difference(x float8) returns float8 language sql as 'select x - x'
explain (costs off, rules) select count(*) from a where difference(g) = 0
select count(*) from a where difference(g) = 0
explain (costs off, rules) select count(*) from a where difference(random()) = 0
select count(*) from a where difference(random()) = 0
create function doubled(x int) returns int immutable language sql return x * 2
create index on b (doubled(id))
explain (costs off, rules) select id from b where doubled(id) = 10
select id from b where doubled(id) = 10
-- A cached plan follows the function's definition.
prepare doubling as select doubled(id) from a where id = 5
execute doubling
drop index b_doubled_idx
create or replace function doubled(x int) returns int immutable language sql return x * 3
execute doubling
-- inline_set_function
create function above(low int) returns setof a stable language sql as 'select * from a where g > low and n <> 1'
explain (costs off, rules) select v from above(1) where id = 5
select v from above(1) where id = 5
alter function above security definer
explain (costs off, rules) select v from above(1) where id = 5
select v from above(1) where id = 5
-- evaluate_stable_once
create sequence calls
create function counted() returns int stable language plpgsql as 'begin return nextval(''calls''); end'
explain (costs off, rules) select count(*) from a where id > 0 or counted() = 1
select count(*) from a where id > 0 or counted() = 1
explain (costs off, rules) select count(*) from generate_series(1, 3000) i where i = 1 or counted() = 1
select count(*) from generate_series(1, 3000) i where i = 1 or counted() = 1
explain (costs off, rules) select count(*) from a where set_config('a.b', v, true) = current_setting('a.b')
select count(*) from a where set_config('a.b', v, true) = current_setting('a.b')
