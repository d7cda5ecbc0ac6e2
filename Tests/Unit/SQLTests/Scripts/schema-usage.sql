-- A name that is qualified with a schema needs USAGE on it, whether the object exists or not.
create role su_eve
> CREATE ROLE
grant usage, create on schema script to su_eve
> GRANT
create schema su_closed
> CREATE SCHEMA
create table su_closed.t (id serial primary key)
> CREATE TABLE
create view su_closed.v as select 1
> CREATE VIEW
create type su_closed.e as enum ('a')
> CREATE TYPE
create domain su_closed.d as int
> CREATE DOMAIN
create function su_closed.f(int, int) returns bool immutable language sql as 'select true'
> CREATE FUNCTION
create operator su_closed.=== (function = su_closed.f, leftarg = int, rightarg = int)
> CREATE OPERATOR
create collation su_closed.c from "C"
> CREATE COLLATION
create text search configuration su_closed.ts (copy = simple)
> CREATE TEXT SEARCH CONFIGURATION
create type su_closed.own as enum ('a')
> CREATE TYPE
alter type su_closed.own owner to su_eve
> ALTER TYPE
create function su_closed.own() returns int language sql as 'select 1'
> CREATE FUNCTION
alter function su_closed.own owner to su_eve
> ALTER FUNCTION
create view names as select 'su_closed.t'::regclass a, 'a'::su_closed.e b, 'su_closed.e'::regtype c, 'su_closed.f'::regproc d, 'su_closed.f(int,int)'::regprocedure e, 'su_closed.ts'::regconfig f, 'x' collate su_closed.c g, su_closed.f(1, 2) h, 1 operator(su_closed.===) 2 i
> CREATE VIEW
create table typed (e su_closed.e default 'a', d su_closed.d check (su_closed.f(d, 1)), r regclass default 'su_closed.t', p regproc default 'su_closed.f', y regtype default 'su_closed.e')
> CREATE TABLE
create function standard() returns text return 'a'::su_closed.e::text || 'su_closed.f'::regproc || 'su_closed.e'::regtype
> CREATE FUNCTION
create function defined() returns text security definer language sql as $$ select 'a'::su_closed.e::text $$
> CREATE FUNCTION
grant all on names, typed to su_eve
> GRANT
-- The plans of another role do not help.
select 'su_closed.t'::regclass
> su_closed.t
select 'a'::su_closed.e
> a
select 1 operator(su_closed.===) 2
> t
select 'x' collate su_closed.c
> x
set role su_eve
> SET
select 'su_closed.t'::regclass
> ERROR 42501
select 'a'::su_closed.e
> ERROR 42501
select 1 operator(su_closed.===) 2
> ERROR 42501
select 'x' collate su_closed.c
> ERROR 42501
select 'su_closed.missing'::regclass
> ERROR 42501
select null::su_closed.missing
> ERROR 42501
select * from su_closed.missing
> ERROR 42501
select su_closed.missing()
> ERROR 42501
select '{su_closed.t}'::regclass[]
> ERROR 42501
select 'su_closed.t'::text::regclass
> ERROR 42501
select null::su_closed.t
> ERROR 42501
select null::su_closed.d[]
> ERROR 42501
select su_closed.e 'a'
> ERROR 42501
select su_closed.d(1)
> ERROR 42501
select 'su_closed.e'::regtype
> ERROR 42501
select 'su_closed.f'::regproc
> ERROR 42501
select 'su_closed.f(int,int)'::regprocedure
> ERROR 42501
select 'su_closed.===(int,int)'::regoperator
> ERROR 42501
select 'su_closed.ts'::regconfig
> ERROR 42501
select to_tsvector('su_closed.ts', 'a')
> ERROR 42501
select to_regclass('su_closed.t')
> ERROR 42501
select to_regtype('su_closed.e')
> ERROR 42501
select to_regproc('su_closed.f')
> ERROR 42501
select has_table_privilege('su_closed.t', 'select')
> ERROR 42501
select has_function_privilege('su_closed.f(int,int)', 'execute')
> ERROR 42501
select has_type_privilege('su_closed.e', 'usage')
> ERROR 42501
select pg_get_serial_sequence('su_closed.t', 'id')
> ERROR 42501
select pg_get_viewdef('su_closed.v')
> ERROR 42501
select pg_relation_size('su_closed.t') >= 0
> ERROR 42501
select 'su_closed'::regnamespace, has_schema_privilege('su_closed', 'usage')
> su_closed|f
prepare typed (su_closed.e) as select $1
> ERROR 42501
do $$ declare x su_closed.e; begin end $$
> ERROR 42501
do $$ declare x su_closed.t%rowtype; begin end $$
> ERROR 42501
do $$ declare x su_closed.t.id%type; begin end $$
> ERROR 42501
create table own (e su_closed.e)
> ERROR 42501
create table own (x text collate su_closed.c)
> ERROR 42501
create table own (x int check (su_closed.f(x, x)))
> ERROR 42501
create table own (x int check (x operator(su_closed.===) 1))
> ERROR 42501
create table own (x regclass default 'su_closed.t')
> ERROR 42501
create table own (like su_closed.t)
> ERROR 42501
create domain own as su_closed.d
> ERROR 42501
create type own as (e su_closed.e)
> ERROR 42501
create function own(su_closed.e) returns int language sql as 'select 1'
> ERROR 42501
create operator === (function = su_closed.f, leftarg = int, rightarg = int)
> ERROR 42501
create text search configuration own (copy = su_closed.ts)
> ERROR 42501
comment on type su_closed.own is 'x'
> ERROR 42501
alter type su_closed.own add value 'b'
> ERROR 42501
grant usage on type su_closed.own to public
> ERROR 42501
drop type su_closed.own
> ERROR 42501
alter function su_closed.own() stable
> ERROR 42501
drop function su_closed.own()
> ERROR 42501
drop table if exists su_closed.missing
> ERROR 42501
-- A stored definition needs nothing.
select * from names
> su_closed.t|a|su_closed.e|su_closed.f|su_closed.f(integer,integer)|su_closed.ts|x|t|t
insert into typed default values returning *
> a|NULL|su_closed.t|su_closed.f|su_closed.e
> INSERT 0 1
select standard(), defined()
> asu_closed.fsu_closed.e|a
-- CREATE alone allows new objects.
reset role
> RESET
grant create on schema su_closed to su_eve
> GRANT
set role su_eve
> SET
create table su_closed.created (x int)
> CREATE TABLE
create view su_closed.created_view as select 1
> CREATE VIEW
create function su_closed.created() returns int language sql as 'select 1'
> CREATE FUNCTION
create type su_closed.created_type as enum ()
> CREATE TYPE
create sequence su_closed.created_sequence
> CREATE SEQUENCE
reset role
> RESET
grant usage on schema su_closed to su_eve
> GRANT
set role su_eve
> SET
select 'su_closed.t'::regclass, 'a'::su_closed.e
> su_closed.t|a
reset role
> RESET
drop schema su_closed cascade
> DROP SCHEMA
drop owned by su_eve cascade
> DROP OWNED
drop role su_eve
> DROP ROLE
