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
-- A role that has owned a temporary relation keeps none of the privileges that it had before.
create role owners_first
> CREATE ROLE
create role owners_second
> CREATE ROLE
create temp table handed (id serial)
> CREATE TABLE
create temp view handed_view as select 1 as a
> CREATE VIEW
create temp sequence handed_sequence
> CREATE SEQUENCE
grant all on handed, handed_id_seq, handed_view, handed_sequence to owners_first
> GRANT
alter table handed owner to owners_first
> ALTER TABLE
alter view handed_view owner to owners_first
> ALTER VIEW
alter sequence handed_sequence owner to owners_first
> ALTER SEQUENCE
alter table handed owner to owners_second
> ALTER TABLE
alter view handed_view owner to owners_second
> ALTER VIEW
alter sequence handed_sequence owner to owners_second
> ALTER SEQUENCE
select relname, has_table_privilege('owners_first', oid, 'select'), has_table_privilege('owners_second', oid, 'select') from pg_class where relname like 'handed%' order by 1
> handed|f|t
> handed_id_seq|f|t
> handed_sequence|f|t
> handed_view|f|t
drop table handed
> DROP TABLE
drop view handed_view
> DROP VIEW
drop sequence handed_sequence
> DROP SEQUENCE
-- Dropping a column needs the ownership of only those children that lose it.
grant usage on schema script to owners_first
> GRANT
create table narrowed (kept int, lost int)
> CREATE TABLE
create table narrowed_child (kept int) inherits (narrowed)
> CREATE TABLE
alter table narrowed owner to owners_first
> ALTER TABLE
create function forbidden(n int) returns int language plpgsql as 'begin return n; end'
> CREATE FUNCTION
revoke execute on function forbidden from public
> REVOKE
create table converted (a int)
> CREATE TABLE
alter table converted owner to owners_first
> ALTER TABLE
set role owners_first
> SET
alter table narrowed drop column kept
> ALTER TABLE
alter table narrowed drop column lost
> ERROR 42501
-- USING needs EXECUTE even if there is no row.
alter table converted alter column a type bigint using forbidden(a)
> ERROR 42501
alter table converted alter column a type bigint using a + 1
> ALTER TABLE
reset role
> RESET
grant select on no_such_schema.converted to owners_first
> ERROR 3F000
drop table narrowed, narrowed_child, converted
> DROP TABLE
drop owned by owners_first
> DROP OWNED
drop role owners_first, owners_second
> DROP ROLE
