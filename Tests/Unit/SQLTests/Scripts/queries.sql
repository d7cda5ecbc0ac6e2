create table a (id integer primary key, g text, x integer)
> CREATE TABLE
create table b (id integer primary key, a_id integer, y numeric)
> CREATE TABLE
insert into a values (1, 'p', 10), (2, 'p', 20), (3, 'q', null), (4, null, 20)
> INSERT 0 4
insert into b values (1, 1, 1.5), (2, 1, 2.50), (3, 3, null), (4, 9, 4)
> INSERT 0 4
-- Names
select nothing from a
> ERROR 42703
select id from a, b
> ERROR 42702
select c.id from a
> ERROR 42P01
select a.id from a x
> ERROR 42P01
select * from a, a
> ERROR 42712
select * from nothing
> ERROR 42P01
select x from a group by g
> ERROR 42803
select id from a where count(*) > 1
> ERROR 42803
select sum(sum(x)) from a
> ERROR 42803
select id from a order by 2
> ERROR 42P10
select distinct g from a order by x
> ERROR 42P10
select (select id from a)
> ERROR 21000
select (select id, x from a)
> ERROR 42601
select 1 union select 1, 2
> ERROR 42601
select 1 union select 'a'::text
> ERROR 42804
select 1 + 'a'
> ERROR 22P02
select 1 + true
> ERROR 42883
select lower(1)
> ERROR 42883
select id from a where x
> ERROR 42804
select id from a limit -1
> ERROR 2201W
select rank() from a
> ERROR 42809
selec 1
> ERROR 42601
select
> 
select x, count(*) from a group by id order by id
> 10|1
> 20|1
> NULL|1
> 20|1
select x + 1 as z, count(*) from a group by x + 1 having count(*) > 0 order by z
> 11|1
> 21|2
> NULL|1
select a from a order by id limit 1
> (1,p,10)
select (a).g, a.* from a order by id limit 1
> p|1|p|10
-- Joins
select * from a natural join b order by 1
> 1|p|10|1|1.5
> 2|p|20|1|2.50
> 3|q|NULL|3|NULL
> 4|NULL|20|9|4
select a.id, b.id from a full join b on a.id = b.a_id order by 1, 2
> 1|1
> 1|2
> 2|NULL
> 3|3
> 4|NULL
> NULL|4
select a.id, b.id from a left join b on a.id = b.a_id and b.y > 2 order by 1, 2
> 1|2
> 2|NULL
> 3|NULL
> 4|NULL
select a.id from a left join b on a.id = b.a_id where b.id is null order by 1
> 2
> 4
select a.id, s.one from a left join (select a_id, 1 as one from b) s on s.a_id = a.id order by 1
> 1|1
> 1|1
> 2|NULL
> 3|1
> 4|NULL
select a.id, l.total from a, lateral (select sum(y) as total from b where a_id = a.id) l order by 1
> 1|4.00
> 2|NULL
> 3|NULL
> 4|NULL
select count(*) from a, b, a c where a.id = b.a_id and c.x = a.x
> 2
select j.* from (a join b using (id)) j order by 1 limit 1
> 1|p|10|1|1.5
-- Subqueries
select id, (select count(*) from b where a_id = a.id), exists (select from b where a_id = a.id) from a order by 1
> 1|2|t
> 2|0|f
> 3|1|t
> 4|0|f
select id from a where x not in (select x from a where id > 1)
select id from a where (id, x) in (select 1, 10)
> 1
select g, (select max(y) from b where b.id <= max(a.id)) from a group by g order by 1
> p|2.50
> q|2.50
> NULL|4
select array(select x from a order by id)
> {10,20,NULL,20}
-- Sets, ordering and limits
(select x from a order by id limit 2) union all (select 1) order by 1 desc
> 20
> 10
> 1
select x from a intersect all select 20 union select null order by 1
> 20
> NULL
select x from a order by x desc nulls last fetch first 1 row with ties
> 20
> 20
values (1, 'a'), (2.5, null) order by 1 desc
> 2.5|NULL
> 1|a
table b order by y nulls first limit 2 offset 1
> 1|1|1.5
> 2|1|2.50
select distinct on (g) g, id from a order by g, id desc
> p|2
> q|3
> NULL|4
-- Aggregates and windows
select count(*), sum(x), avg(x), min(g), array_agg(x), string_agg(g, ',') from a where false
> 0|NULL|NULL|NULL|NULL|NULL
select count(distinct x), array_agg(distinct x order by x desc), sum(x) filter (where id > 1), json_object_agg(id, g order by id) from a
> 2|{NULL,20,10}|40|{ "1" : "p", "2" : "p", "3" : "q", "4" : null }
select variance(x), stddev_pop(x), every(x > 5), bit_and(x), avg(x::float8), var_samp(x::float8) from a
> 33.3333333333333333|4.7140452079103168|t|0|16.666666666666668|33.333333333333336
select percentile_cont(0.5) within group (order by x), percentile_disc(0.5) within group (order by x), mode() within group (order by x) from a
> 20|20|20
select id, sum(x) over (order by x), sum(x) over (order by x range between 10 preceding and 1 preceding), lag(x, 1, 0) over (order by id) from a order by id
> 1|10|NULL|0
> 2|50|10|10
> 3|50|NULL|20
> 4|50|10|NULL
select g, sum(sum(x)) over (order by g) from a group by g order by g
> p|30
> q|30
> NULL|50
select id, count(*) over (w rows between unbounded preceding and current row exclude ties) from a window w as (order by x, id) order by id
> 1|1
> 2|2
> 3|4
> 4|3
-- Common table expressions and set-returning functions
with recursive fib(a, b) as (select 0, 1 union all select b, a + b from fib) select a from fib limit 8
> 0
> 1
> 1
> 2
> 3
> 5
> 8
> 13
with recursive r(n) as (select 1 union select n % 3 + 1 from r) select * from r
> 1
> 2
> 3
with recursive r(n) as (select 1 union all select n + 0.5 from r where n < 2) select * from r
> ERROR 42804
with one as (select 1 as n), two as materialized (select n + 1 as n from one) select * from one, two
> 1|2
select generate_series(1, 3), unnest(array['a', 'b'])
> 1|a
> 2|b
> 3|NULL
select * from generate_series(1.0, 2, 0.5) with ordinality as s (value, n)
> 1.0|1
> 1.5|2
> 2.0|3
select * from unnest(array[1, 2], array['a'])
> 1|a
> 2|NULL
select * from jsonb_each('{"b": [1], "a": null}')
> a|null
> b|[1]
select * from json_each_text('{"b": "x", "a": null}')
> b|x
> a|NULL
select regexp_matches('a1b22', '([a-z])(\d+)', 'g')
> {a,1}
> {b,22}
select generate_subscripts(array[5, 6], 1), string_to_table('a,b', ',')
> 1|a
> 2|b
-- Literals and functions that the generated script lacks
select 1e3, .5, 2147483648, -2147483648, 9223372036854775808, e'a\tb', $$it's$$, U&'\00e9'
> 1000|0.5|2147483648|-2147483648|9223372036854775808|a	b|it's|é
select date 'January 8, 1999', date '19990108', date '1/8/1999', timestamp '1999-01-08T04:05:06Z', time '4:05 PM', timestamptz 'epoch'
> 1999-01-08|1999-01-08|1999-01-08|1999-01-08 04:05:06|16:05:00|1970-01-01 00:00:00+00
select date '2021-02-30'
> ERROR 22008
select date 'never'
> ERROR 22007
select interval '1-2', interval '3 4:05:06', interval '1' day, interval '1.5 years', interval '90 minutes' hour
> 1 year 2 mons|3 days 04:05:06|1 day|1 year 6 mons|01:00:00
select to_date('05 Dec 2000', 'DD Mon YYYY'), to_timestamp('2020-01-02 03:04:05.678', 'YYYY-MM-DD HH24:MI:SS.MS'), make_timestamp(2020, 1, 2, 3, 4, 5)
> 2000-12-05|2020-01-02 03:04:05.678+00|2020-01-02 03:04:05
select date_bin('15 minutes', timestamp '2020-02-11 15:44:17', '2001-01-01')
> 2020-02-11 15:30:00
select to_char(1234.5, 'FM999,990.00'), to_char(-0.5, '999.99'), to_char(7, '000'), to_char(12345, '999'), to_char(5, 'S9'), to_char(-5, '9MI')
> 1,234.50|   -.50| 007| ###|+5|5-
select factorial(20), cbrt(27), log(2, 8.0), mod(-7, 3), pi(), width_bucket(5.35, 0.024, 10.06, 5), 2 ^ 0.5, power(2.5, 1.5)
> 2432902008176640000|3.0000000000000004|3.0000000000000000|-1|3.141592653589793|3|1.4142135623730950|3.9528470752104742
select 'abc' like 'a$%' escape '$', 'a' collate "C" < 'B', chr(233), btrim('xxaxx', 'x'), sha224('a'), 5 between symmetric 9 and 1
> f|f|é|a|\xabd37534c7d9a2efb9465de931cd7055ffdb8879563ae98078d6d6d5|t
select jsonb_insert('[1]', '{0}', '2'), jsonb_extract_path_text('{"a": {"b": 1}}', 'a', 'b'), array_to_json(array[1, 2]), ('{"a": 1}'::jsonb)['a']
> [2, 1]|1|[1,2]|1
select '[0:1]={1,2}'::integer[], array_dims(array[1, 2]), array_fill(7, array[2]), array_lower('[0:1]={1,2}'::integer[], 1), array[]::text[]
> [0:1]={1,2}|[1:2]|{7,7}|0|{}
select now() = current_timestamp, current_date = now()::date, random() < 1, length(gen_random_uuid()::text), localtimestamp is not null
> t|t|t|36|t
select 'integer'::regtype, 'a'::regclass, to_regclass('nothing'), 23::oid::regtype, 'x'::name
> integer|a|NULL|integer|x
