create table shops (id int primary key, name text unique)
> CREATE TABLE
insert into shops select g, 'shop' || g from generate_series(1, 10) g
> INSERT 0 10
create table people (id int primary key, name text unique)
> CREATE TABLE
insert into people select g, 'person' || g from generate_series(1, 600) g
> INSERT 0 600
create table sales (id int primary key, shop int, person int, day int, total int, note text)
> CREATE TABLE
insert into sales select g, 1 + g % 8, nullif(g % 500, 3), g * 7 % 2000, g % 97, repeat('x', 100) from generate_series(1, 2000) g
> INSERT 0 2000
create index on sales (day)
> CREATE INDEX
create index on sales (person, day)
> CREATE INDEX
create index on sales (shop, day)
> CREATE INDEX
analyze
> ANALYZE
-- ordered_join, but not by a nullable side or through a full join
explain (costs off, rules) select s.id, p.name from sales s join people p on p.id = s.person order by s.day desc limit 3
> Limit
>   ->  Index Join
>         Join Cond: (s.person = p.id)
>         ->  Index Scan Backward using sales_day_idx on sales s
>         ->  Index Scan using people_pkey on people p
>               Index Cond: (p.id = ANY ("batch keys"))
> Rules: ordered_join
> EXPLAIN
select s.id, p.name from sales s join people p on p.id = s.person order by s.day desc limit 3
> 857|person357
> 1714|person214
> 571|person71
explain (costs off, rules) select s.id from sales s join shops h on h.id = s.shop where h.name = 'shop2' order by s.day desc limit 3
> Limit
>   ->  Nested Loop
>         ->  Index Only Scan using shops_name_key on shops h
>               Index Cond: (h.name = 'shop2'::text)
>         ->  Index Only Scan Backward using sales_shop_day_idx on sales s
>               Index Cond: (h.id = s.shop)
> Rules: parameterized_scan, ordered_join
> EXPLAIN
select s.id from sales s join shops h on h.id = s.shop where h.name = 'shop2' order by s.day desc limit 3
> 857
> 1713
> 569
explain (costs off, rules) select p.id from sales s left join people p on p.id = s.person order by p.id desc limit 2
> Limit
>   ->  Sort
>         Sort Key: p.id DESC
>         ->  Hash Left Join
>               Join Cond: (s.person = p.id)
>               ->  Seq Scan on sales s
>               ->  Seq Scan on people p
> Rules: 
> EXPLAIN
select p.id from sales s left join people p on p.id = s.person order by p.id desc limit 2
> NULL
> NULL
explain (costs off, rules) select s.id from sales s full join people p on p.id = s.person order by s.id desc limit 2
> Limit
>   ->  Sort
>         Sort Key: s.id DESC
>         ->  Hash Full Join
>               Join Cond: (s.person = p.id)
>               ->  Seq Scan on sales s
>               ->  Seq Scan on people p
> Rules: 
> EXPLAIN
select s.id from sales s full join people p on p.id = s.person order by s.id desc limit 2
> NULL
> NULL
-- fast_start_join, but not below an aggregate
explain (costs off, rules) select count(*) from (select from sales s join people p on p.id = s.person limit 3) x
> Aggregate
>   ->  Limit
>         ->  Index Join
>               Join Cond: (p.id = s.person)
>               ->  Seq Scan on people p
>               ->  Index Only Scan using sales_person_day_idx on sales s
>                     Index Cond: (s.person = ANY ("batch keys"))
> Rules: fast_start_join
> EXPLAIN
select count(*) from (select from sales s join people p on p.id = s.person limit 3) x
> 3
explain (costs off, rules) select count(*) from sales s join people p on p.id = s.person limit 3
> Limit
>   ->  Aggregate
>         ->  Hash Join
>               Join Cond: (s.person = p.id)
>               ->  Seq Scan on sales s
>               ->  Seq Scan on people p
> Rules: 
> EXPLAIN
select count(*) from sales s join people p on p.id = s.person limit 3
> 1992
-- reorder_outer_joins, but not out of the nullable side
explain (costs off, rules) select s.id, h.name from sales s left join shops h on h.id = s.total join people p on p.id = s.person where p.name = 'person7' order by 1
> Sort
>   Sort Key: s.id
>   ->  Index Left Join
>         Join Cond: (s.total = h.id)
>         ->  Index Join
>               Join Cond: (p.id = s.person)
>               ->  Index Only Scan using people_name_key on people p
>                     Index Cond: (p.name = 'person7'::text)
>               ->  Index Scan using sales_person_day_idx on sales s
>                     Index Cond: (s.person = ANY ("batch keys"))
>         ->  Index Scan using shops_pkey on shops h
>               Index Cond: (h.id = ANY ("batch keys"))
> Rules: reorder_outer_joins
> EXPLAIN
select s.id, h.name from sales s left join shops h on h.id = s.total join people p on p.id = s.person where p.name = 'person7' order by 1
> 7|shop7
> 507|NULL
> 1007|NULL
> 1507|NULL
explain (costs off, rules) select p.id, s.id from people p left join (sales s join shops h on h.id = s.total) on s.person = p.id where p.name in ('person7', 'person30') order by 1, 2
> Sort
>   Sort Key: p.id, s.id
>   ->  Index Left Join
>         Join Cond: (p.id = s.person)
>         ->  Index Only Scan using people_name_key on people p
>               Index Cond: (p.name = ANY ('{person7,person30}'::text[]))
>         ->  Index Join
>               Join Cond: (s.total = h.id)
>               ->  Index Scan using sales_person_day_idx on sales s
>                     Index Cond: (s.person = ANY ("batch keys"))
>               ->  Index Scan using shops_pkey on shops h
>                     Index Cond: (h.id = ANY ("batch keys"))
> Rules: subplan_lookup
> EXPLAIN
select p.id, s.id from people p left join (sales s join shops h on h.id = s.total) on s.person = p.id where p.name in ('person7', 'person30') order by 1, 2
> 7|7
> 30|NULL
-- distinct_semi_join, but not with another condition
explain (costs off, rules) select p.name from people p where exists (select from sales s where s.person = p.id and s.id in (7, 507))
> Index Join
>   Join Cond: (s.person = p.id)
>   ->  Unique
>         Key: s.person
>         ->  Index Scan using sales_pkey on sales s
>               Index Cond: (s.id = ANY ('{7,507}'::integer[]))
>   ->  Index Scan using people_pkey on people p
>         Index Cond: (p.id = ANY ("batch keys"))
> Rules: subquery_to_semi_join, distinct_semi_join
> EXPLAIN
select p.name from people p where exists (select from sales s where s.person = p.id and s.id in (7, 507))
> person7
explain (costs off, rules) select p.name from people p where exists (select from sales s where s.person = p.id and s.id in (7, 507) and s.total > p.id)
> Hash Semi Join
>   Join Cond: (p.id = s.person)
>   Join Filter: (s.total > p.id)
>   ->  Seq Scan on people p
>   ->  Index Scan using sales_pkey on sales s
>         Index Cond: (s.id = ANY ('{7,507}'::integer[]))
> Rules: subquery_to_semi_join
> EXPLAIN
select p.name from people p where exists (select from sales s where s.person = p.id and s.id in (7, 507) and s.total > p.id)
> person7
-- A subquery that ignores the right row of a semi join filters the left rows, but not those of an anti join
explain (costs off, rules) select count(*) from people p where exists (select from sales s where s.person = p.id and not exists (select from shops h where h.id = p.id))
> Aggregate
>   ->  Hash Right Semi Join
>         Join Cond: (p.id = s.person)
>         ->  Seq Scan on sales s
>         ->  Seq Scan on people p
>               Filter: (NOT (SubPlan))
>               SubPlan
>                 ->  Batched Rows
>                       Hash Cond: (h.id = p.id)
>                       ->  Index Scan using shops_pkey on shops h
>                             Index Cond: (h.id = p.id)
>                       ->  Index Scan using shops_pkey on shops h
>                             Index Cond: (h.id = ANY ("batch keys"))
> Rules: subquery_to_semi_join, hash_correlated_rows, hash_left_input
> EXPLAIN
select count(*) from people p where exists (select from sales s where s.person = p.id and not exists (select from shops h where h.id = p.id))
> 489
select count(*) from people p where not exists (select from sales s where s.person = p.id and not exists (select from shops h where h.id = p.id))
> 111
select count(*) from people p left join shops o on o.id = p.id where exists (select from sales s where s.person = p.id and not exists (select from shops h where h.id = o.id + 5))
> 494
-- hash_left_input
explain (costs off, rules) select count(*), count(s.id) from shops h left join sales s on s.total = h.id + 90
> Aggregate
>   ->  Hash Right Join
>         Join Cond: ((h.id + 90) = s.total)
>         ->  Seq Scan on sales s
>         ->  Seq Scan on shops h
> Rules: hash_left_input
> EXPLAIN
select count(*), count(s.id) from shops h left join sales s on s.total = h.id + 90
> 124|120
explain (costs off, rules) select h.id from shops h where not exists (select from sales s where s.total = h.id + 88) order by 1
> Sort
>   Sort Key: h.id
>   ->  Hash Right Anti Join
>         Join Cond: ((h.id + 88) = s.total)
>         ->  Seq Scan on sales s
>         ->  Seq Scan on shops h
> Rules: subquery_to_semi_join, hash_left_input
> EXPLAIN
select h.id from shops h where not exists (select from sales s where s.total = h.id + 88) order by 1
> 9
> 10
explain (costs off, rules) select h.id from shops h where exists (select from sales s where s.total = h.id + 94 and s.id > h.id) order by 1
> Sort
>   Sort Key: h.id
>   ->  Hash Right Semi Join
>         Join Cond: ((h.id + 94) = s.total)
>         Join Filter: (s.id > h.id)
>         ->  Seq Scan on sales s
>         ->  Seq Scan on shops h
> Rules: subquery_to_semi_join, hash_left_input
> EXPLAIN
select h.id from shops h where exists (select from sales s where s.total = h.id + 94 and s.id > h.id) order by 1
> 1
> 2
-- parameterized_scan, but not of a volatile input
explain (costs off, rules) select d, count(s.id) from (values (5), (1998), (null)) v (d) left join sales s on s.day >= d and s.day < d + 4 group by d order by d
> Sort
>   Sort Key: column1
>   ->  HashAggregate
>         Group Key: column1
>         ->  Nested Loop Left Join
>               ->  Values Scan
>               ->  Index Only Scan using sales_day_idx on sales s
>                     Index Cond: ((s.day >= column1) AND (s.day < (column1 + 4)))
> Rules: parameterized_scan
> EXPLAIN
select d, count(s.id) from (values (5), (1998), (null)) v (d) left join sales s on s.day >= d and s.day < d + 4 group by d order by d
> 5|4
> 1998|2
> NULL|0
explain (costs off, rules) select s.id from (values (7), (14)) v (d) join sales s on s.day = d or s.id = d order by 1
> Sort
>   Sort Key: s.id
>   ->  Nested Loop
>         ->  Values Scan
>         ->  Bitmap Heap Scan on sales s
>               Recheck Cond: ((s.day = column1) OR (s.id = column1))
>               ->  BitmapOr
>                     ->  Bitmap Index Scan on sales_day_idx
>                           Index Cond: (s.day = column1)
>                     ->  Bitmap Index Scan on sales_pkey
>                           Index Cond: (s.id = column1)
> Rules: parameterized_scan, index_union
> EXPLAIN
select s.id from (values (7), (14)) v (d) join sales s on s.day = d or s.id = d order by 1
> 1
> 2
> 7
> 14
explain (costs off, rules) select count(r) from (values (5), (9)) v (d) join (select day, random() r from sales) s on s.day >= d and s.day < d + 4
> Aggregate
>   ->  Nested Loop
>         Join Filter: ((sales.day >= column1) AND (sales.day < (column1 + 4)))
>         ->  Seq Scan on sales
>         ->  Values Scan
> Rules: 
> EXPLAIN
select count(r) from (values (5), (9)) v (d) join (select day, random() r from sales) s on s.day >= d and s.day < d + 4
> 8
-- subplan_lookup, but not into a query that locks
explain (costs off, rules) select p.id, t.sum from people p left join (select person, sum(total) from sales group by person) t on t.person = p.id where p.name = 'person7'
> Index Left Join
>   Join Cond: (p.id = sales.person)
>   ->  Index Only Scan using people_name_key on people p
>         Index Cond: (p.name = 'person7'::text)
>   ->  HashAggregate
>         Group Key: sales.person
>         ->  Index Scan using sales_person_day_idx on sales
>               Index Cond: (sales.person = ANY ("batch keys"))
> Rules: push_into_groups, subplan_lookup
> EXPLAIN
select p.id, t.sum from people p left join (select person, sum(total) from sales group by person) t on t.person = p.id where p.name = 'person7'
> 7|118
explain (costs off, rules) select count(*) from people p join (select person from sales for update) t on t.person = p.id where p.name = 'person7'
> Aggregate
>   ->  Hash Join
>         Join Cond: (sales.person = p.id)
>         ->  LockRows
>               ->  Seq Scan on sales
>         ->  Index Only Scan using people_name_key on people p
>               Index Cond: (p.name = 'person7'::text)
> Rules: 
> EXPLAIN
select count(*) from people p join (select person from sales for update) t on t.person = p.id where p.name = 'person7'
> 4
-- batch_lateral_keys
explain (costs off, rules) select p.id, l.day from people p left join lateral (select day from sales where person = p.id order by day desc limit 2) l on true where p.id between 2 and 4 order by 1, 2
> Sort
>   Sort Key: p.id, sales.day
>   ->  Nested Loop Left Join
>         ->  Index Scan using people_pkey on people p
>               Index Cond: ((p.id >= 2) AND (p.id <= 4))
>         ->  Limit
>               ->  Batched Rows
>                     Hash Cond: (sales.person = p.id)
>                     ->  Index Only Scan Backward using sales_person_day_idx on sales
>                           Index Cond: (sales.person = p.id)
>                     ->  Index Only Scan Backward using sales_person_day_idx on sales
>                           Index Cond: (sales.person = ANY ("batch keys"))
> Rules: hash_correlated_rows, batch_lateral_keys
> EXPLAIN
select p.id, l.day from people p left join lateral (select day from sales where person = p.id order by day desc limit 2) l on true where p.id between 2 and 4 order by 1, 2
> 2|1014
> 2|1514
> 3|NULL
> 4|1028
> 4|1528
-- The order survives a hash table or matches that exceed the memory.
set work_mem = '64kB'
> SET
set enable_sort = off
> SET
set enable_nestloop = off
> SET
explain (costs off, rules) select a.id, length(b.note) from sales a join sales b on b.id = a.day order by a.id offset 1996
> Limit
>   ->  Hash Join
>         Join Cond: (a.day = b.id)
>         ->  Seq Scan on sales a
>         ->  Seq Scan on sales b
> Rules: ordered_join
> EXPLAIN
select a.id, length(b.note) from sales a join sales b on b.id = a.day order by a.id offset 1996
> 1997|100
> 1998|100
> 1999|100
set enable_nestloop = on
> SET
set enable_hashjoin = off
> SET
explain (costs off, rules) select a.id, length(b.note) from sales a join sales b on b.id = a.day order by a.id offset 1996
> Limit
>   ->  Index Join
>         Join Cond: (a.day = b.id)
>         ->  Seq Scan on sales a
>         ->  Index Scan using sales_pkey on sales b
>               Index Cond: (b.id = ANY ("batch keys"))
> Rules: ordered_join
> EXPLAIN
select a.id, length(b.note) from sales a join sales b on b.id = a.day order by a.id offset 1996
> 1997|100
> 1998|100
> 1999|100
