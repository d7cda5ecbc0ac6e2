-- Plans that end early, and moving frames. Plans/orders.sql has the plans.
create table t (id int primary key, k int not null, h int, n numeric, v text)
> CREATE TABLE
create index on t (k)
> CREATE INDEX
create index on t (h)
> CREATE INDEX
create index on t (n)
> CREATE INDEX
insert into t select i, i * 7 % 500, nullif(i / 1100, 2), round(i % 4, i % 3), nullif(substr('aÄbBäAzZ', 1 + i % 8, 1) || i * 13 % 101, 'a7') from generate_series(1, 2400) i
> INSERT 0 2400
analyze t
> ANALYZE
select id from t order by k desc, id desc limit 3 offset 3
> 857
> 357
> 2214
select id from t order by k, id desc limit 3 offset 3
> 500
> 2143
> 1643
select n, id from t where n = 1 order by n::text desc, id limit 2
> 1.00|5
> 1.00|17
select min(h), max(h), max(k), min(id) from t
> 0|1|499|1
select min(k), max(k) from t where id < 0
> NULL|NULL
select a.id, b.id from t a left join t b on b.k = a.id order by a.id limit 9223372036854775807 offset 4293
> 2397|NULL
> 2398|NULL
> 2399|NULL
> 2400|NULL
select id from t where h in (1, 1, null, 0) order by id desc limit 2
> 2199
> 2198

-- Runs that span batches and spill.
set work_mem = '64kB'
> SET
set enable_seqscan = off
> SET
set enable_sort = off
> SET
select h, id from t order by h, -id limit 4 offset 1097
> 0|2
> 0|1
> 1|2199
> 1|2198
select h, k, count(*) from t group by k, h, repeat('x', 300) || k order by h, k limit 3 offset 499
> 0|499|2
> 1|0|2
> 1|1|3
select id, sum(k) over (order by h), lead(k, 1200) over (order by h, id) from t order by h, id limit 2 offset 1098
> 1099|270150|93
> 1100|545800|100
reset work_mem
> RESET
reset enable_seqscan
> RESET
reset enable_sort
> RESET

-- A small table is read in both directions for each outer row.
create table small (id int primary key)
> CREATE TABLE
insert into small values (1), (2), (3), (4)
> INSERT 0 4
set enable_seqscan = off
> SET
select x, (select min(id) * 10 + max(id) from small where id <> x) from generate_series(1, 4) x
> 1|24
> 2|14
> 3|14
> 4|13
reset enable_seqscan
> RESET

-- Range partitions follow one another, unless they are default partitions or are divided again.
create table p (id int not null, k int) partition by range (id)
> CREATE TABLE
create index on p (id)
> CREATE INDEX
create table p1 partition of p for values from (10) to (20)
> CREATE TABLE
create table p2 partition of p for values from (20) to (30)
> CREATE TABLE
create table p3 partition of p for values from (30) to (40) partition by list (k)
> CREATE TABLE
create table p30 partition of p3 for values in (0)
> CREATE TABLE
create table p31 partition of p3 default
> CREATE TABLE
create table p4 partition of p default
> CREATE TABLE
insert into p select i, i % 2 from generate_series(1, 50) i
> INSERT 0 50
select id from p where id between 12 and 20 order by id desc limit 2
> 20
> 19
select id from p where id between 29 and 38 order by id limit 3
> 29
> 30
> 31
select id from p where id between 9 and 25 order by id limit 2
> 9
> 10

-- Most collation keys are not computed.
select v, id from t order by v collate "de-x-icu", id desc limit 5
> a0|1616
> a0|808
> A0|1717
> A0|909
> A0|101
select v, id from t order by v collate "de-x-icu" desc, id desc limit 5
> NULL|1904
> NULL|1096
> NULL|288
> Z99|2183
> Z99|1375
select count(*) from (select from t order by v collate "sv-x-icu" desc nulls last fetch first 1 row with ties) x
> 3

-- A sum has the largest scale within its frame, and recovers from NaN and infinity.
select sum(x) over w, avg(x) over w, var_pop(x) over w, min(x) over w, count(x) over w from unnest('{1.000,2,3.5,NaN,4,5,Infinity,null,null,1e30,6.0,6.00,7}'::numeric[]) with ordinality u(x, i) window w as (order by i rows 1 preceding)
> 1.000|1.00000000000000000000|0|1.000|1
> 3.000|1.5000000000000000|0.25000000000000000000|1.000|2
> 5.5|2.7500000000000000|0.56250000000000000000|2|2
> NaN|NaN|NaN|3.5|2
> NaN|NaN|NaN|4|2
> 9|4.5000000000000000|0.25000000000000000000|4|2
> Infinity|Infinity|NaN|5|2
> Infinity|Infinity|NaN|Infinity|1
> NULL|NULL|NULL|NULL|0
> 1000000000000000000000000000000|1000000000000000000000000000000|0|1000000000000000000000000000000|1
> 1000000000000000000000000000006.0|500000000000000000000000000003.0|249999999999999999999999999997000000000000000000000000000009.00|6.0|2
> 12.00|6.0000000000000000|0|6.00|2
> 13.00|6.5000000000000000|0.25000000000000000000|6.00|2
select sum(x) over w, avg(x) over w, max(x) over w from unnest('{1e20,1,2,3,NaN,4,5,6}'::float8[]) with ordinality u(x, i) window w as (order by i rows 2 preceding)
> 1e+20|1e+20|1e+20
> 1e+20|5e+19|1e+20
> 1e+20|3.333333333333333e+19|1e+20
> 6|2|3
> NaN|NaN|NaN
> NaN|NaN|NaN
> NaN|NaN|NaN
> 15|5|6
