-- FileStore only. PostgreSQL's deferred check of a removed key misses the rows of a partition that has been detached since.
create table a (id int primary key)
> CREATE TABLE
create table ch (k int, r int references a initially deferred) partition by list (k)
> CREATE TABLE
create table ch1 partition of ch for values in (1) partition by list (r)
> CREATE TABLE
create table ch11 partition of ch1 default
> CREATE TABLE
insert into a values (1)
> INSERT 0 1
insert into ch values (1, 1)
> INSERT 0 1
begin
> BEGIN
delete from a
> DELETE 1
alter table ch1 detach partition ch11
> ALTER TABLE
commit
> ERROR 23503
begin
> BEGIN
delete from a
> DELETE 1
alter table ch detach partition ch1
> ALTER TABLE
commit
> ERROR 23503
