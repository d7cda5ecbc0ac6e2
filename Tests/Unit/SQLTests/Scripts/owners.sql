-- DROP OWNED removes a list of default privileges only if it has become the built-in one.
create role owners_ann
> CREATE ROLE
create role owners_bob
> CREATE ROLE
alter default privileges for role owners_ann grant all on sequences to owners_bob
> ALTER DEFAULT PRIVILEGES
alter default privileges for role owners_ann revoke all on functions from public, owners_ann
> ALTER DEFAULT PRIVILEGES
drop owned by owners_bob
> DROP OWNED
select defaclobjtype, cardinality(defaclacl) from pg_default_acl where defaclrole = 'owners_ann'::regrole
> f|0
-- An owner who stays the same needs no privilege on the schema.
create table owned (a int)
> CREATE TABLE
create domain owned_type as int
> CREATE DOMAIN
alter table owned owner to owners_ann
> ALTER TABLE
alter domain owned_type owner to owners_ann
> ALTER DOMAIN
grant usage on schema script to owners_ann
> GRANT
set role owners_ann
> SET
alter table owned owner to owners_ann
> ALTER TABLE
alter domain owned_type owner to owners_ann
> ALTER DOMAIN
reset role
> RESET
drop owned by owners_ann
> DROP OWNED
drop role owners_ann, owners_bob
> DROP ROLE
-- A further sequence of an identity column is an ordinary one, which pg_dump must create.
create table numbered (id int generated always as identity)
> CREATE TABLE
create sequence further owned by numbered.id
> CREATE SEQUENCE
select objid::regclass::text, deptype from pg_depend where refobjid = 'numbered'::regclass and classid = 'pg_class'::regclass order by 1
> further|a
> numbered_id_seq|i
-- A privilege that columns do not have is no reason to accept a grant on a column.
create role owners_deleter
> CREATE ROLE
grant usage on schema script to owners_deleter
> GRANT
grant delete on numbered to owners_deleter
> GRANT
set role owners_deleter
> SET
grant select (id) on numbered to public
> ERROR 42501
reset role
> RESET
drop owned by owners_deleter
> DROP OWNED
drop role owners_deleter
> DROP ROLE
copy no_such_schema.numbered from stdin
> ERROR 3F000
-- A new column needs USAGE only on its own type.
create role owners_adder
> CREATE ROLE
create domain closed as int
> CREATE DOMAIN
create table widened (a closed)
> CREATE TABLE
create table widened_child () inherits (widened)
> CREATE TABLE
revoke usage on type closed from public
> REVOKE
grant usage on schema script to owners_adder
> GRANT
alter table widened owner to owners_adder
> ALTER TABLE
alter table widened_child owner to owners_adder
> ALTER TABLE
create type widened_type as (a closed)
> CREATE TYPE
alter type widened_type owner to owners_adder
> ALTER TYPE
set role owners_adder
> SET
alter type widened_type add attribute b int
> ALTER TYPE
alter type widened_type alter attribute b type closed
> ERROR 42501
alter table widened add b int
> ALTER TABLE
alter table widened add c closed
> ERROR 42501
reset role
> RESET
drop owned by owners_adder
> DROP OWNED
drop role owners_adder
> DROP ROLE
