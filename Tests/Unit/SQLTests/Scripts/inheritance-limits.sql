-- FileStore only.
create table parent (a int, b int)
> CREATE TABLE
create temp table child () inherits (parent)
> ERROR 0A000
create table child (b int generated always as (a + 1) stored) inherits (parent)
> CREATE TABLE
create trigger t after insert on parent referencing new table as fresh for each row execute function suppress_redundant_updates_trigger()
> ERROR 0A000
alter table parent drop a cascade
> ERROR 0A000
create table generating (a int, b int generated always as (a * 2) stored)
> CREATE TABLE
create table deviating (z int) inherits (generating)
> CREATE TABLE
alter table deviating alter b set expression as (a + z)
> ALTER TABLE
alter table deviating drop z cascade
> ERROR 0A000
create function doubled(int) returns int immutable return 2 * $1
> CREATE FUNCTION
alter table deviating alter b set expression as (doubled(a))
> ALTER TABLE
drop function doubled cascade
> ERROR 0A000
