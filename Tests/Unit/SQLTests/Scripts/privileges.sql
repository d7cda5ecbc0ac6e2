-- Roles and privileges. The recording user must be a superuser named admin.
create role ann login
> CREATE ROLE
create role bob
> CREATE ROLE
create user cat createrole
> CREATE ROLE
create role staff
> CREATE ROLE
create role ann
> ERROR 42710
create role pg_mine
> ERROR 42939
select rolname, rolsuper, rolinherit, rolcreaterole, rolcreatedb, rolcanlogin from pg_roles where rolname in ('ann', 'bob', 'cat') order by 1
> ann|f|t|f|f|t
> bob|f|t|f|f|f
> cat|f|t|t|f|t
create table t (id serial primary key, v text check (v <> 'bad'))
> CREATE TABLE
insert into t (v) values ('a'), ('b')
> INSERT 0 2
-- Nothing is allowed by default.
set role ann
> SET
select current_user, session_user
> ann|admin
show is_superuser
> off
> SHOW
select * from script.t
> ERROR 42501
reset role
> RESET
grant usage on schema script to ann, bob, staff
> GRANT
set role ann
> SET
select * from t
> ERROR 42501
explain select * from t
> ERROR 42501
insert into t values (5, 'x')
> ERROR 42501
update t set v = 'x'
> ERROR 42501
delete from t
> ERROR 42501
truncate t
> ERROR 42501
drop table t
> ERROR 42501
alter table t add column w integer
> ERROR 42501
create index on t (v)
> ERROR 42501
comment on table t is 'x'
> ERROR 42501
create table mine (id integer)
> ERROR 42501
create schema mine
> ERROR 42501
create database mine
> ERROR 42501
create role mine
> ERROR 42501
alter role bob login
> ERROR 42501
alter role ann createdb
> ERROR 42501
grant select on t to ann
> ERROR 42501
select nextval('t_id_seq')
> ERROR 42501
select * from t_id_seq
> ERROR 42501
select count(*) > 0 from pg_class
> t
reset role
> RESET
-- Each privilege allows one thing.
grant select on t to ann
> GRANT
grant insert, update, delete on t to bob
> GRANT
select relacl::text from pg_class where relname = 't'
> {admin=arwdDxt/admin,ann=r/admin,bob=awd/admin}
select has_table_privilege('ann', 't', 'select'), has_table_privilege('ann', 't', 'insert'), has_table_privilege('bob', 't', 'select, insert'), has_schema_privilege('ann', 'script', 'create')
> t|f|t|f
select has_table_privilege('nobody', 't', 'select')
> ERROR 42704
select has_table_privilege('t', 'usage')
> ERROR 22023
set role ann
> SET
select * from t order by 1
> 1|a
> 2|b
select * from t for update
> ERROR 42501
with gone as (delete from t returning *) select * from gone
> ERROR 42501
begin
> BEGIN
lock table t
> ERROR 42501
rollback
> ROLLBACK
set role bob
> SET
insert into t values (5, 'x')
> INSERT 0 1
insert into t (v) values ('y')
> ERROR 42501
insert into t values (6, 'x') returning id
> ERROR 42501
insert into t values (5, 'x') on conflict do nothing
> INSERT 0 0
insert into t values (5, 'x') on conflict (id) do nothing
> ERROR 42501
insert into t select 7, v from t
> ERROR 42501
update t set v = 'z'
> UPDATE 3
update t set v = v || 'z'
> ERROR 42501
update t set v = 'z' where id = 1
> ERROR 42501
update t set v = (select max(id)::text from generate_series(1, t.id) id)
> ERROR 42501
delete from t where exists (select where v = 'z')
> ERROR 42501
delete from t returning 1
> 1
> 1
> 1
> DELETE 3
reset role
> RESET
grant usage on sequence t_id_seq to bob
> GRANT
set role bob
> SET
insert into t (v) values ('y')
> INSERT 0 1
select setval('t_id_seq', 100)
> ERROR 42501
reset role
> RESET
create table i (id integer generated always as identity, v text)
> CREATE TABLE
grant insert on i to bob
> GRANT
set role bob
> SET
insert into i (v) values ('a')
> INSERT 0 1
reset role
> RESET
grant usage on t to bob
> ERROR 0LP01
grant select on t to nobody
> ERROR 42704
grant select on missing to bob
> ERROR 42P01
grant fly on t to bob
> ERROR 42601
grant select on t to public with grant option
> ERROR 0LP01
-- A prepared statement notices a revocation.
set role ann
> SET
prepare p as select v from t
> PREPARE
execute p
> y
reset role
> RESET
revoke select on t from ann
> REVOKE
set role ann
> SET
execute p
> ERROR 42501
reset role
> RESET
-- Changes are transactional.
begin
> BEGIN
grant select on t to ann
> GRANT
create role temp_role
> CREATE ROLE
savepoint s
> SAVEPOINT
revoke select on t from ann
> REVOKE
rollback to s
> ROLLBACK
select has_table_privilege('ann', 't', 'select')
> t
rollback
> ROLLBACK
select has_table_privilege('ann', 't', 'select'), (select count(*) from pg_roles where rolname = 'temp_role')
> f|0
-- A view has its owner's privileges.
create view v as select id from t
> CREATE VIEW
grant select on v to ann
> GRANT
set role ann
> SET
select * from v
> 3
reset role
> RESET
grant create on schema script to ann, bob
> GRANT
set role ann
> SET
create view stolen as select * from t
> CREATE VIEW
select * from stolen
> ERROR 42501
create table stolen_rows as select * from t
> ERROR 42501
create table child (id integer references t)
> ERROR 42501
reset role
> RESET
select * from stolen
> ERROR 42501
grant references on t to ann
> GRANT
set role ann
> SET
create table child (id integer references t)
> CREATE TABLE
insert into child values (3)
> INSERT 0 1
insert into child values (4)
> ERROR 23503
drop table child
> DROP TABLE
drop view stolen
> DROP VIEW
reset role
> RESET
-- Membership.
grant select on t to staff
> GRANT
grant staff to ann
> GRANT ROLE
grant ann to staff
> ERROR 0LP01
select pg_has_role('ann', 'staff', 'usage'), pg_has_role('bob', 'staff', 'member'), has_table_privilege('ann', 't', 'select')
> t|f|t
alter role ann noinherit
> ALTER ROLE
select pg_has_role('ann', 'staff', 'usage'), pg_has_role('ann', 'staff', 'member'), has_table_privilege('ann', 't', 'select')
> f|t|f
alter role ann inherit
> ALTER ROLE
set role ann
> SET
grant staff to bob
> ERROR 42501
reset role
> RESET
grant staff to ann with admin option
> GRANT ROLE
set role ann
> SET
grant staff to bob
> GRANT ROLE
revoke staff from bob
> REVOKE ROLE
reset role
> RESET
revoke staff from ann
> REVOKE ROLE
grant pg_read_all_data to ann
> GRANT ROLE
select has_table_privilege('ann', 'i', 'select'), has_table_privilege('ann', 'i', 'insert')
> t|f
revoke pg_read_all_data from ann
> REVOKE ROLE
set role cat
> SET
create role dan
> CREATE ROLE
create role eve superuser
> ERROR 42501
alter role admin password 'x'
> ERROR 42501
alter role dan superuser
> ERROR 42501
drop role dan
> DROP ROLE
reset role
> RESET
set role nobody
> ERROR 22023
-- Grant options.
revoke all on t from ann, bob, staff
> REVOKE
grant select, insert on t to ann with grant option
> GRANT
set role ann
> SET
grant select on t to bob with grant option
> GRANT
grant delete on t to bob
> GRANT
set role bob
> SET
grant select on t to staff
> GRANT
reset role
> RESET
select relacl::text from pg_class where relname = 't'
> {admin=arwdDxt/admin,ann=a*r*/admin,bob=r*/ann,staff=r/bob}
select grantor, grantee, privilege_type, is_grantable from information_schema.table_privileges where table_name = 't' and grantee <> 'admin' order by 1, 2, 3
> admin|ann|INSERT|YES
> admin|ann|SELECT|YES
> ann|bob|SELECT|YES
> bob|staff|SELECT|NO
revoke select on t from ann
> ERROR 2BP01
revoke grant option for select on t from ann cascade
> REVOKE
select relacl::text from pg_class where relname = 't'
> {admin=arwdDxt/admin,ann=a*r/admin}
-- Ownership and default privileges.
alter default privileges in schema script grant select on tables to staff
> ALTER DEFAULT PRIVILEGES
alter default privileges for role ann grant insert on tables to bob
> ALTER DEFAULT PRIVILEGES
create table d (id serial)
> CREATE TABLE
set role ann
> SET
create table own (id integer)
> CREATE TABLE
alter table own owner to bob
> ERROR 42501
alter default privileges for role bob grant select on tables to ann
> ERROR 42501
revoke select on own from ann
> REVOKE
select * from own
> ERROR 42501
reset role
> RESET
select relname, pg_get_userbyid(relowner), relacl::text from pg_class where relname in ('d', 'd_id_seq', 'own') order by 1
> d|admin|{admin=arwdDxt/admin,staff=r/admin}
> d_id_seq|admin|NULL
> own|ann|{ann=awdDxt/ann,bob=a/ann}
select pg_get_userbyid(defaclrole), defaclobjtype, defaclacl::text from pg_default_acl order by 1
> admin|r|{staff=r/admin}
> ann|r|{ann=arwdDxt/ann,bob=a/ann}
alter table d owner to bob
> ALTER TABLE
alter table d owner to nobody
> ERROR 42704
select relname, pg_get_userbyid(relowner), relacl::text from pg_class where relname in ('d', 'd_id_seq') order by 1
> d|bob|{bob=arwdDxt/bob,staff=r/bob}
> d_id_seq|bob|NULL
grant select on all tables in schema script to cat
> GRANT
select has_table_privilege('cat', 'd', 'select'), has_table_privilege('cat', 'v', 'select'), has_sequence_privilege('cat', 'd_id_seq', 'select')
> t|t|f
create schema authorization bob
> CREATE SCHEMA
set role bob
> SET
create table bob.b (id integer)
> CREATE TABLE
create type bob.mood as enum ('ok')
> CREATE TYPE
set role ann
> SET
select * from bob.b
> ERROR 42501
drop schema bob cascade
> ERROR 42501
reset role
> RESET
-- A role is dropped once nothing depends on it.
drop role bob
> ERROR 2BP01
reassign owned by bob to ann
> REASSIGN OWNED
select pg_get_userbyid(nspowner) from pg_namespace where nspname = 'bob'
> ann
drop owned by bob
> DROP OWNED
drop role bob
> DROP ROLE
drop owned by ann, cat, staff
> DROP OWNED
drop role ann, cat, staff
> DROP ROLE
drop role ann
> ERROR 42704
drop role if exists ann
> DROP ROLE
drop role admin
> ERROR 55006
select relname from pg_class where relname in ('t', 'd', 'own', 'b')
> t
select count(*) from pg_default_acl
> 0

-- A role that has the rights of the owner can pass a privilege on without a grant option.
create role maker
> CREATE ROLE
create role partner in role maker
> CREATE ROLE
create table made (id integer)
> CREATE TABLE
create function make() returns integer return 1
> CREATE FUNCTION
alter table made owner to maker
> ALTER TABLE
alter function make owner to maker
> ALTER FUNCTION
grant select on made to partner, public
> GRANT
grant execute on function make to partner
> GRANT
select grantee, is_grantable from information_schema.table_privileges where table_name = 'made' and grantee <> 'maker' order by grantee = 'partner'
> PUBLIC|NO
> partner|YES
select is_grantable from information_schema.routine_privileges where routine_name = 'make' and grantee = 'partner'
> YES
drop owned by maker
> DROP OWNED
drop role maker, partner
> DROP ROLE
