create table o (id integer primary key, ref integer, j integer, amount numeric, code char(6))
> CREATE TABLE
insert into o select g, nullif(g % 30, 7), nullif(g % 4, 3), (g % 9) * 1.00, 'c' || g % 11 from generate_series(1, 36) g
> INSERT 0 36
create table plain (k integer, j integer, v integer, amount numeric, code char(4))
> CREATE TABLE
insert into plain select nullif(case when g > 24 then g else g % 13 end, 5), nullif(g % 5, 4), nullif(g, 16), g / 2.0, 'c' || g % 7 from generate_series(1, 40) g where g not between 13 and 15 and g <> 27
> INSERT 0 36
create table indexed (k integer, j integer, v integer, amount numeric, code char(4))
> CREATE TABLE
insert into indexed table plain
> INSERT 0 36
create index on indexed (k, j desc)
> CREATE INDEX
create index on indexed (amount)
> CREATE INDEX
create index on indexed (code)
> CREATE INDEX
-- EXISTS, also under OR, NOT and CASE
select id from o where exists (select from plain i where i.k = o.ref) or o.id < 3 order by 1
> 1
> 2
> 3
> 4
> 6
> 8
> 9
> 10
> 11
> 12
> 25
> 26
> 28
> 29
> 31
> 32
> 33
> 34
> 36
select id from o where exists (select from indexed i where i.k = o.ref) or o.id < 3 order by 1
> 1
> 2
> 3
> 4
> 6
> 8
> 9
> 10
> 11
> 12
> 25
> 26
> 28
> 29
> 31
> 32
> 33
> 34
> 36
select id, not exists (select from plain i where i.k = o.ref and i.v > 20) from o where id % 3 = 0 order by 1
> 3|t
> 6|t
> 9|f
> 12|t
> 15|t
> 18|t
> 21|t
> 24|t
> 27|t
> 30|t
> 33|t
> 36|t
select id, not exists (select from indexed i where i.k = o.ref and i.v > 20) from o where id % 3 = 0 order by 1
> 3|t
> 6|t
> 9|f
> 12|t
> 15|t
> 18|t
> 21|t
> 24|t
> 27|t
> 30|t
> 33|t
> 36|t
select sum(case when id % 2 = 0 then (exists (select from plain i where i.k = o.ref and i.v > o.id))::int else 100 end) from o
> 1804
select sum(case when id % 2 = 0 then (exists (select from indexed i where i.k = o.ref and i.v > o.id))::int else 100 end) from o
> 1804
select count(*) from o where exists (select from plain i where i.k = o.ref and i.j = o.j limit 1) or id < 0
> 4
select count(*) from o where exists (select from indexed i where i.k = o.ref and i.j = o.j limit 1) or id < 0
> 4
select count(*) from o where exists (select from plain i where i.k = o.ref limit 0) or id < 3
> 2
select count(*) from o where exists (select from indexed i where i.k = o.ref limit 0) or id < 3
> 2
select count(*) from o where exists (select from plain i where i.k = o.ref order by v offset 1) or id < 0
> 10
select count(*) from o where exists (select from indexed i where i.k = o.ref order by v offset 1) or id < 0
> 10
select count(*) from o where exists (select max(v) from plain i where i.k = o.ref)
> 36
select count(*) from o where exists (select max(v) from indexed i where i.k = o.ref)
> 36
-- IN, NOT IN, ANY and ALL with nulls
select r, count(*) from (select j in (select i.j from plain i where i.k = o.ref) as r from o) s group by 1 order by 1
> f|24
> t|4
> NULL|8
select r, count(*) from (select j in (select i.j from indexed i where i.k = o.ref) as r from o) s group by 1 order by 1
> f|24
> t|4
> NULL|8
select r, count(*) from (select j not in (select i.j from plain i where i.k = o.ref) as r from o) s group by 1 order by 1
> f|4
> t|24
> NULL|8
select r, count(*) from (select j not in (select i.j from indexed i where i.k = o.ref) as r from o) s group by 1 order by 1
> f|4
> t|24
> NULL|8
select r, count(*) from (select id not in (select i.v from plain i where i.j = o.j) as r from o) s group by 1 order by 1
> f|5
> t|24
> NULL|7
select r, count(*) from (select id not in (select i.v from indexed i where i.j = o.j) as r from o) s group by 1 order by 1
> f|5
> t|24
> NULL|7
select r, count(*) from (select id > all (select i.v from plain i where i.k = o.ref) as r from o) s group by 1 order by 1
> f|14
> t|21
> NULL|1
select r, count(*) from (select id > all (select i.v from indexed i where i.k = o.ref) as r from o) s group by 1 order by 1
> f|14
> t|21
> NULL|1
select r, count(*) from (select (j, id) in (select i.j, i.v from plain i where i.k = o.ref) as r from o) s group by 1 order by 1
> f|28
> t|2
> NULL|6
select r, count(*) from (select (j, id) in (select i.j, i.v from indexed i where i.k = o.ref) as r from o) s group by 1 order by 1
> f|28
> t|2
> NULL|6
-- A scalar subquery fails only for a row that reaches it
select max((select v from plain i where i.k = o.ref)) from o
> ERROR 21000
select max((select v from indexed i where i.k = o.ref)) from o
> ERROR 21000
select sum(case when ref > 12 then (select v from plain i where i.k = o.ref) end) from o
> 108
select sum(case when ref > 12 then (select v from indexed i where i.k = o.ref) end) from o
> 108
select sum((select v + o.id from plain i where i.k = o.ref + 12)) from o
> 848
select sum((select v + o.id from indexed i where i.k = o.ref + 12)) from o
> 848
select (select v from plain i where i.k = o.ref) from o where ref > 12 order by id limit 3
> NULL
> NULL
> NULL
select (select v from indexed i where i.k = o.ref) from o where ref > 12 order by id limit 3
> NULL
> NULL
> NULL
-- Aggregates of no rows, and LIMIT
select n, count(*) from (select (select count(*) from plain i where i.k = o.ref) as n from o) s group by 1 order by 1
> 0|17
> 1|9
> 2|10
select n, count(*) from (select (select count(*) from indexed i where i.k = o.ref) as n from o) s group by 1 order by 1
> 0|17
> 1|9
> 2|10
select count(*) from o where (select count(v) + 1 from plain i where i.k = o.ref and i.j = o.j) = 1
> 33
select count(*) from o where (select count(v) + 1 from indexed i where i.k = o.ref and i.j = o.j) = 1
> 33
select count(*), count(n) from (select (select count(*) from plain i where i.k = o.ref having count(*) > 1) as n from o) s
> 36|10
select count(*), count(n) from (select (select count(*) from indexed i where i.k = o.ref having count(*) > 1) as n from o) s
> 36|10
select id, array(select v from plain i where i.k = o.ref order by v desc limit 2) from o where id % 4 = 1 order by 1
> 1|{1}
> 5|{}
> 9|{22,9}
> 13|{}
> 17|{}
> 21|{}
> 25|{25}
> 29|{29}
> 33|{NULL,3}
select id, array(select v from indexed i where i.k = o.ref order by v desc limit 2) from o where id % 4 = 1 order by 1
> 1|{1}
> 5|{}
> 9|{22,9}
> 13|{}
> 17|{}
> 21|{}
> 25|{25}
> 29|{29}
> 33|{NULL,3}
select count(*), sum(l.v) from o left join lateral (select v from plain i where i.k = o.ref order by v limit 1) l on true
> 36|190
select count(*), sum(l.v) from o left join lateral (select v from indexed i where i.k = o.ref order by v limit 1) l on true
> 36|190
-- Rows and keys that no run needs raise no error
select sum((select sum(100 / (i.v - 40)) from plain i where i.k = o.ref)) from o
> -102
select sum((select sum(100 / (i.v - 40)) from indexed i where i.k = o.ref)) from o
> -102
select sum((select count(*) from plain i where i.k = o.ref and 100 / (i.v - 40) < -4)) from o
> 8
select sum((select count(*) from indexed i where i.k = o.ref and 100 / (i.v - 40) < -4)) from o
> 8
select sum((select count(*) from plain i where i.k = o.ref and 100 / (i.v - 20) < -4)) from o
> 19
select sum((select count(*) from indexed i where i.k = o.ref and 100 / (i.v - 20) < -4)) from o
> 19
select sum(case when j <> 0 then (select count(*) from plain i where i.k = 12 / o.j) end) from o
> 27
select sum(case when j <> 0 then (select count(*) from indexed i where i.k = 12 / o.j) end) from o
> 27
-- Nested subqueries, and several outer levels
select count(*) from o where exists (select from plain i where i.k = o.ref and exists (select from plain n where n.k = i.v and n.j = o.j)) or id < 0
> 4
select count(*) from o where exists (select from indexed i where i.k = o.ref and exists (select from indexed n where n.k = i.v and n.j = o.j)) or id < 0
> 4
select sum((select max(i.v) from plain i join o p on p.id = i.v where i.k = o.ref and p.j = o.j)) from o
> 160
select sum((select max(i.v) from indexed i join o p on p.id = i.v where i.k = o.ref and p.j = o.j)) from o
> 160
with w as (select * from plain) select count(*) from w a where (select count(*) from w b where b.k = a.v and b.v <> a.k) = 1
> 7
with w as (select * from indexed) select count(*) from w a where (select count(*) from w b where b.k = a.v and b.v <> a.k) = 1
> 7
-- Equal keys of different forms
select count(*) from o where exists (select from plain i where i.amount = o.amount) or id < 0
> 28
select count(*) from o where exists (select from indexed i where i.amount = o.amount) or id < 0
> 28
select count(*) from o where exists (select from plain i where i.code = o.code) or id < 0
> 24
select count(*) from o where exists (select from indexed i where i.code = o.code) or id < 0
> 24
select count(*) from o where exists (select from plain i where i.k = o.ref::bigint * 1000000000) or id < 0
> 0
select count(*) from o where exists (select from indexed i where i.k = o.ref::bigint * 1000000000) or id < 0
> 0
-- Joins by several keys
select count(*), sum(i.v) from o join plain i on i.k = o.ref and i.j = o.j where o.id in (1, 2, 3, 4, 5, 9, 13, 31)
> 2|3
select count(*), sum(i.v) from o join indexed i on i.k = o.ref and i.j = o.j where o.id in (1, 2, 3, 4, 5, 9, 13, 31)
> 2|3
select count(*), sum(i.v) from o left join plain i on i.k = o.ref and i.j = o.j where o.id between 5 and 25
> 21|NULL
select count(*), sum(i.v) from o left join indexed i on i.k = o.ref and i.j = o.j where o.id between 5 and 25
> 21|NULL
select count(*) from plain i where (k, j) in (select ref, j from o where id < 20)
> 2
select count(*) from indexed i where (k, j) in (select ref, j from o where id < 20)
> 2
-- Writes do not see themselves
begin
> BEGIN
update plain a set v = coalesce((select sum(b.v) from plain b where b.k = a.k + 1), -1)
> UPDATE 36
update indexed a set v = coalesce((select sum(b.v) from indexed b where b.k = a.k + 1), -1)
> UPDATE 36
delete from plain a where not exists (select from plain b where b.k = a.k - 1 and b.j <> a.j)
> DELETE 16
delete from indexed a where not exists (select from indexed b where b.k = a.k - 1 and b.j <> a.j)
> DELETE 16
insert into plain (k, v) select ref + 1, id from o where not exists (select from plain i where i.k = o.ref + 1)
> INSERT 0 23
insert into indexed (k, v) select ref + 1, id from o where not exists (select from indexed i where i.k = o.ref + 1)
> INSERT 0 23
select count(*), sum(k), sum(v) from plain
> 43|711|949
select count(*), sum(k), sum(v) from indexed
> 43|711|949
rollback
> ROLLBACK
-- IN with several columns and nulls
select r, count(*) from (select (ref, j) in (select k, j from plain) as r from o) s group by 1 order by 1
> f|11
> t|4
> NULL|21
select r, count(*) from (select (ref, j) not in (select k, j from plain where k is not null) as r from o) s group by 1 order by 1
> f|4
> t|23
> NULL|9
select r, count(*) from (select (ref, j) in (select k, j from plain where k + j is not null) as r from o) s group by 1 order by 1
> f|28
> t|4
> NULL|4
select r, count(*) from (select (ref, j) in (select k, j from plain where false) as r from o) s group by 1 order by 1
> f|36
-- Volatile functions run for each outer row
create sequence counter
> CREATE SEQUENCE
select count((select max(nextval('counter')) from plain i where i.k = o.ref)) from o
> 19
select last_value from counter
> 29
select count(distinct (select random() from plain i where i.k = o.j limit 1)) from o
> 18
-- An error in a query of WITH is not lost
with w as materialized (select k, 100 / (v - 40) as q from plain) select sum((select count(q) from w where w.k = o.ref + 0)), (select k from w limit 1) from o
> ERROR 22012
-- Conditions of joins
select count(*) from o a, plain b, indexed c where a.ref = b.k and b.k = c.k and c.j = a.j
> 6
select count(*) from o a, plain b, indexed c where a.ref = b.k and b.k = c.k and c.k = a.id
> 35
select count(*) from o a, plain b where (a.j = 1 and b.code in ('c1', 'c2')) or (a.j is null and b.code like 'c3%')
> 153
select count(*) from o a join plain b on a.ref = b.k where a.id < 10 and b.v > (select min(c.v) from indexed c where c.k = b.k)
> 4
