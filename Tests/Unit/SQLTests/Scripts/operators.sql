-- User-defined operators
create function near(int, int) returns bool immutable return abs($1 - coalesce($2, 0)) < 2
> CREATE FUNCTION
create operator =~= (function = near, leftarg = int, rightarg = int, commutator = =~=, restrict = eqsel)
> CREATE OPERATOR
create operator !! (function = factorial, rightarg = int8)
> CREATE OPERATOR
create function twice(anyelement) returns anyarray language sql as 'select array[$1, $1]'
> CREATE FUNCTION
create operator ## (function = twice, rightarg = anyelement)
> CREATE OPERATOR
select 1 =~= 2, 1 =~= '5', 1 operator(script.=~=) 1::int2, 1 =~= any (array[7, null]), 1 =~= all (select 2), !! 4, ## true
> t|f|t|t|t|24|{t,t}
select 1 operator(pg_catalog.=~=) 2
> ERROR 42883
select 1.5 =~= 2
> ERROR 42883
create operator =~= (function = near, leftarg = int, rightarg = int)
> ERROR 42723
create operator =~= (function = near, leftarg = int2, rightarg = int)
> ERROR 42883
create operator @@@ (function = int4pl, leftarg = int, rightarg = int, hashes)
> ERROR 42P13
alter operator =~= (int, int) set (restrict = none, join = eqjoinsel)
> ALTER OPERATOR
comment on operator =~= (int, int) is 'close enough'
> COMMENT
select oid::regoperator, oprkind, oprcode, oprcom::regoper, oprrest, oprjoin, oprresult::regtype, obj_description(oid, 'pg_operator') from pg_operator where oprnamespace = 'script'::regnamespace order by oid
> =~=(integer,integer)|b|near|=~=|-|eqjoinsel|boolean|close enough
> !!(NONE,bigint)|l|factorial|0|-|-|numeric|NULL
> ##(NONE,anyelement)|l|twice|0|-|-|anyarray|NULL
create table pair (a int, b int, constraint close check (a =~= b and !! a < 100))
> CREATE TABLE
insert into pair values (1, 2)
> INSERT 0 1
insert into pair values (1, 3)
> ERROR 23514
select pg_get_constraintdef(oid) from pg_constraint where conname = 'close'
> CHECK (((a =~= b) AND ((!! (a)::bigint) < (100)::numeric)))
drop function near
> ERROR 2BP01
drop operator =~= (int, int)
> ERROR 2BP01
-- The search path decides between equal signatures, and definitions keep their meaning.
create view earlier as select a + b as total from pair
> CREATE VIEW
create operator + (function = int4mi, leftarg = int, rightarg = int)
> CREATE OPERATOR
create view both_kinds as select a + b as total, a operator(script.+) b as difference from pair
> CREATE VIEW
select 1 + 2
> 3
set search_path = script, pg_catalog
> SET
create view later as select a + b as total from pair
> CREATE VIEW
select 1 + 2, 1 operator(pg_catalog.+) 2, (table earlier)
> -1|3|3
set search_path = script
> SET
select * from later, both_kinds
> -1|3|-1
create schema script_other
> CREATE SCHEMA
alter operator script.+ (int, int) set schema script_other
> ALTER OPERATOR
select * from later, both_kinds
> -1|3|-1
drop schema script_other cascade
> DROP SCHEMA
select * from later
> ERROR 42P01
drop operator =~= (int, int), !! (none, int8) cascade
> DROP OPERATOR
insert into pair values (1, 3)
> INSERT 0 1
drop operator if exists =~= (int, int)
> DROP OPERATOR
-- The constructs that imply an equality
create function spells(int, text) returns bool immutable strict return $1::text = $2
> CREATE FUNCTION
create operator = (function = spells, leftarg = int, rightarg = text)
> CREATE OPERATOR
select nullif(1, t), 1 is distinct from t, 1 in (t, 'x'::text), case 1 when t then 'yes' end from unnest('{1,2,null}'::text[]) t
> NULL|f|t|yes
> 1|t|f|NULL
> 1|t|NULL|NULL
select count(*) from pair where a in (select '1'::text)
> 2
-- User-defined casts
create type mood as enum ('sad', 'glad')
> CREATE TYPE
create table diary (mood mood)
> CREATE TABLE
insert into diary values ('sad'::varchar)
> ERROR 42804
create cast (varchar as mood) with inout as assignment
> CREATE CAST
insert into diary values ('sad'::varchar)
> INSERT 0 1
create view words as select mood::text from diary
> CREATE VIEW
create function score(mood) returns int immutable return case $1 when 'sad' then -1 else 1 end
> CREATE FUNCTION
create function shout(mood, int, bool) returns text immutable return upper(format('%s %s %s', $1, $2, $3))
> CREATE FUNCTION
create cast (mood as int) with function score(mood) as implicit
> CREATE CAST
create cast (mood as text) with function shout
> CREATE CAST
select mood::int, mood * 3, near(mood, 0), mood::text, (table words) from diary
> -1|-3|t|SAD -1 T|sad
select length(mood) from diary
> ERROR 42883
create index on diary ((mood::int))
> CREATE INDEX
select * from diary where mood::int = -1
> sad
create cast (mood as int) with inout
> ERROR 42710
create cast (int as int8) with inout
> ERROR 42710
create cast (mood as date) with function score(mood)
> ERROR 42P17
create cast (mood as oid) without function
> ERROR 42P17
create cast (mood as anyelement) with inout
> ERROR 42809
comment on cast (mood as int) is 'for sums'
> COMMENT
select casttarget::regtype, castfunc::regproc, castcontext, castmethod, obj_description(oid, 'pg_cast') from pg_cast where 'mood'::regtype in (castsource, casttarget) order by oid
> mood|-|a|i|NULL
> integer|score|i|f|for sums
> text|shout|e|f|NULL
create role script_guest
> CREATE ROLE
grant usage on schema script to script_guest
> GRANT
set role script_guest
> SET
create cast (date as int) with inout
> ERROR 42501
drop cast (mood as int)
> ERROR 42501
drop operator = (int, text)
> ERROR 42501
reset role
> RESET
drop owned by script_guest
> DROP OWNED
drop role script_guest
> DROP ROLE
drop function shout
> ERROR 2BP01
drop cast (mood as text)
> DROP CAST
drop cast (mood as text)
> ERROR 42704
select mood::text from diary
> sad
drop type mood cascade
> DROP TYPE
select count(*) from pg_cast where oid >= 16384
> 0
