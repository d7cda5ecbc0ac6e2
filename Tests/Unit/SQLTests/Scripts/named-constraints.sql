-- Only a constraint with an index can be an arbiter.
create table arbiter (a int constraint k check (a > 0))
> CREATE TABLE
insert into arbiter values (1) on conflict on constraint k do nothing
> ERROR 42809
insert into arbiter values (1) on conflict on constraint nope do nothing
> ERROR 42704
