-- A check that runs after its row was written keeps the role and the settings of the writer. `as_owner` fails for any other role.
create role qc_owner
> CREATE ROLE
create role qc_client
> CREATE ROLE
grant usage, create on schema script to qc_owner, qc_client
> GRANT
create table parent (id int primary key)
> CREATE TABLE
insert into parent values (1), (2), (3)
> INSERT 0 3
grant references on parent to qc_owner
> GRANT
set role qc_owner
> SET
create function as_owner(x int) returns int immutable language plpgsql as $$ begin if current_user <> 'qc_owner' then raise 'called as %', current_user; end if; return x; end $$
> CREATE FUNCTION
create table later (x int, exclude (as_owner(x) with =) initially deferred)
> CREATE TABLE
create table partial (x int, exclude (x with =) where (as_owner(x) > 0) initially deferred)
> CREATE TABLE
create function fill(x int) returns int language sql as 'insert into later values (x); insert into partial values (x); select x'
> CREATE FUNCTION
create sequence next
> CREATE SEQUENCE
create materialized view filling as select fill(nextval('next')::int)
reset role
> RESET
refresh materialized view filling
> REFRESH MATERIALIZED VIEW
select * from later order by 1
> 1
> 2
-- A conflict, or a foreign key, would be left for the commit.
select setval('next', 1)
> 1
refresh materialized view filling
> ERROR 42501
set role qc_owner
> SET
create table referring (id int references parent initially deferred)
> CREATE TABLE
create function run(text) returns int language plpgsql as $$ begin execute $1; return 0; end $$
> CREATE FUNCTION
create materialized view refers as select run('insert into referring values (1)')
> ERROR 42501
create materialized view listens as select run('listen somewhere')
> ERROR 42501
create materialized view unlistens as select run('unlisten *')
> ERROR 42501
create materialized view closes as select run('close all')
> ERROR 42501
-- The check of rows that a foreign key has changed runs as their owner.
create table child (id int references parent on update cascade, exclude (as_owner(id) with =))
> CREATE TABLE
create table late_child (id int references parent on update cascade, exclude (as_owner(id) with =) initially deferred)
> CREATE TABLE
insert into child values (1)
> INSERT 0 1
insert into late_child values (2)
> INSERT 0 1
reset role
> RESET
update parent set id = id + 10
> UPDATE 3
select * from child, late_child
> 11|12
-- The role can change before the commit.
begin
> BEGIN
set local role qc_owner
> SET
insert into later values (20)
> INSERT 0 1
set local role qc_client
> SET
commit
> COMMIT
begin
> BEGIN
set local role qc_owner
> SET
insert into later values (21)
> INSERT 0 1
reset role
> RESET
set constraints all immediate
> SET CONSTRAINTS
select current_user
> admin
commit
> COMMIT
-- A function with SECURITY DEFINER has returned by then. Its search path still applies.
set role qc_owner
> SET
create function inner_value(x int) returns int immutable language sql as 'select x'
> CREATE FUNCTION
create function outer_value(x int) returns int immutable language plpgsql as $$ begin return as_owner(inner_value(x)); end $$
> CREATE FUNCTION
create table defined (x int, exclude (outer_value(x) with =) initially deferred)
> CREATE TABLE
create function define(x int) returns int security definer set search_path = script language sql as 'insert into defined values (x); select x'
> CREATE FUNCTION
reset role
> RESET
create schema qc_client authorization qc_client
> CREATE SCHEMA
grant usage on schema qc_client to public
> GRANT
set role qc_client
> SET
create function qc_client.inner_value(x int) returns int immutable language plpgsql as $$ begin raise 'called as %', current_user; end $$
> CREATE FUNCTION
set search_path = qc_client, script
> SET
select sum(define(x)) from generate_series(1, 100) x
> 5050
select current_user, current_setting('search_path')
> qc_client|qc_client, script
set search_path = script
> SET
reset role
> RESET
select count(*) from defined
> 100
drop schema qc_client cascade
> DROP SCHEMA
drop owned by qc_owner, qc_client cascade
> DROP OWNED
drop role qc_owner, qc_client
> DROP ROLE
