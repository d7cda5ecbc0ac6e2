-- A schema change leaves the deferred checks that it does not concern for the commit.
create table a (id int primary key, note varchar(10))
> CREATE TABLE
create table b (r int references a deferrable initially deferred)
> CREATE TABLE
create table u (k int unique deferrable initially deferred)
> CREATE TABLE
create table other (v varchar(10), n int)
> CREATE TABLE
insert into u values (1)
> INSERT 0 1
begin
> BEGIN
insert into b values (1)
> INSERT 0 1
insert into u values (1)
> INSERT 0 1
alter table other alter v type varchar(20)
> ALTER TABLE
alter table other alter n type text
> ALTER TABLE
alter table a alter note type int using 0
> ALTER TABLE
insert into a values (1)
> INSERT 0 1
delete from u
> DELETE 2
commit
> COMMIT
begin
> BEGIN
insert into b values (2)
> INSERT 0 1
alter table other alter v type varchar(30)
> ALTER TABLE
commit
> ERROR 23503
-- The referenced column keeps its values.
create table names (name varchar(10) primary key)
> CREATE TABLE
create table uses (name varchar(10) references names initially deferred, n int)
> CREATE TABLE
insert into names values ('kept')
> INSERT 0 1
insert into uses values ('kept')
> INSERT 0 1
begin
> BEGIN
delete from names
> DELETE 1
alter table uses alter n type text
> ALTER TABLE
alter table uses alter name type varchar(20)
> ALTER TABLE
insert into names values ('kept')
> INSERT 0 1
commit
> COMMIT
-- It gets other values.
begin
> BEGIN
insert into b values (3)
> INSERT 0 1
alter table a alter id type bigint
> ERROR 23503
rollback
> ROLLBACK
-- DETACH from a referenced table.
create table pt (id int primary key) partition by list (id)
> CREATE TABLE
create table pt1 partition of pt for values in (1)
> CREATE TABLE
create table pt2 partition of pt for values in (2)
> CREATE TABLE
create table pt3 partition of pt for values in (3)
> CREATE TABLE
create table pr (r int references pt initially deferred)
> CREATE TABLE
begin
> BEGIN
insert into pr values (2)
> INSERT 0 1
insert into b values (4)
> INSERT 0 1
alter table pt detach partition pt1
> ALTER TABLE
insert into pt values (2)
> INSERT 0 1
insert into a values (4)
> INSERT 0 1
commit
> COMMIT
begin
> BEGIN
insert into pr values (3)
> INSERT 0 1
alter table pt detach partition pt3
> ALTER TABLE
commit
> ERROR 23503
-- ATTACH of a table that has the parent's foreign key, and DETACH from a referencing table.
create table ch (k int, r int references a initially deferred) partition by list (k)
> CREATE TABLE
create table ch1 (k int, r int references a initially deferred)
> CREATE TABLE
insert into ch1 values (1, 1)
> INSERT 0 1
begin
> BEGIN
insert into b values (5)
> INSERT 0 1
alter table ch attach partition ch1 for values in (1)
> ALTER TABLE
insert into a values (5)
> INSERT 0 1
commit
> COMMIT
begin
> BEGIN
delete from a where id = 1
> DELETE 1
alter table ch detach partition ch1
> ALTER TABLE
insert into a values (1)
> INSERT 0 1
commit
> COMMIT
