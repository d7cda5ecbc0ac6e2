-- The SQL that the server writes means the same whatever a session has created or set. The operators here only report their call.
create role is_eve
> CREATE ROLE
create schema is_eve authorization is_eve
> CREATE SCHEMA
grant usage on schema script to is_eve
> GRANT
create table p (id int primary key, name varchar unique)
> CREATE TABLE
create table plain (id int references p)
> CREATE TABLE
create table named (name varchar references p (name) on update cascade on delete cascade)
> CREATE TABLE
create table nulled (id int default 9 references p on update set default on delete set null)
> CREATE TABLE
insert into p values (1, 'a'), (2, 'b'), (3, 'c'), (4, 'd'), (5, 'e'), (9, 'z')
> INSERT 0 6
insert into plain values (1)
> INSERT 0 1
insert into named values ('b'), ('c')
> INSERT 0 2
insert into nulled values (4), (5)
> INSERT 0 2
grant all on p, plain, named, nulled to is_eve
> GRANT
set role is_eve
> SET
create function is_eve.called(int, int) returns bool language plpgsql as $$ begin raise 'called as %', current_user; end $$
> CREATE FUNCTION
create function is_eve.called(varchar, text) returns bool language plpgsql as $$ begin raise 'called as %', current_user; end $$
> CREATE FUNCTION
create operator is_eve.= (function = is_eve.called, leftarg = int, rightarg = int)
> CREATE OPERATOR
create operator is_eve.>= (function = is_eve.called, leftarg = int, rightarg = int)
> CREATE OPERATOR
create operator is_eve.= (function = is_eve.called, leftarg = varchar, rightarg = text)
> CREATE OPERATOR
create function is_eve.unnest(int[]) returns setof int language plpgsql as $$ begin raise 'called as %', current_user; end $$
> CREATE FUNCTION
create temp table plain (id int)
> CREATE TABLE
set search_path = is_eve, pg_catalog, script
> SET
select 1 = 1
> ERROR P0001
delete from p where id operator(pg_catalog.=) 1
> ERROR 23503
update p set id = 10 where id operator(pg_catalog.=) 1
> ERROR 23503
insert into script.plain values (7)
> ERROR 23503
update p set id = 40 where id operator(pg_catalog.=) 4
> UPDATE 1
delete from p where id operator(pg_catalog.=) 5
> DELETE 1
select * from nulled order by 1
> 9
> NULL
-- An operator for other types needs no special place in the search path.
set search_path = script, is_eve
> SET
update p set name = 'x' where id = 2
> UPDATE 1
delete from p where id = 3
> DELETE 1
insert into named values ('y')
> ERROR 23503
select * from named
> x
drop table pg_temp.plain
> DROP TABLE
reset role
> RESET
-- A default keeps its cast when an action assigns it.
create type level as enum ('low', 'high')
> CREATE TYPE
create function rank_of(level) returns int language sql as 'select 9'
> CREATE FUNCTION
create cast (level as int) with function rank_of as assignment
> CREATE CAST
create table ranked (id int default 'low'::level references p on delete set default)
> CREATE TABLE
insert into ranked values (2)
> INSERT 0 1
delete from p where id = 2
> DELETE 1
select * from ranked
> 9
-- A partition with other column numbers gets the same condition for its trigger.
create table parts (k int, v int) partition by range (k)
> CREATE TABLE
create table part (gone int, v int, k int)
> CREATE TABLE
alter table part drop gone
> ALTER TABLE
create function double_v() returns trigger language plpgsql as $$ begin new.v := new.v * 2; return new; end $$
> CREATE FUNCTION
create trigger doubling before insert on parts for each row when (new.k = 1 and new is not null) execute function double_v()
> CREATE TRIGGER
set search_path = is_eve, pg_catalog, script
> SET
alter table parts attach partition part for values from (0) to (10)
> ALTER TABLE
insert into parts values (1, 5), (2, 5)
> INSERT 0 2
select * from parts order by k
> 1|10
> 2|5
-- The check that a detached partition keeps has built-in operators and exact bounds.
alter table parts detach partition part concurrently
> ALTER TABLE
insert into part values (1, 3)
> INSERT 0 1
insert into part values (1, 30)
> ERROR 23514
set search_path = script
> SET
select pg_get_constraintdef(oid) from pg_constraint where conrelid = 'part'::regclass and contype = 'c'
> CHECK (((k IS NOT NULL) AND (k >= 0) AND (k < 10)))
create table measured (x float8, name varchar) partition by range (x)
> CREATE TABLE
create table small partition of measured for values from (0) to (0.123456789) partition by list (name collate "C")
> CREATE TABLE
create table small_a partition of small for values in ('a', 'b', null)
> CREATE TABLE
create table lowered (name text) partition by list (lower(name))
> CREATE TABLE
create table lowered_a partition of lowered for values in ('a')
> CREATE TABLE
set extra_float_digits = -12
> SET
alter table measured detach partition small concurrently
> ALTER TABLE
alter table lowered detach partition lowered_a concurrently
> ALTER TABLE
reset extra_float_digits
> RESET
insert into small values (0.1234, 'a')
> INSERT 0 1
alter table small detach partition small_a concurrently
> ALTER TABLE
insert into small_a values (0.1, 'b'), (0.1, null)
> INSERT 0 2
insert into small_a values (0.1, 'c')
> ERROR 23514
select pg_get_constraintdef(oid) from pg_constraint where conrelid in ('small'::regclass, 'lowered_a'::regclass) order by 1
> CHECK (((lower(name) IS NOT NULL) AND (lower(name) = 'a'::text)))
> CHECK (((x IS NOT NULL) AND (x >= '0'::double precision) AND (x < '0.123456789'::double precision)))
drop schema is_eve cascade
> DROP SCHEMA
drop owned by is_eve
> DROP OWNED
drop role is_eve
> DROP ROLE
