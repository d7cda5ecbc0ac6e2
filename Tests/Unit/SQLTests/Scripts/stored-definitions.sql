-- The literals of a policy do not follow the reader's time zone.
create table news (at timestamptz, v text)
> CREATE TABLE
insert into news values ('2030-01-07 00:00+00', 'secret'), ('2029-12-31 12:00+00', 'public')
> INSERT 0 2
alter table news enable row level security
> ALTER TABLE
create policy p on news using (at < '2030-01-01')
> CREATE POLICY
create role stored_reader
> CREATE ROLE
grant usage on schema script to stored_reader
> GRANT
grant select on news to stored_reader
> GRANT
set role stored_reader
> SET
set timezone = 'UTC+167'
> SET
select v from news
> public
set timezone = 'UTC-167'
> SET
select v from news
> public
reset role
> RESET
drop owned by stored_reader
> DROP OWNED
drop role stored_reader
> DROP ROLE
-- A default is readable even if the offset of its author's zone is not valid input.
create table far (at timestamptz default '2030-01-08', during tstzrange default '[2030-01-08,)')
> CREATE TABLE
set timezone = 'UTC'
> SET
insert into far default values returning *
> 2030-01-01 01:00:00+00|["2030-01-01 01:00:00+00",)
> INSERT 0 1
select pg_get_expr(polqual, polrelid) from pg_policy where polrelid = 'news'::regclass
> (at < '2030-01-01 00:00:00+00'::timestamp with time zone)
-- Literals get their values from the author's settings. The names after them keep their meaning.
create function twice(int) returns int return 2 * $1
> CREATE FUNCTION
set timezone = 'Asia/Tokyo'
> SET
set datestyle = 'SQL, DMY'
> SET
set intervalstyle = sql_standard
> SET
create view styled as select date '01/02/2024' as a, twice(1) as b, interval '-1 2:00' as c, '{01/02/2024 3:00}'::timestamptz[] as d, time with time zone '3:00' as e, interval '3' hour as f, (select count(*) from far) as g
> CREATE VIEW
create view quoted as select E'01/02\x2f2024'::date as a, $q$01/02/2024$q$::date as b, U&'01!002F02/2024' uescape '!'::date /* é */ as c, date'01/02/2024'as d, twice(2) as e
> CREATE VIEW
create view mixed as select '01/02/2024 1:00' between date '2024-02-01' and timestamptz '2024-01-31 16:00+00' as a, '01/02/2024' in (x, y) as b from (values (date '2000-01-01', timestamptz '2024-01-31 15:00+00')) v (x, y)
> CREATE VIEW
create view grouped as select at + '-1 2:00' as at from far group by at + '-1 2:00'
> CREATE VIEW
create function several() returns text begin atomic select date '01/02/2024'; select twice(3) || ' ' || extract(epoch from timestamptz '01/02/2024'); end
> CREATE FUNCTION
reset datestyle
> RESET
reset intervalstyle
> RESET
set timezone = 'UTC'
> SET
table styled
> 2024-02-01|2|-1 days -02:00:00|{"2024-01-31 18:00:00+00"}|03:00:00+09|03:00:00|1
table quoted
> 2024-02-01|2024-02-01|2024-02-01|2024-02-01|4
table mixed
> t|t
table grouped
> 2029-12-30 23:00:00+00
select several()
> 6 1706713200.000000
select pg_get_viewdef('styled')
>  SELECT '2024-02-01'::date AS a,\n    twice(1) AS b,\n    '-1 days -02:00:00'::interval AS c,\n    '{"2024-01-31 18:00:00+00"}'::timestamp with time zone[] AS d,\n    '03:00:00+09'::time with time zone AS e,\n    '03:00:00'::interval hour AS f,\n    ( SELECT count(*) AS count\n           FROM far) AS g;
select pg_get_function_sqlbody('several'::regproc)
> BEGIN ATOMIC\n SELECT '2024-02-01'::date AS date;\n SELECT ((twice(3) || ' '::text) || EXTRACT(epoch FROM '2024-01-31 15:00:00+00'::timestamp with time zone));\nEND
create or replace view grouped as select at + '1 day' as at, date '01/02/2024' as day from far
> CREATE VIEW
set datestyle = 'ISO, DMY'
> SET
table grouped
> 2030-01-02 01:00:00+00|2024-01-02
reset datestyle
> RESET
-- Floating-point numbers are stored exactly.
set extra_float_digits = -10
> SET
create table exact (a float8[] default '{0.123456789012345}')
> CREATE TABLE
reset extra_float_digits
> RESET
insert into exact default values returning *
> {0.123456789012345}
> INSERT 0 1
-- Constants that name objects follow neither the search path nor a new owner of the name.
create schema stored_other
> CREATE SCHEMA
create table stored_other.far ()
> CREATE TABLE
create type mood as enum ('sad', 'ok')
> CREATE TYPE
create type stored_other.mood as enum ('other')
> CREATE TYPE
create function stored_other.twice(int) returns int return 0
> CREATE FUNCTION
create schema stored_named
> CREATE SCHEMA
create view named as select 'twice'::regproc as a, 'twice(int)'::regprocedure as b, '{far}'::regclass[] as c, '{mood}'::regtype[] as d, 'stored_named'::regnamespace as e
> CREATE VIEW
create table naming (a regtype default 'mood', b regclass[] default '{far}', c regnamespace default 'stored_named', d regprocedure default 'twice(int)')
> CREATE TABLE
set search_path = stored_other
> SET
create temporary table far ()
> CREATE TABLE
table script.named
> script.twice|script.twice(integer)|{script.far}|{script.mood}|stored_named
insert into script.naming default values returning *
> script.mood|{script.far}|stored_named|script.twice(integer)
> INSERT 0 1
drop table pg_temp.far
> DROP TABLE
set search_path = script
> SET
alter table far rename to near
> ALTER TABLE
alter function twice rename to doubled
> ALTER FUNCTION
alter type mood rename to feeling
> ALTER TYPE
alter schema stored_named rename to stored_renamed
> ALTER SCHEMA
table named
> doubled|doubled(integer)|{near}|{feeling}|stored_renamed
insert into naming default values returning *
> feeling|{near}|stored_renamed|doubled(integer)
> INSERT 0 1
select pg_get_viewdef('named')
>  SELECT 'doubled'::regproc AS a,\n    'doubled(integer)'::regprocedure AS b,\n    '{near}'::regclass[] AS c,\n    '{feeling}'::regtype[] AS d,\n    'stored_renamed'::regnamespace AS e;
drop schema stored_renamed
> ERROR 2BP01
drop schema stored_renamed cascade
> DROP SCHEMA
select to_regclass('named'), pg_get_expr(adbin, adrelid) from pg_attrdef where adrelid = 'naming'::regclass order by adnum
> NULL|'feeling'::regtype
> NULL|'{near}'::regclass[]
> NULL|'doubled(integer)'::regprocedure
create function only_named() returns int return 1
> CREATE FUNCTION
create view depends as select 'only_named'::regproc
> CREATE VIEW
drop function only_named
> ERROR 2BP01
set search_path = information_schema, script
> SET
create view script.expanded as select x from _pg_expandarray(array[7])
> CREATE VIEW
set search_path = script
> SET
table expanded
> 7
-- Labels and fields can be renamed.
create type pair as (a int, b feeling)
> CREATE TYPE
create table pairs (p pair)
> CREATE TABLE
insert into pairs values ('(1,sad)'), ('(2,ok)')
> INSERT 0 2
create function label(feeling) returns text return $1::text
> CREATE FUNCTION
create view labels as select label('sad'), '{sad,ok}'::feeling[] as list, '(1,sad)'::pair as constant
> CREATE VIEW
create view fields as select (p).*, (p).a + 1 as next from pairs where (p).b = 'sad'
> CREATE VIEW
create function total() returns bigint return (select sum((p).a) from pairs where (p).b = 'sad')
> CREATE FUNCTION
create procedure bump() begin atomic update pairs set p.a = (p).a + 10; end
> CREATE PROCEDURE
alter type feeling rename value 'sad' to 'blue'
> ALTER TYPE
alter type feeling rename value 'ok' to 'sad'
> ALTER TYPE
alter type pair rename attribute a to first
> ALTER TYPE
alter type pair add attribute a int
> ALTER TYPE
call bump()
> CALL
table labels
> blue|{blue,sad}|(1,blue,)
table fields
> 11|blue|12
select total()
> 11
select pg_get_viewdef('fields')
>  SELECT (pairs.p).first AS a,\n    (pairs.p).b AS b,\n    ((pairs.p).first + 1) AS next\n   FROM pairs\n  WHERE ((pairs.p).b = 'blue'::feeling);
select pg_get_function_sqlbody('bump'::regproc)
> BEGIN ATOMIC\n UPDATE pairs SET p.first = ((pairs.p).first + 10);\nEND
alter type pair drop attribute first
> ERROR 2BP01
-- A new column does not hide a parameter.
create table target (k int, v int)
> CREATE TABLE
insert into target values (1, 0), (2, 0)
> INSERT 0 2
create function change(wanted int, value int) returns table (k int, v int) begin atomic update target set v = value where k = wanted returning *; end
> CREATE FUNCTION
alter table target add wanted int default 2, add value int default -1
> ALTER TABLE
select * from change(1, 5)
> 1|5
-- The cast from a partition to its parent outlasts the partition.
create table parent (k int, v text) partition by list (k)
> CREATE TABLE
create table child (v text, k int)
> CREATE TABLE
alter table parent attach partition child default
> ALTER TABLE
insert into parent values (1, 'a')
> INSERT 0 1
create function shown(parent) returns text language sql as 'select $1::text'
> CREATE FUNCTION
create view converted as select shown(child) from child
> CREATE VIEW
alter table parent detach partition child
> ALTER TABLE
alter table child add n int default 2
> ALTER TABLE
table converted
> (1,a)
-- An operator stays the same when schemas swap their names.
create schema stored_a
> CREATE SCHEMA
create schema stored_b
> CREATE SCHEMA
create operator stored_a.### (leftarg = int, rightarg = int, function = int4pl)
> CREATE OPERATOR
create operator stored_b.### (leftarg = int, rightarg = int, function = int4mi)
> CREATE OPERATOR
create view both_operators as select 3 operator(stored_a.###) 1 as a, 3 operator(stored_b.###) 1 as b
> CREATE VIEW
alter schema stored_a rename to stored_c
> ALTER SCHEMA
alter schema stored_b rename to stored_a
> ALTER SCHEMA
table both_operators
> 4|2
-- A later cast does not change a default.
create table casting (a text default 'blue'::feeling)
> CREATE TABLE
create function defaulted(a text default 'blue'::feeling) returns text return a
> CREATE FUNCTION
create function disguise(feeling) returns text return 'changed'
> CREATE FUNCTION
create cast (feeling as text) with function disguise as assignment
> CREATE CAST
insert into casting default values returning a, defaulted()
> blue|blue
> INSERT 0 1
-- The operators and aggregates of an extension are printed with its schema, and that text can be loaded.
create extension citext schema stored_other
> CREATE EXTENSION
create table words (w stored_other.citext)
> CREATE TABLE
insert into words values ('a'), ('B')
> INSERT 0 2
create view last_word as select stored_other.max(w) from words where w operator(stored_other.<>) 'A'
> CREATE VIEW
select script.max(w) from words
> ERROR 42883
alter schema stored_other rename to stored_extension
> ALTER SCHEMA
select max, pg_get_viewdef('last_word') from last_word
> B| SELECT stored_extension.max(words.w) AS max\n   FROM words\n  WHERE (words.w OPERATOR(stored_extension.<>) 'A'::stored_extension.citext);
drop schema stored_a, stored_c, stored_extension cascade
> DROP SCHEMA
-- A literal under COLLATE is still a literal.
set timezone = 'Asia/Tokyo'
> SET
create view collated_limit as select cast('2030-01-01' collate "C" as timestamptz) as a, array['2030-01-01' collate "C"]::timestamptz[] as b
> CREATE VIEW
set timezone = 'UTC'
> SET
select a = '2029-12-31 15:00+00', b[1] = a from collated_limit
> t|t
-- A field of a row constructor is printed with the other fields.
create view first_field as select (row(1, count(*))).f1 from collated_limit
> CREATE VIEW
select pg_get_viewdef('first_field') like '%count(*)%'
> t
-- A standard body needs its arbiter only when it runs.
create table late_key (k int)
> CREATE TABLE
create procedure add_late() begin atomic insert into late_key values (1) on conflict (k) do nothing; end
> CREATE PROCEDURE
call add_late()
> ERROR 42P10
alter table late_key add primary key (k)
> ALTER TABLE
call add_late()
> CALL
