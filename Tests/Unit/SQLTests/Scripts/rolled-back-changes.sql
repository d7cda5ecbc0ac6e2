-- FileStore only. A schema change raises the epoch of a table outside the group of its database, and a rollback does not lower it.
create table t (id int primary key, v int) with (colocation = 'rolled_back')
> CREATE TABLE
create table other (k int)
> CREATE TABLE
begin isolation level serializable
> BEGIN
insert into other values (1)
> INSERT 0 1
savepoint s
> SAVEPOINT
alter table t add z int
> ALTER TABLE
rollback to s
> ROLLBACK
alter table t add z int
> ALTER TABLE
rollback to s
> ROLLBACK
commit
> COMMIT
begin isolation level serializable
> BEGIN
insert into other values (1)
> INSERT 0 1
savepoint s
> SAVEPOINT
insert into t values (1, 1)
> INSERT 0 1
rollback to s
> ROLLBACK
alter table t add z int
> ALTER TABLE
rollback to s
> ROLLBACK
commit
> COMMIT
begin isolation level serializable
> BEGIN
insert into other values (1)
> INSERT 0 1
savepoint s
> SAVEPOINT
lock table t
> LOCK TABLE
rollback to s
> ROLLBACK
alter table t add z int
> ALTER TABLE
rollback to s
> ROLLBACK
commit
> COMMIT
