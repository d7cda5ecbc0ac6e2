-- Only a constraint with an index can be an arbiter.
create table arbiter (a int constraint k check (a > 0))
> CREATE TABLE
insert into arbiter values (1) on conflict on constraint k do nothing
> ERROR 42809
insert into arbiter values (1) on conflict on constraint nope do nothing
> ERROR 42704
-- A new partition keeps a key that it declares, even if it inherits one on the same columns.
create table parted (id int primary key) partition by list (id)
> CREATE TABLE
create table part partition of parted (id unique) for values in (5)
> CREATE TABLE
select conname from pg_constraint where conrelid = 'part'::regclass order by 1
> part_id_key
> part_pkey
-- The generated name of a domain's check avoids the other constraints of the schema.
create domain y as bigint check (value >= 1)
> CREATE DOMAIN
alter domain y rename to renamed
> ALTER DOMAIN
create domain y as int check (value <> 3)
> CREATE DOMAIN
alter domain y drop constraint y_check1
> ALTER DOMAIN
-- Only the execution of a statement needs a usable arbiter.
alter table arbiter add constraint late unique (a) deferrable
> ALTER TABLE
prepare no_index as insert into arbiter values (1) on conflict on constraint k do nothing
> PREPARE
execute no_index
> ERROR 42809
prepare is_deferrable as insert into arbiter values (1) on conflict (a) do nothing
> PREPARE
execute is_deferrable
> ERROR 55000
create function upsert() returns void language sql as 'insert into arbiter values (1) on conflict do nothing'
> CREATE FUNCTION
select upsert()
> ERROR 55000
deallocate all
> DEALLOCATE ALL
-- SET CONSTRAINTS means all constraints with the name in the first schema that has any.
create table namesake (a int constraint late check (a > 0))
> CREATE TABLE
begin
> BEGIN
set constraints late immediate
> SET CONSTRAINTS
set constraints late deferred
> ERROR 42809
rollback
> ROLLBACK
begin
> BEGIN
create schema second_schema
> CREATE SCHEMA
alter table namesake set schema second_schema
> ALTER TABLE
create table second_schema.other (a int constraint early unique deferrable)
> CREATE TABLE
alter table arbiter rename constraint late to early
> ALTER TABLE
set local search_path = script, second_schema
> SET
set constraints early deferred
> SET CONSTRAINTS
insert into arbiter values (1), (1)
> INSERT 0 2
insert into other values (1), (1)
> ERROR 23505
rollback
> ROLLBACK
alter domain y add constraint late check (value > 0)
> ALTER DOMAIN
drop table namesake
> DROP TABLE
begin
> BEGIN
set constraints late deferred
> ERROR 42809
rollback
> ROLLBACK
