-- Clauses of definitions either take effect or are errors.
create table bad (xmin int)
> ERROR 42701
create table bad as select 1 as ctid
> ERROR 42701
create view system_names as select 1 as xmin
> CREATE VIEW
create table t (a int primary key, b int, c text collate "C")
> CREATE TABLE
alter table t add tableoid int
> ERROR 42701
alter table t rename b to cmax
> ERROR 42701
alter table t rename b to b
> ERROR 42701
alter table t rename constraint t_pkey to t_pkey
> ERROR 42P07
create table bad (a serial generated always as identity)
> ERROR 42601
create table bad (a serial[])
> ERROR 0A000
create table bad (a serial(4))
> ERROR 42601
create table bad (a int generated always as identity (sequence name x sequence name y))
> ERROR 42601
create table bad (a int collate "C")
> ERROR 42804
alter table t add d date collate "C"
> ERROR 42804
alter table t alter b type bigint collate "C"
> ERROR 42804
create table bad on commit drop as select 1
> ERROR 42P16
create table bad (a int) on commit delete rows
> ERROR 42P16
create table bad (a int) with (fillfactor = 5)
> ERROR 22023
create table tuned (a int) with (fillfactor = 70, autovacuum_enabled = off)
> CREATE TABLE
create table if not exists t (a nothing)
> CREATE TABLE
create index on t (a) include (b desc)
> ERROR 42P17
create index on t (a) include (c collate "C")
> ERROR 42P17
-- DEFERRABLE belongs to the constraint just before it.
create table bad (a int references t, b int deferrable)
> ERROR 42601
create table bad (a int references t not null deferrable)
> ERROR 42601
create table bad (a int check (a > 0) not deferrable)
> ERROR 42601
create table bad (a int references t not deferrable initially deferred)
> ERROR 42601
create table bad (a int references t deferrable not deferrable)
> ERROR 42601
create table timed (a int references t initially deferred, b int references t deferrable initially immediate, c int unique not deferrable references t)
> CREATE TABLE
select conname, condeferrable, condeferred from pg_constraint where conrelid = 'timed'::regclass order by 1
> timed_a_fkey|t|t
> timed_b_fkey|t|f
> timed_c_fkey|f|f
> timed_c_key|f|f
create table local (a int check (a > 0) no inherit, b int check (b > 0))
> CREATE TABLE
select connoinherit, pg_get_constraintdef(oid) from pg_constraint where conrelid = 'local'::regclass order by conname
> t|CHECK ((a > 0)) NO INHERIT
> f|CHECK ((b > 0))
-- USING sees the columns that the same statement drops.
create table m (a int, b int unique, c int, check (a > b))
> CREATE TABLE
insert into m values (2, 1, 0)
> INSERT 0 1
alter table m alter a type text using (a + b)::text, drop column b
> ALTER TABLE
select * from m
> 3|0
alter table m drop column c, alter a type int using c + 9, add c text
> ALTER TABLE
select * from m
> 9|NULL
alter table m alter a type bigint using a, drop column a
> ERROR 42703
-- Maintenance.
analyze t (no_such_column)
> ERROR 42703
analyze t (a, a)
> ERROR 42701
analyze t (a, c)
> ANALYZE
analyze (no_such_option) t
> ERROR 42601
analyze (freeze) t
> ERROR 42601
vacuum t (a)
> ERROR 0A000
vacuum (analyze false) t (a)
> ERROR 0A000
vacuum (analyze, freeze) t (a)
> VACUUM
-- The kind of object, and its schema.
comment on table system_names is 'a view'
> ERROR 42809
truncate system_names
> ERROR 42809
copy system_names to stdout
> ERROR 42809
alter table nowhere.t add x int
> ERROR 3F000
drop table nowhere.t
> ERROR 3F000
drop type nowhere.e
> ERROR 3F000
drop table if exists nowhere.t
> DROP TABLE
alter table if exists missing set schema nowhere
> ALTER TABLE
create index i on t (b)
> CREATE INDEX
create index j on t (b)
> CREATE INDEX
drop index concurrently i, j
> ERROR 0A000
drop index concurrently i cascade
> ERROR 0A000
begin
> BEGIN
drop index concurrently i
> ERROR 25001
rollback
> ROLLBACK
drop index concurrently i
> DROP INDEX
-- The characteristics of a transaction.
begin
> BEGIN
savepoint p
> SAVEPOINT
set transaction read only
> SET
release p
> RELEASE
insert into t values (1)
> INSERT 0 1
set transaction read only
> SET
savepoint p
> SAVEPOINT
release p
> RELEASE
insert into t values (2)
> ERROR 25006
rollback
> ROLLBACK
begin isolation level serializable read only deferrable
> BEGIN
show transaction_deferrable
> on
> SHOW
commit and chain
> COMMIT
show transaction_deferrable
> on
> SHOW
select 1
> 1
set transaction not deferrable
> ERROR 25001
rollback
> ROLLBACK
show transaction_deferrable
> off
> SHOW
set default_transaction_deferrable = on
> SET
show transaction_deferrable
> on
> SHOW
reset default_transaction_deferrable
> RESET
-- Errors that PostgreSQL's grammar or its system columns cause.
create table bad (a int, check (a > 0) deferrable)
> ERROR 0A000
create table bad (a int, unique (a) not valid)
> ERROR 0A000
create table bad (a float(0))
> ERROR 22023
create role "none"
> ERROR 42939
select 'not supported' 'here'
> ERROR 42601
create table bad (a oid references t (tableoid))
> ERROR 0A000
alter table t drop xmin
> ERROR 0A000
alter table t alter ctid set not null
> ERROR 0A000
create table bad (a int references local)
> ERROR 42704
alter table t alter c add generated always as identity
> ERROR 22023
create index on t ((row(a, b)))
> ERROR 42P16
set constraints nowhere.c deferred
> ERROR 3F000
alter index tuned rename to retuned
> ALTER INDEX
create view collated as select c from t
> CREATE VIEW
create or replace view collated as select c collate "POSIX" from t
> ERROR 42P16
select has_table_privilege('t', 'rule'), has_table_privilege(1::oid, 't', 'select')
> f|f
set app."a-b" = 1
> ERROR 42602
select set_config('app..b', '1', false)
> ERROR 42602
set app.a_1$ = 1
> SET
