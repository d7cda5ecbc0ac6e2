-- Only a constraint with an index can be an arbiter.
create table arbiter (a int constraint k check (a > 0))
> CREATE TABLE
insert into arbiter values (1) on conflict on constraint k do nothing
> ERROR 42809
insert into arbiter values (1) on conflict on constraint nope do nothing
> ERROR 42704
-- A new partition keeps a key that it declares, even if it inherits one on the same columns.
create table parted (id int primary key) partition by list (id)
> CREATE TABLE
create table part partition of parted (id unique) for values in (5)
> CREATE TABLE
select conname from pg_constraint where conrelid = 'part'::regclass order by 1
> part_id_key
> part_pkey
