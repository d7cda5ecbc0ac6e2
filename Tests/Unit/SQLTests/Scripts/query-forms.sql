-- SEARCH and CYCLE
create table road (origin int, goal int, primary key (origin, goal))
> CREATE TABLE
insert into road values (1, 2), (1, 3), (2, 3), (3, 1)
> INSERT 0 4
with recursive trip(town) as (select 1 union all select goal from road, trip where origin = town) search depth first by town set step cycle town set again using route select * from trip order by step
> 1|{(1)}|f|{(1)}
> 2|{(1),(2)}|f|{(1),(2)}
> 3|{(1),(2),(3)}|f|{(1),(2),(3)}
> 1|{(1),(2),(3),(1)}|t|{(1),(2),(3),(1)}
> 3|{(1),(3)}|f|{(1),(3)}
> 1|{(1),(3),(1)}|t|{(1),(3),(1)}
with recursive trip(town) as (values (1) union select goal from road, trip where origin = town and again = 'n') search breadth first by town set step cycle town set again to 'y' default 'n' using route select step, again from trip order by 1, 2
> (0,1)|n
> (1,2)|n
> (1,3)|n
> (2,1)|y
> (2,3)|n
> (3,1)|y
with recursive trip(town) as (select 1 union all select * from trip) cycle town set again using route select * from trip
> 1|f|{(1)}
> 1|t|{(1),(1)}
with recursive trip(town) as (select 1 union all select * from trip) cycle city set again using route select * from trip
> ERROR 42601
with recursive trip(town) as (select 1 union all select * from trip) cycle town set town using route select * from trip
> ERROR 42601
with recursive trip(town) as (select 1 union all select * from (table trip) t) cycle town set again using route select * from trip
> ERROR 0A000
with trip(town) as (select 1) search depth first by town set step select * from trip
> ERROR 42601
-- TABLESAMPLE
create table many as select generate_series(1, 1000) n
select count(*) between 180 and 420 from many tablesample bernoulli (30)
> t
select count(*) between 180 and 420 from many tablesample bernoulli (30) repeatable (1)
> t
select count(distinct total) from (values (1), (1), (2)) v(seed), lateral (select array_agg(n order by n) total from many tablesample bernoulli (30) repeatable (seed)) s
> 2
select count(*) from many a tablesample system (100) left join many b tablesample system (0) using (n) where b.n is null
> 1000
select from many tablesample system (101)
> ERROR 2202H
select from many tablesample system (1) repeatable (null)
> ERROR 2202G
select from many tablesample other (1)
> ERROR 42704
-- Locks on views and subqueries
create view onward as select origin, goal, goal - origin as length from road where goal > origin
> CREATE VIEW
select from onward tablesample system (1)
> ERROR 0A000
select * from onward where length = 1 order by origin desc limit 1 for update
> 2|3|1
select a.origin, b.goal from (select * from onward) a join road b on b.origin = a.goal order by 1, 2 for share
> 1|1
> 1|3
> 2|1
select (select length) from onward where origin = 2 for update
> 1
select * from (select * from road order by 1, 2 limit 2) s, (values (7)) v where goal = 3 for update
> 1|3|7
select * from road left join onward using (origin) for update
> ERROR 0A000
select * from (select count(*) from road) s for update
> ERROR 0A000
-- USING, and the bytewise comparisons
select shared.* from road join onward using (origin, goal) as shared order by origin using >, goal using operator(pg_catalog.<)
> 2|3
> 1|2
> 1|3
select array_agg(word order by word using ~>~) from unnest('{a,B,null}'::text[]) word
> {NULL,a,B}
select * from road order by origin using <=
> ERROR 42809
select 'B' ~<~ 'a', 'a '::char(2) ~<=~ 'a'::char, ('a', 'b') ~>~ ('a', 'a')
> t|t|t
create type price as (amount numeric)
> CREATE TYPE
select a = b, a *= b, a *= a, a *<> b, (a *< b) = (b *> a) from (select '(1.0)'::price a, '(1.00)'::price b) s
> t|f|t|t|t
select count(*) over (order by t range '2 hours' preceding) from unnest('{00:30+00,03:00+02,23:00+00}'::timetz[]) t
> 1
> 2
> 1
-- A function on the rows of a temporary table
create temp table stop as select 7 as minutes
create function doubled(stop) returns int return $1.minutes * 2
> CREATE FUNCTION
select s.doubled from stop s
> 14
discard temp
> DISCARD TEMP
select count(*) from pg_proc where proname = 'doubled'
> 0
-- The recursive reference of SEARCH must not be in another query of WITH.
with recursive trip(town) as (select 1 union all (with back as (table trip) select * from back where false)) search breadth first by town set step table trip
> ERROR 0A000
-- Set-returning functions in VALUES
create table numbered (id serial, n int8, word text)
> CREATE TABLE
insert into numbered values (default, generate_series(5, 7), unnest('{a,b}'::text[])) returning *
> 1|5|a
> 2|6|b
> 3|7|NULL
> INSERT 0 3
insert into numbered values (generate_series(1, 2)), (3)
> ERROR 0A000
