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
-- The generated name of a domain's check avoids the other constraints of the schema.
create domain y as bigint check (value >= 1)
> CREATE DOMAIN
alter domain y rename to renamed
> ALTER DOMAIN
create domain y as int check (value <> 3)
> CREATE DOMAIN
alter domain y drop constraint y_check1
> ALTER DOMAIN
