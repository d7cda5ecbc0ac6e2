-- The constraints of a table have distinct names, whatever their kinds are.
create function nop() returns trigger language plpgsql as 'begin return new; end'
> CREATE FUNCTION
create table t (a int primary key, b int constraint fk references t, constraint ck check (a > 0), constraint t_b_key check (b > 0))
> CREATE TABLE
create constraint trigger tr after insert on t for each row execute function nop()
> CREATE TRIGGER
alter index t_pkey rename to ck
> ERROR 42710
alter table t_pkey rename to fk
> ERROR 42710
alter table t add constraint tr unique (b)
> ERROR 42710
alter table t add unique (b)
> ALTER TABLE
create index i on t (b)
> CREATE INDEX
alter index i rename to ck
> ALTER INDEX
select conname from pg_constraint where conrelid = 't'::regclass order by 1
> ck
> fk
> t_b_key
> t_b_key1
> t_pkey
> tr
create table source (a int unique, constraint copy_a_key check (a > 0))
> CREATE TABLE
create table copy (like source including all)
> CREATE TABLE
select conname from pg_constraint where conrelid = 'copy'::regclass order by 1
> copy_a_key
> copy_a_key1
create table parted (a int) partition by list (a)
> CREATE TABLE
create table part partition of parted (constraint part_pkey check (a > 0)) default
> CREATE TABLE
alter table parted add primary key (a)
> ALTER TABLE
select conname from pg_constraint where conrelid = 'part'::regclass order by 1
> part_pkey
> part_pkey1
