-- COPY reports a missing privilege also in a transaction that has its own version of the catalog.
create role copier
> CREATE ROLE
grant usage on schema script to copier
> GRANT
create table a (id int)
> CREATE TABLE
begin
> BEGIN
create table z ()
> CREATE TABLE
set role copier
> SET
savepoint s
> SAVEPOINT
select from nope
> ERROR 42P01
rollback to s
> ROLLBACK
copy a from stdin
> ERROR 42501
rollback
> ROLLBACK
begin
> BEGIN
create table z ()
> CREATE TABLE
set role copier
> SET
select from pg_class limit 0
copy a from stdin
> ERROR 42501
rollback
> ROLLBACK
create temporary table scratch (id int)
> CREATE TABLE
begin
> BEGIN
create temporary table z ()
> CREATE TABLE
set role copier
> SET
select from pg_class limit 0
copy a from stdin
> ERROR 42501
rollback
> ROLLBACK
drop table scratch
> DROP TABLE
-- Its condition needs SELECT on the columns that it uses.
create table filtered (a int, b int)
> CREATE TABLE
grant insert, select (a) on filtered to copier
> GRANT
set role copier
> SET
copy filtered from stdin where b > 0
> ERROR 42501
reset role
> RESET
drop table filtered
> DROP TABLE
revoke usage on schema script from copier
> REVOKE
drop role copier
> DROP ROLE
