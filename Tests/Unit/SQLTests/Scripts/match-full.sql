-- A MATCH FULL key that is partly null is an error only if a row still has it when the constraint is checked.
create table pa (a int, b text, primary key (a, b))
> CREATE TABLE
insert into pa values (1, 'x')
> INSERT 0 1
create table ch (a int, b text, foreign key (a, b) references pa match full initially deferred)
> CREATE TABLE
begin
> BEGIN
insert into ch values (1, null), (null, 'x')
> INSERT 0 2
update ch set a = 1, b = 'x'
> UPDATE 2
commit
> COMMIT
begin
> BEGIN
insert into ch values (2, null)
> INSERT 0 1
delete from ch where a = 2
> DELETE 1
commit
> COMMIT
begin
> BEGIN
update ch set b = null
> UPDATE 2
update ch set a = null
> UPDATE 2
commit
> COMMIT
begin
> BEGIN
insert into ch values (1, null), (null, 'x')
> INSERT 0 2
update ch set b = 'x' where a = 1
> UPDATE 1
commit
> ERROR 23503
begin
> BEGIN
savepoint s
> SAVEPOINT
insert into ch values (1, null)
> INSERT 0 1
rollback to s
> ROLLBACK
commit
> COMMIT
begin
> BEGIN
insert into ch values (1, null)
> INSERT 0 1
set constraints all immediate
> ERROR 23503
rollback
> ROLLBACK
begin
> BEGIN
set constraints all immediate
> SET CONSTRAINTS
insert into ch values (null, 'x')
> ERROR 23503
rollback
> ROLLBACK
insert into ch values (1, null)
> ERROR 23503
select * from ch
> NULL|NULL
> NULL|NULL
-- An immediate key is checked at the end of the statement, after the other constraints.
create table im (k int primary key, a int, b text, foreign key (a, b) references pa match full)
> CREATE TABLE
insert into im values (1, 1, null)
> ERROR 23503
insert into im values (1, 1, null), (1, 1, 'x')
> ERROR 23505
-- A partition has a copy of the key.
create table parted (a int, b text, foreign key (a, b) references pa match full initially deferred) partition by list (a)
> CREATE TABLE
create table part partition of parted default
> CREATE TABLE
begin
> BEGIN
insert into parted values (1, null)
> INSERT 0 1
update parted set b = 'x'
> UPDATE 1
commit
> COMMIT
insert into parted values (1, null)
> ERROR 23503
-- An older row under a NOT VALID key blocks neither other rows nor DETACH.
create table target (a int, b int, primary key (a, b)) partition by list (a)
> CREATE TABLE
create table target1 partition of target for values in (1)
> CREATE TABLE
create table target2 partition of target for values in (2)
> CREATE TABLE
insert into target values (2, 2)
> INSERT 0 1
create table old (a int, b int)
> CREATE TABLE
insert into old values (1, null)
> INSERT 0 1
alter table old add constraint fk foreign key (a, b) references target match full initially deferred not valid
> ALTER TABLE
begin
> BEGIN
insert into old values (2, null)
> INSERT 0 1
update old set b = 2 where a = 2
> UPDATE 1
commit
> COMMIT
alter table target detach partition target1
> ALTER TABLE
alter table old validate constraint fk
> ERROR 23503
update old set a = a where a = 1
> ERROR 23503
