-- ATTACH adopts a foreign key that has used another index of the referenced table. Its copies then use the parent's index too.
create table r (a int not null)
> CREATE TABLE
create unique index older on r (a)
> CREATE INDEX
create table p (k int, a int references r (a)) partition by list (k)
> CREATE TABLE
create table leaf partition of p default
> CREATE TABLE
alter table r add primary key (a)
> ALTER TABLE
create table t (k int, a int references r) partition by list (k)
> CREATE TABLE
alter table t attach partition p default
> ALTER TABLE
insert into r values (1)
> INSERT 0 1
insert into t values (1, 1)
> INSERT 0 1
insert into t values (1, 2)
> ERROR 23503
-- TRUNCATE includes the partitions of all named tables before it looks for foreign keys.
create table named_first (id int primary key)
> CREATE TABLE
create table named_later (id int) partition by list (id)
> CREATE TABLE
create table named_later_part partition of named_later (foreign key (id) references named_first) default
> CREATE TABLE
truncate named_first, named_later
> TRUNCATE TABLE
