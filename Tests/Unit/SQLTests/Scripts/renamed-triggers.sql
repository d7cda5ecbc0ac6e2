-- A deferred trigger sees the names and types that its table has when it fires.
create type mood as enum ('sad')
> CREATE TYPE
create table log (e text)
> CREATE TABLE
create function lg() returns trigger language plpgsql as $$ begin insert into log values (concat_ws(' ', tg_name, tg_table_schema, tg_table_name, tg_relname, to_json(new), pg_typeof(new), pg_typeof(new.m))); return null; end $$
> CREATE FUNCTION
create table t (id int, m mood)
> CREATE TABLE
create constraint trigger c after insert on t initially deferred for each row execute function lg()
> CREATE TRIGGER
begin
> BEGIN
insert into t values (1, 'sad')
> INSERT 0 1
alter table t rename to t2
> ALTER TABLE
commit
> COMMIT
begin
> BEGIN
insert into t2 values (2, 'sad')
> INSERT 0 1
alter table t2 rename id to k
> ALTER TABLE
commit
> COMMIT
begin
> BEGIN
insert into t2 values (3, 'sad')
> INSERT 0 1
alter trigger c on t2 rename to d
> ALTER TRIGGER
set constraints all immediate
> SET CONSTRAINTS
commit
> COMMIT
begin
> BEGIN
insert into t2 values (4, 'sad')
> INSERT 0 1
alter type mood rename value 'sad' to 'blue'
> ALTER TYPE
alter type mood rename to feeling
> ALTER TYPE
commit
> COMMIT
begin
> BEGIN
insert into t2 values (5, 'blue')
> INSERT 0 1
savepoint s
> SAVEPOINT
alter table t2 rename to t3
> ALTER TABLE
insert into t3 values (6, 'blue')
> INSERT 0 1
rollback to s
> ROLLBACK
commit
> COMMIT
create schema script_other
> CREATE SCHEMA
begin
> BEGIN
insert into t2 values (7, 'blue')
> INSERT 0 1
alter table t2 set schema script_other
> ALTER TABLE
commit
> COMMIT
begin
> BEGIN
insert into script_other.t2 values (8, 'blue')
> INSERT 0 1
alter schema script_other rename to script_renamed
> ALTER SCHEMA
commit
> COMMIT
drop schema script_renamed cascade
> DROP SCHEMA
create table parted (id int, m feeling) partition by list (id)
> CREATE TABLE
create table part partition of parted default
> CREATE TABLE
create constraint trigger c after insert on parted initially deferred for each row execute function lg()
> CREATE TRIGGER
begin
> BEGIN
insert into parted values (9, 'blue')
> INSERT 0 1
alter table parted rename id to k
> ALTER TABLE
alter table part rename to piece
> ALTER TABLE
commit
> COMMIT
select e from log order by e
> c script piece piece {"k":9,"m":"blue"} piece feeling
> c script t2 t2 {"id":1,"m":"sad"} t2 mood
> c script t2 t2 {"k":2,"m":"sad"} t2 mood
> d script t2 t2 {"k":3,"m":"sad"} t2 mood
> d script t2 t2 {"k":4,"m":"blue"} t2 feeling
> d script t2 t2 {"k":5,"m":"blue"} t2 feeling
> d script_other t2 t2 {"k":7,"m":"blue"} script_other.t2 feeling
> d script_renamed t2 t2 {"k":8,"m":"blue"} script_renamed.t2 feeling
-- A composite value of the event has the attributes that its type has by then.
create type pair as (x int, y text)
> CREATE TYPE
create table pairs (p pair)
> CREATE TABLE
create function lp() returns trigger language plpgsql as $$ begin insert into log values (concat_ws(' ', 'pair', (new.p).y, (new.p).z, new.p)); return null; end $$
> CREATE FUNCTION
create constraint trigger c after insert on pairs initially deferred for each row execute function lp()
> CREATE TRIGGER
begin
> BEGIN
insert into pairs values (row(1, 'a'))
> INSERT 0 1
alter type pair drop attribute x
> ALTER TYPE
alter type pair add attribute z int
> ALTER TYPE
insert into pairs values (row('b', 2))
> INSERT 0 1
commit
> COMMIT
select e from log where e like 'pair%' order by e
> pair a (a,)
> pair b 2 (b,2)
