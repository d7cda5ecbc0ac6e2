-- Operators that read stored documents in place (Docs/Decisions/0373). The table has enough rows for typed vectors.
create table d (id int primary key, k text, doc jsonb)
> CREATE TABLE
insert into d select g, (array['n', 'tags', 'on', 'none'])[g % 4 + 1], jsonb_build_object('n', g, 'price', (g * 1.25)::numeric(6, 2), 'on', g % 3 = 0, 'day', date '2024-02-20' + g, 'tags', jsonb_build_array('t' || g % 3, g % 5), 'address', jsonb_build_object('city', 'City ' || g % 4, 'zip', null)) from generate_series(1, 40) g
> INSERT 0 40
insert into d values (41, 'n', null), (42, 'n', 'null'), (43, 'n', '"n"'), (44, null, '[1.50, "n", {"n": 7}, [2]]'), (45, '', '{}'), (46, '', '{"": 1, "address": {"city": ["é\"", 1]}}'), (47, 'n', '{"n": " 47", "price": "1e2", "on": "yes"}')
> INSERT 0 7
insert into d select 48, 'n', jsonb_build_object('n', 48, 'address', jsonb_build_object('city', repeat('x', 1500)))
> INSERT 0 1
insert into d select 49, 'n', jsonb_build_object('n', 49, 'address', jsonb_build_object('city', 'City 1'), 'tags', (select jsonb_agg(md5(g::text)) from generate_series(1, 3000) g))
> INSERT 0 1
-- Filters
select string_agg(id::text, ' ' order by id) from d where doc -> 'address' ->> 'city' = 'City 1'
> 1 5 9 13 17 21 25 29 33 37 49
select string_agg(id::text, ' ' order by id) from d where doc #>> '{address,city}' in ('City 2', '["é\"", 1]')
> 2 6 10 14 18 22 26 30 34 38 46
select string_agg(id::text, ' ' order by id) from d where doc #>> '{address,city}' like 'x%'
> 48
select string_agg(id::text, ' ' order by id) from d where doc #>> '{tags,-1}' = '3' and doc #>> '{tags,+0}' <> 't0'
> 8 13 23 28 38
select string_agg(id::text, ' ' order by id) from d where doc -> 'tags' ->> 1 = '0' or doc -> 2 ->> 'n' = '7' or doc ->> -1 = 'n'
> 5 10 15 20 25 30 35 40 43 44
select string_agg(id::text, ' ' order by id) from d where doc['address']['city'] is null
> 41 42 43 44 45 47
select string_agg(id::text, ' ' order by id) from d where doc -> 'address' -> 'zip' is not null and doc -> 'address' ->> 'zip' is null and id > 35
> 36 37 38 39 40
select string_agg(id::text, ' ' order by id) from d where doc ->> k is null and id > 35
> 39 41 42 43 44 45
select string_agg(id::text, ' ' order by id) from d where doc ->> 'on' = 'true'
> 3 6 9 12 15 18 21 24 27 30 33 36 39
select string_agg(id::text, ' ' order by id) from d where doc ? 'n' and id > 38
> 39 40 43 44 47 48 49
select string_agg(id::text, ' ' order by id) from d where doc -> 'tags' ? 't1' and not doc ? k
> 7 19 31
select string_agg(id::text, ' ' order by id) from d where doc @> '{"price": 2.5}' or doc @> '1.5' or doc @> '[[2.0], {}]'
> 2 44
select string_agg(id::text, ' ' order by id) from d where doc @> '{"tags": [4], "address": {"city": "City 1"}}'
> 9 29
select string_agg(id::text, ' ' order by id) from d where doc -> 'tags' @> '"c4ca4238a0b923820dcc509a6f75849b"'
> 49
select count(*) from d where doc @> '{"tags": "t1"}' or doc @> null or doc ->> null::text = 'x' or doc #> '{address,null}' is not null
> 0
select count(*), count(doc #> '{}'), count(doc -> 'on'), count(doc ->> 'address') from d
> 49|48|41|43
-- Casts
select string_agg(id::text, ' ' order by id) from d where (doc ->> 'n')::int > 38
> 39 40 47 48 49
select string_agg(id::text, ' ' order by id) from d where (doc ->> 'on')::boolean and (doc ->> 'price')::numeric >= 45
> 36 39 47
select string_agg(id::text, ' ' order by id) from d where id <= 40 and (doc -> 'price')::int = 3 or id <= 6 and (doc -> 'on')::boolean
> 2 3 6
select sum((doc ->> 'n')::smallint), sum((doc ->> 'price')::numeric), max((doc ->> 'n')::bigint), max((doc ->> 'day')::date), sum((doc ->> 'price')::float8) from d
> 964|1125.00|49|2024-03-31|1125
select count(*) from d where (doc -> 'n')::int > 0
> ERROR 22023
select count(*) from d where (doc ->> 'price')::int > 0
> ERROR 22P02
select count(*) from d where (doc -> 'n')::boolean
> ERROR 22023
select sum((doc ->> 'n')::smallint * 1000::smallint) from d
> ERROR 22003
-- Projections, groups, sorts and joins
select id, doc -> 'n', doc ->> 0, doc #> '{tags,0}', doc['address']['zip'], doc ? k, doc @> '{}', doc is null from d where id > 30 order by id
> 31|31|NULL|"t1"|null|f|t|f
> 32|32|NULL|"t2"|null|t|t|f
> 33|33|NULL|"t0"|null|t|t|f
> 34|34|NULL|"t1"|null|t|t|f
> 35|35|NULL|"t2"|null|f|t|f
> 36|36|NULL|"t0"|null|t|t|f
> 37|37|NULL|"t1"|null|t|t|f
> 38|38|NULL|"t2"|null|t|t|f
> 39|39|NULL|"t0"|null|f|t|f
> 40|40|NULL|"t1"|null|t|t|f
> 41|NULL|NULL|NULL|NULL|NULL|NULL|t
> 42|NULL|NULL|NULL|NULL|f|f|f
> 43|NULL|n|NULL|NULL|t|f|f
> 44|NULL|1.50|NULL|NULL|NULL|f|f
> 45|NULL|NULL|NULL|NULL|f|t|f
> 46|NULL|NULL|NULL|NULL|t|t|f
> 47|" 47"|NULL|NULL|NULL|t|t|f
> 48|48|NULL|NULL|NULL|t|t|f
> 49|49|NULL|"c4ca4238a0b923820dcc509a6f75849b"|NULL|t|t|f
select left(doc -> 'address' ->> 'city', 12) collate "C", count(*), sum((doc ->> 'n')::int) from d group by 1 order by 1
> City 0|10|220
> City 1|11|239
> City 2|10|200
> City 3|10|210
> ["é\"", 1]|1|NULL
> xxxxxxxxxxxx|1|48
> NULL|6|47
select id, doc ->> 'price' from d where id <= 40 order by (doc ->> 'n')::int % 7, id limit 3
> 7|8.75
> 14|17.50
> 21|26.25
select a.id, b.doc ->> 'day', a.doc -> 'tags' from d a join d b on b.id = (a.doc ->> 'n')::int + 1 where a.id between 20 and 39 and b.doc @> '{"on": true}' order by 1
> 20|2024-03-12|["t2", 0]
> 23|2024-03-15|["t2", 3]
> 26|2024-03-18|["t2", 1]
> 29|2024-03-21|["t2", 4]
> 32|2024-03-24|["t2", 2]
> 35|2024-03-27|["t2", 0]
> 38|2024-03-30|["t2", 3]
select doc from d where doc ->> 'n' = '7'
> {"n": 7, "on": false, "day": "2024-02-27", "tags": ["t1", 2], "price": 8.75, "address": {"zip": null, "city": "City 3"}}
select id, (select count(*) from d e where e.doc -> 'address' = d.doc -> 'address') from d where doc ->> 'n' in ('1', '49') order by 1
> 1|10
> 49|1
-- Partitions, and a column that is newer than its rows
create table p (id int, doc jsonb) partition by range (id)
> CREATE TABLE
create table p1 partition of p for values from (0) to (25)
> CREATE TABLE
create table p2 partition of p default
> CREATE TABLE
insert into p select id, doc from d
> INSERT 0 49
select (doc ->> 'on') collate "C", count(*) from p where doc ? 'price' group by 1 order by 1
> false|27
> true|13
> yes|1
alter table d add extra jsonb default '{"a": 1}'
> ALTER TABLE
update d set extra = '{"a": 2}' where id % 10 = 0
> UPDATE 4
select extra ->> 'a', count(*) from d where extra ? 'a' group by 1 order by 1
> 1|45
> 2|4
