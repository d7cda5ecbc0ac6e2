-- A cascade that reaches a unique index also drops the foreign keys that use it.
create collation plain from "C"
> CREATE COLLATION
create table t (a text)
> CREATE TABLE
create unique index on t (a collate plain)
> CREATE INDEX
create table u (a text references t (a))
> CREATE TABLE
drop collation plain cascade
> DROP COLLATION
insert into u values ('a')
> INSERT 0 1
select count(*) from pg_constraint where conrelid = 'u'::regclass
> 0
-- A constant that names an index depends on it.
create table indexed (k int primary key, a int)
> CREATE TABLE
create index i on indexed (a)
> CREATE INDEX
create view v as select 'i'::regclass
> CREATE VIEW
create table d (r regclass default 'indexed_pkey')
> CREATE TABLE
drop index i
> ERROR 2BP01
alter table indexed drop a
> ERROR 2BP01
alter table indexed drop constraint indexed_pkey
> ERROR 2BP01
drop table indexed
> ERROR 2BP01
drop index i cascade
> DROP INDEX
select * from v
> ERROR 42P01
drop table indexed cascade
> DROP TABLE
insert into d default values returning r
> NULL
> INSERT 0 1

-- LIKE copies the comment of an index, but not that of its constraint.
create table noted (id int constraint noted_key primary key)
> CREATE TABLE
comment on constraint noted_key on noted is 'note'
> COMMENT
create table renoted (like noted including all)
> CREATE TABLE
select obj_description(oid, 'pg_constraint') from pg_constraint where conrelid = 'renoted'::regclass
> NULL
