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
-- A child's generated column cannot be the input of an inherited one.
create table gen_base (a int, z int, g int generated always as (a) stored)
> CREATE TABLE
create table gen_bad (a int generated always as (1) stored) inherits (gen_base)
> ERROR 42P17
create table gen_heir (z int generated always as (1) stored) inherits (gen_base)
> CREATE TABLE
alter table gen_base add h int generated always as (z) stored
> ERROR 42P17
