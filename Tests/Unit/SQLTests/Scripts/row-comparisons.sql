-- A row is compared with the only row of a subquery.
create table t (a int, b text, primary key (a, b))
> CREATE TABLE
insert into t values (1, 'x'), (1, 'y'), (2, 'a'), (3, 'z')
> INSERT 0 4
select * from t where (a, b) = (select 1, 'y')
> 1|y
select * from t where (a, b) <> (select 1, 'y') order by a, b
> 1|x
> 2|a
> 3|z
select * from t where (a, b) > (select a, b from t order by a, b limit 1) order by a, b
> 1|y
> 2|a
> 3|z
select * from t where (a, b) >= (select 2::bigint, 'a'::varchar) order by a, b
> 2|a
> 3|z
select * from t where (a, b) < (select 1.5, 'a') order by a, b
> 1|x
> 1|y
select * from t where row(t.*) <= (select 1, 'y') order by a, b
> 1|x
> 1|y
select * from t where (a, b) between (select 1, 'y') and (select 2, 'b') order by a, b
> 1|y
> 2|a
select * from t where (a, b) operator(pg_catalog.=) (select 3, 'z')
> 3|z
select row(1) = (select 1), row(1) < (select 1), (1, null) = (select 2, 1), (1, null) = (select 1, 1), (1, 2) < (select 2, null::int)
> t|f|f|NULL|t
select (1, 2) = (select 1, 2 where false), (1, 2) <> (select 1, 2 where false), (1, 2) > (select 1, 2 where false)
> NULL|NULL|NULL
select a, b, (a, b) = (select max(u.a), max(u.b) from t u where u.a = t.a) from t order by a, b
> 1|x|f
> 1|y|t
> 2|a|t
> 3|z|t
select a + 1, (a + 1, count(*)) = (select 2, 2) from t group by a + 1 order by 1
> 2|t
> 3|f
> 4|f
select (1, 'x') = (select a, b from t)
> ERROR 21000
select (1, 2) = (select 1)
> ERROR 42601
select (1, 2) = (select 1, 2, 3)
> ERROR 42601
select (1, 2) = (select row(1, 2))
> ERROR 42601
select (select 1, 2) = (1, 2)
> ERROR 42601
select (1, 2) is distinct from (select 1, 2)
> ERROR 42601
select (1, 2) = (select 1, 'x')
> ERROR 42883
select (1, 'a') < (select 1, 'B' collate "en-x-icu"), (1, 'a') < (select 1, 'B')
> t|f
create table checked (a int check ((a, 1) = (select 1, 1)))
> ERROR 0A000
-- A volatile subquery runs once for each row.
create sequence s
> CREATE SEQUENCE
select a, (0, 0) < (select nextval('s') * 0 + t.a - 1, nextval('s')) from t order by a, b
> 1|t
> 1|t
> 2|t
> 3|t
select currval('s')
> 8
select a, (a, true) = (select t.a, random() < 2 where t.a > 1) from t order by a, b
> 1|NULL
> 1|NULL
> 2|t
> 3|t
select (a, true) = (select u.a, random() < 2 from t u where u.a = t.a) from t
> ERROR 21000
update t set b = 'w' where (a, b) = (select 3, 'z') returning *
> 3|w
> UPDATE 1
create view later as select a, b from t where (a, b) > (select 1, 'y')
> CREATE VIEW
select * from later order by a, b
> 2|a
> 3|w
select pg_get_viewdef('later')
>  SELECT t.a,\n    t.b\n   FROM t\n  WHERE ((t.a, t.b) > ( SELECT 1,\n            'y'::text));
prepare page as select * from t where (a, b) > (select a, b from t where a = $1 and b = $2) order by a, b limit 1
> PREPARE
execute page(1, 'x')
> 1|y
execute page(9, 'x')
do $$ declare n int := 2; begin assert (n, 'a') = (select a, b from t where a = n); end $$
> DO
