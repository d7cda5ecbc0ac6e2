-- A function in the notation of a field
create table t (id int primary key, s text)
> CREATE TABLE
insert into t values (1, 'ab'), (2, 'c')
> INSERT 0 2
create function twice(t) returns int language sql as 'select $1.id * 2'
> CREATE FUNCTION
create function more(int) returns int language sql as 'select $1 + 1'
> CREATE FUNCTION
create function id(t) returns int language sql as 'select 0'
> CREATE FUNCTION
create function both_of(t) returns setof int language sql as 'values ($1.id), (-$1.id)'
> CREATE FUNCTION
select t.twice, (t).twice, (t.*).twice, (t).id, (t).twice.more.more from t order by t.id
> 2|2|2|1|4
> 4|4|4|2|6
select (s).upper, (s).length, (id).text, (-id).abs, t.to_json, (t).row_to_json from t order by t.id
> AB|2|1|1|{"id":1,"s":"ab"}|{"id":1,"s":"ab"}
> C|1|2|2|{"id":2,"s":"c"}|{"id":2,"s":"c"}
select t.both_of from t where t.id = 1
> 1
> -1
select g.more from generate_series(1, 2) g
> 2
> 3
create function by_number(t) returns int language sql as 'select $1.twice'
> CREATE FUNCTION
create function by_name(r t) returns int language sql as 'select r.twice + (r).twice'
> CREATE FUNCTION
select by_number(t), by_name(t) from t order by t.id
> 2|4
> 4|8
select (t).missing from t
> ERROR 42703
select t.missing from t
> ERROR 42703
select t.text from t
> ERROR 42703
select (t).more from t
> ERROR 42703
select (id).missing from t
> ERROR 42809
select (s).twice from t
> ERROR 42809
-- A definition keeps the function of each step
create view v as select (t).twice.more as a, (length(s)).more as b, (more(id)).abs.more as c from t
> CREATE VIEW
alter function more rename to renamed
> ALTER FUNCTION
create function more(int) returns int language sql as 'select 0'
> CREATE FUNCTION
alter table t add twice int
> ALTER TABLE
select * from v order by a
> 3|3|3
> 5|2|4
drop function twice
> ERROR 2BP01
-- The parser gives some forms no location, by which a definition would find the function
create function kind(anyelement) returns text immutable language sql as 'select pg_typeof($1)::text'
> CREATE FUNCTION
create view forms as select (int '1').renamed.kind as a, (N'a').kind as b, (interval '1' day).kind as c, (json '1').kind as d, ((date '2000-01-01').kind::name).kind as e
> CREATE VIEW
create function in_body() returns int immutable return (int '1').renamed
> CREATE FUNCTION
create table computed (a int, b text generated always as ((int '2').kind || a::text) stored)
> CREATE TABLE
alter function renamed rename to again
> ALTER FUNCTION
insert into computed values (1) returning b, in_body()
> integer1|2
> INSERT 0 1
select * from forms
> integer|character|interval|json|name
