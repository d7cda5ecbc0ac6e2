-- Statements that differ only in their literals share a plan, unless the values matter.
create table t (id integer primary key, big bigint, price numeric(6, 2), name varchar(3), at timestamptz, day date)
> CREATE TABLE
insert into t values (1, 10, 1.5, 'a', '2020-01-01 12:00', '01/02/2020')
> INSERT 0 1
insert into t values (2, 10000000000, 2, 'b''c', '2020-01-02 12:00+03', '02/01/2020')
> INSERT 0 1
insert into t values (3, 30, 3.456, 'abcd', '2020-01-03', '2020-01-03')
> ERROR 22001
insert into t values (3, 30, 12345.6, 'c', '2020-01-03', '2020-01-03')
> ERROR 22003
insert into t values (3, 30, 3.456, 'c', '2020-13-03', '2020-01-03')
> ERROR 22008
insert into t values (3, 30, 3.456, 'c  ', '2020-01-03', '2020-01-03')
> INSERT 0 1
insert into t values (3000000000, 30, 3.456, 'c', '2020-01-03', '2020-01-03')
> ERROR 22003
select * from t order by 1
> 1|10|1.50|a|2020-01-01 12:00:00+00|2020-01-02
> 2|10000000000|2.00|b'c|2020-01-02 09:00:00+00|2020-02-01
> 3|30|3.46|c  |2020-01-03 00:00:00+00|2020-01-03
select * from t order by 2
> 1|10|1.50|a|2020-01-01 12:00:00+00|2020-01-02
> 3|30|3.46|c  |2020-01-03 00:00:00+00|2020-01-03
> 2|10000000000|2.00|b'c|2020-01-02 09:00:00+00|2020-02-01
select * from t order by 7
> ERROR 42P10
-- The value of a number decides its type.
select 1, pg_typeof(1), pg_typeof(-1)
> 1|integer|integer
select 2147483648, pg_typeof(2147483648), pg_typeof(-2147483648)
> 2147483648|bigint|integer
select 2147483647, pg_typeof(2147483647), pg_typeof(-2147483649)
> 2147483647|integer|bigint
select 1.50, pg_typeof(9223372036854775808), pg_typeof(-9223372036854775808)
> 1.50|numeric|bigint
select 007, pg_typeof(0), pg_typeof(-0)
> 7|integer|integer
select - 1, -(2), - -3, 4 -5, -6 ^ 2
> -1|-2|3|-1|36
select - 7, -(8), - -9, 1 -2, -3 ^ 2
> -7|-8|9|-1|9
select id from t where id = 2
> 2
select id from t where id = 2.0
> 2
select id from t where id = 10000000000
-- Folding raises its errors even if no row is read.
select 6 / 2 from t where id = 0
select 6 / 0 from t where id = 0
> ERROR 22012
select 2147483647 + 0
> 2147483647
select 2147483647 + 1
> ERROR 22003
update t set name = 'abc' where id = 0
> UPDATE 0
update t set name = 'abcd' where id = 0
> ERROR 22001
select case when 1 = 1 then 1 else 1 / 0 end
> 1
select case when 1 = 2 then 1 else 1 / 0 end
> ERROR 22012
select nullif(1, 2), coalesce(nullif(3, 4), 5)
> 1|3
select nullif(1, 1), coalesce(nullif(3, 3), 5)
> NULL|5
select count(*) from t where 1 = 1
> 3
select count(*) from t where 1 = 0
> 0
select count(*) from t where 't'
> 3
select count(*) from t where 'f'
> 0
-- Expressions are matched by their values.
select id % 2, count(*) from t group by id % 2 order by 1
> 0|1
> 1|2
select id % 3, count(*) from t group by id % 3 order by 1
> 0|1
> 1|1
> 2|1
select id % 3, count(*) from t group by id % 2 order by 1
> ERROR 42803
select sum(id * 2), sum(id * 2) from t
> 12|12
select sum(id * 2), sum(id * 3) from t
> 12|18
select distinct id % 2 from t order by id % 2
> 0
> 1
select distinct id % 2 from t order by id % 3
> ERROR 42P10
select id from t where (id = 1 and big = 10) or (id = 1 and big = 30) order by 1
> 1
select id from t where (id = 1 and big = 10) or (id = 3 and big = 30) order by 1
> 1
> 3
-- Modifiers, limits and lists.
select 1.256::numeric(4, 1), 'abc'::char(1), interval '1' day
> 1.3|a|1 day
select 1.256::numeric(4, 2), 'abc'::char(2), interval '2' day
> 1.26|ab|2 days
select 1.256::numeric(4, 2), 'abc'::char(9999999999), interval '2' day
> ERROR 42601
select id from t order by id limit 1 offset 0
> 1
select id from t order by id limit 2 offset 1
> 2
> 3
select id from t where big in (10, 30) order by id
> 1
> 3
select id from t where big in (30, 30) order by id
> 3
select id from t where big = any ('{10,30}') order by id
> 1
> 3
select id from t where big = any ('{10,null,10000000000}') order by id
> 1
> 2
select id from t where big <> all ('{10,20}') order by id
> 2
> 3
select id from t where big <> all ('{10,null}') order by id
select 't'::regclass, 'int4'::regtype
> t|integer
select 'pg_class'::regclass, 'text'::regtype
> pg_class|text
-- Indexes that a literal makes usable.
create index on t (name) where big > 20
> CREATE INDEX
create unique index on t ((id % 10))
> CREATE INDEX
select id from t where name = 'a' and big > 25
select id from t where name = 'a' and big > 5
> 1
select id from t where id % 10 = 1
> 1
select id from t where id % 2 = 1 order by id + 0
> 1
> 3
select id from t where id % 10 = 3 order by id + 0
> 3
insert into t (id) values (11) on conflict ((id % 10)) do nothing
> INSERT 0 0
insert into t (id) values (11) on conflict ((id % 5)) do nothing
> ERROR 42P10
create table words (word text primary key)
> CREATE TABLE
insert into words values ('ant'), ('bee')
> INSERT 0 2
select word from words where word like 'a%'
> ant
select word from words where word like 'b%'
> bee
select word from words where word like '%t'
> ant
-- The literals of a view are not those of the statement.
create view v as select 7 as n, id from t
> CREATE VIEW
select 7, n from v where id = 1
> 7|7
select 8, n from v where id = 2
> 8|7
-- Settings.
select id from t where at = '2020-01-02 09:00'
> 2
set timezone = 'Europe/Moscow'
> SET
select id from t where at = '2020-01-02 09:00'
select id from t where at = '2020-01-02 12:00'
> 2
reset timezone
> RESET
select id from t where day = '01/02/2020'
> 1
set datestyle = 'ISO, DMY'
> SET
select id from t where day = '01/02/2020'
> 2
reset datestyle
> RESET
select count(*) from t where at < '2020-01-02'
> 1
select count(*) from t where at < 'now'
> 3
-- Schema changes, also those that are rolled back.
select * from words where word = 'ant'
> ant
begin
> BEGIN
alter table words add column n integer default 1
> ALTER TABLE
select * from words where word = 'bee'
> bee|1
savepoint s
> SAVEPOINT
alter table words drop column n
> ALTER TABLE
select * from words where word = 'ant'
> ant
rollback to s
> ROLLBACK
select * from words where word = 'ant'
> ant|1
rollback
> ROLLBACK
select * from words where word = 'bee'
> bee
create schema other_script
> CREATE SCHEMA
create table other_script.words (word text, extra integer)
> CREATE TABLE
insert into other_script.words values ('bee', 2)
> INSERT 0 1
set search_path = other_script, script
> SET
select * from words where word = 'bee'
> bee|2
drop table words
> DROP TABLE
select * from words where word = 'bee'
> bee
set search_path = script
> SET
drop schema other_script
> DROP SCHEMA
