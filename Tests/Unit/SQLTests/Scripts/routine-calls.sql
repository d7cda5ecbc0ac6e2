-- Overloading, defaults and the notations of calls.
create function kind(int) returns text language sql as $$ select 'int' $$
> CREATE FUNCTION
create function kind(numeric) returns text language sql as $$ select 'numeric' $$
> CREATE FUNCTION
create function kind(text) returns text language sql as $$ select 'text' $$
> CREATE FUNCTION
select kind(1), kind(1.5), kind('a'), kind(1::bigint), kind(null), script.kind('a'::varchar)
> int|numeric|text|numeric|text|text
select kind(true)
> ERROR 42883
select kind(1::smallint)
> ERROR 42725
select nowhere.kind(1)
> ERROR 3F000
create domain amount as int check (value > 0)
> CREATE DOMAIN
create function kind(amount) returns text language sql as $$ select 'amount' $$
> CREATE FUNCTION
select kind(1), kind(1::amount)
> int|amount
create function price(net int, tax int default 20, fee int = 1) returns int immutable language sql as 'select net * 10000 + tax * 100 + fee'
> CREATE FUNCTION
select price(1), price(1, 2), price(1, 2, 3), price(1, fee => 3), price(fee := 3, net := 4)
> 12001|10201|10203|12003|42003
select price(tax => 1)
> ERROR 42883
select price(1, net => 1)
> ERROR 42883
select price(net => 1, net => 2)
> ERROR 42601
select price(net => 1, 2)
> ERROR 42601
select price(1, other => 2)
> ERROR 42883
create function price(net int) returns int language sql as 'select 0'
> CREATE FUNCTION
select price(1)
> ERROR 42725
drop function price(int)
> DROP FUNCTION
create function total(label text, variadic items int[]) returns text language sql as 'select label || cardinality(items)'
> CREATE FUNCTION
select total('a', 1), total('a', 1, 2, '3'), total('a', variadic array[]::int[]), total(label => 'b', variadic items => array[1])
> a1|a3|a0|b1
select total('a')
> ERROR 42883
select total('a', array[1])
> ERROR 42883
select total('a', items => 1)
> ERROR 42883
create function total(text, int) returns text language sql as $$ select 'plain' $$
> CREATE FUNCTION
select total('a', 1), total('a', 1, 2)
> plain|a2
-- The search path. A user's function is never mistaken for the built-in one of its name.
create function lower(text) returns text language sql as $$ select 'mine' $$
> CREATE FUNCTION
create function lower(int) returns int language sql as 'select $1 - 1'
> CREATE FUNCTION
create function nextval() returns int language sql as 'select 7'
> CREATE FUNCTION
select lower('A'::text), script.lower('A'), lower(5), nextval()
> a|mine|4|7
create view before_path as select lower('A'::text) as a, script.lower('A') as b
> CREATE VIEW
set search_path = script, pg_catalog
> SET
select lower('A'::text), * from before_path
> mine|a|mine
set search_path = script
> SET
create function concat(bool) returns text return 'overload'
> CREATE FUNCTION
select concat(true)
> overload
create function pg_temp.passing(n bigint default 3) returns bigint return n
> CREATE FUNCTION
select pg_temp.passing(), pg_get_function_arguments('pg_temp.passing'::regproc)
> 3|n bigint DEFAULT 3
select passing()
> ERROR 42883
-- Built-in functions.
select make_interval(days => 2, mins => 3), make_date(day => 2, year => 2020, month => 1), jsonb_set('{}', '{a}', '1', create_if_missing => false)
> 2 days 00:03:00|2020-01-02|{}
select concat(variadic array[1, 2]), concat_ws('-', variadic array['a', null, 'b']), format('%s %s', variadic array[1, 2]), format('a', variadic null::int[])
> 12|a-b|1 2|a
select concat(variadic null::int[]), concat(variadic '{}'::int[]), num_nulls(variadic array[1, null]), jsonb_extract_path('{"a":{"b":1}}', variadic array['a', 'b'])
> NULL||1|1
select jsonb_build_object(variadic array['a', 'b']), json_build_array(variadic '{}'::int[]), json_extract_path('1', variadic '{}')
> {"a": "b"}|[]|1
select concat(variadic 1)
> ERROR 42804
select make_interval(day => 1)
> ERROR 42883
-- Polymorphic types.
create function pair(anyelement, anyelement) returns anyarray language sql as 'select array[$1, $2]'
> CREATE FUNCTION
create function mixed(anycompatible, anycompatiblenonarray) returns anycompatiblearray language sql as 'select array[$1, $2]'
> CREATE FUNCTION
create function head(variadic anyarray, out first anyelement, out size int) language sql as 'select $1[1], cardinality($1)'
> CREATE FUNCTION
create function same(anyelement default 5) returns anyelement language sql as 'select $1'
> CREATE FUNCTION
select pair(1, '2'), mixed(1, 2.5), mixed('a', 'b'), head(true, false), same(), same('a'::text)
> {1,2}|{1,2.5}|{a,b}|(t,2)|5|a
select pair(1, 2.5)
> ERROR 42883
select pair('a', 'b')
> ERROR 42804
select pair(array[1], array[2])
> ERROR 42704
select mixed(1, true)
> ERROR 42883
-- Rows and sets.
create table items (id int primary key, name varchar(5))
> CREATE TABLE
insert into items values (1, 'a'), (2, 'b'), (3, null)
> INSERT 0 3
create function above(int) returns setof items stable language sql as 'select * from items where id > $1 order by id'
> CREATE FUNCTION
create function item(int) returns items strict language sql as 'select * from items where id = $1'
> CREATE FUNCTION
create function squares(n int) returns table (root int, square int) language sql as 'select g, g * g from generate_series(1, n) g'
> CREATE FUNCTION
create function only_one(out answer int) language sql as 'select 42'
> CREATE FUNCTION
create function loose() returns setof record language sql as $$ values (1, 'a'), (2, 'b') $$
> CREATE FUNCTION
create function label(items) returns text language sql as 'select $1.name || $1.id'
> CREATE FUNCTION
select * from above(1) with ordinality
> 2|b|1
> 3|NULL|2
select above(1), squares(3)
> (2,b)|(1,1)
> (3,)|(2,4)
> NULL|(3,9)
select *, (item(2)).name, item(null) from item(9)
> NULL|NULL|b|NULL
select a, pg_typeof(a), label(a), a.label from above(0) a
> (1,a)|items|a1|a1
> (2,b)|items|b2|b2
> (3,)|items|NULL|NULL
select i.id, s.* from items i left join squares(i.id - 1) s on true order by 1, 2
> 1|NULL|NULL
> 2|1|1
> 3|1|1
> 3|2|4
select answer, o from only_one() o
> 42|42
select * from rows from (squares(1), loose() as (n int, t text), only_one()) with ordinality
> 1|1|1|a|42|1
> NULL|NULL|2|b|NULL|2
select t from loose() l(n int, t text) where n = 2
> b
select * from loose()
> ERROR 42601
select * from loose() l(n int)
> ERROR 42P13
select * from loose() l(n int, n text)
> ERROR 42701
select * from squares(1) s(a int, b int)
> ERROR 42601
select * from only_one() s(a int)
> ERROR 42601
select (u).name, id from unnest(array[item(1), null]) u
> a|1
> NULL|NULL
select 1 where squares(1) is null
> ERROR 0A000
select price(id), count(*) from items group by price(id) order by 1
> 12001|1
> 22001|1
> 32001|1
select price(distinct 1)
> ERROR 42809
-- Volatile calls are evaluated row by row, and no result that a function has read is cached.
create sequence ticks
> CREATE SEQUENCE
create function tick() returns bigint language sql as $$ select nextval('ticks') $$
> CREATE FUNCTION
select id, tick(), tick() from items order by id
> 1|1|2
> 2|3|4
> 3|5|6
create table factors as select 2 as factor
create function scaled(int) returns int immutable language sql as 'select $1 * factor from factors'
> CREATE FUNCTION
select sum(scaled(id)) from items where scaled(id) > 2
> 10
update factors set factor = 3
> UPDATE 1
select sum(scaled(id)) from items where scaled(id) > 2
> 18
-- Procedures.
create procedure divide(a int, out quotient int, inout b int default 2) language sql as 'select a / b, a % b'
> CREATE PROCEDURE
call divide(7, null)
> 3|1
> CALL
call divide(b => 4, quotient => null, a => 9)
> 2|1
> CALL
call divide(7)
> ERROR 42883
call divide((select 1), null)
> ERROR 0A000
select divide(7, 2)
> ERROR 42809
call price(1)
> ERROR 42809
call random()
> ERROR 42809
-- Aggregates.
create function keep(anyelement, anyelement) returns anyelement immutable strict language sql as 'select $1'
> CREATE FUNCTION
create aggregate earliest(anyelement) (sfunc = keep, stype = anyelement, parallel = safe)
> CREATE AGGREGATE
create aggregate product(int) (sfunc = int4mul, stype = int, initcond = '10', finalfunc = kind)
> CREATE AGGREGATE
create aggregate joined (basetype = text, sfunc = textcat, stype = text, initcond = '')
> CREATE AGGREGATE
create aggregate gather(anycompatible) (sfunc = array_append, stype = anycompatiblearray, initcond = '{}')
> CREATE AGGREGATE
create aggregate countdown(*) (sfunc = lower, stype = int, initcond = 10)
> CREATE AGGREGATE
select earliest(name order by id desc), product(id), joined(name order by id), gather(distinct id / 2), countdown(*) filter (where id > 1) from items
> b|int|ab|{0,1}|8
select earliest(id), gather(id) from items where false
> NULL|{}
select gather(id) over (order by id rows 1 preceding) from items
> {1}
> {1,2}
> {2,3}
create aggregate broken(int) (sfunc = int4pl, stype = text)
> ERROR 42883
create aggregate broken(int) (sfunc = int4eq, stype = int)
> ERROR 42804
create aggregate broken(int) (sfunc = int84pl, stype = bigint)
> ERROR 42P13
select aggtransfn, aggfinalfn, agginitval from pg_aggregate where aggfnoid = 'product'::regproc
> int4mul|script.kind|10
drop function keep
> ERROR 2BP01
drop function product(int)
> ERROR 42809
drop aggregate product(int), countdown(*)
> DROP AGGREGATE
