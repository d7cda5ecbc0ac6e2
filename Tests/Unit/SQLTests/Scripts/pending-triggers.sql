-- The pending trigger events of a partition or a child block only those changes of its parent that reach it.
create function nop() returns trigger language plpgsql as 'begin return new; end'
> CREATE FUNCTION
create table t (id int, r int, n int not null default 1, constraint ck check (id > 0)) partition by range (id)
> CREATE TABLE
create table p partition of t default
> CREATE TABLE
create table o (id int, r int, n int not null, constraint ck check (id > 0))
> CREATE TABLE
create constraint trigger c after insert on t initially deferred for each row execute function nop()
> CREATE TRIGGER
create constraint trigger d after insert on o initially deferred for each row execute function nop()
> CREATE TRIGGER
begin
> BEGIN
insert into t values (1)
> INSERT 0 1
insert into o values (10, 1, 1)
> INSERT 0 1
alter table t rename r to q
> ALTER TABLE
alter table t rename q to r
> ALTER TABLE
alter table t rename constraint ck to ck2
> ALTER TABLE
alter table t rename constraint ck2 to ck
> ALTER TABLE
alter table t add unique (id)
> ALTER TABLE
alter table t add if not exists r int
> ALTER TABLE
alter table t drop if exists nope
> ALTER TABLE
alter table only t alter r set default 1
> ALTER TABLE
alter table t alter n set not null
> ALTER TABLE
alter table t validate constraint ck
> ALTER TABLE
alter table t enable row level security
> ALTER TABLE
savepoint s
> SAVEPOINT
alter table t add z int
> ERROR 55006
rollback to s
> ROLLBACK
alter table t drop r
> ERROR 55006
rollback to s
> ROLLBACK
alter table t alter r type bigint
> ERROR 55006
rollback to s
> ROLLBACK
alter table t alter r set default 2
> ERROR 55006
rollback to s
> ROLLBACK
alter table t add check (id < 100)
> ERROR 55006
rollback to s
> ROLLBACK
alter table t add primary key (id)
> ERROR 55006
rollback to s
> ROLLBACK
alter table t drop constraint ck
> ERROR 55006
rollback to s
> ROLLBACK
alter table t attach partition o for values from (10) to (20)
> ALTER TABLE
alter table t detach partition p
> ALTER TABLE
commit
> COMMIT
create table base (id int, r int, constraint un unique (r))
> CREATE TABLE
create table heir () inherits (base)
> CREATE TABLE
create constraint trigger c after insert on heir initially deferred for each row execute function nop()
> CREATE TRIGGER
begin
> BEGIN
insert into heir values (1)
> INSERT 0 1
alter table base rename r to q
> ALTER TABLE
alter table base add unique (id)
> ALTER TABLE
alter table base add check (id > 0) no inherit
> ALTER TABLE
alter table base add foreign key (q) references base (id)
> ALTER TABLE
alter table base drop constraint un
> ALTER TABLE
savepoint s
> SAVEPOINT
alter table base add z int
> ERROR 55006
rollback to s
> ROLLBACK
alter table base alter id set not null
> ERROR 55006
rollback to s
> ROLLBACK
alter table base add check (id < 100)
> ERROR 55006
rollback to s
> ROLLBACK
commit
> COMMIT
