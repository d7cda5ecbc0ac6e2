-- Foreign keys between columns of different types. Tests/sql/comparisons/test_reference_types.py compares all pairs.

-- Many values of the child equal one of the parent.
create table tag (k char(3) primary key)
> CREATE TABLE
create table tagged (id int primary key, k varchar(8) references tag on update cascade on delete cascade)
> CREATE TABLE
create index on tagged (k)
> CREATE INDEX
insert into tag values ('a'), ('a!'), ('b')
> INSERT 0 3
insert into tagged values (1, 'a'), (2, 'a  '), (3, 'a      '), (4, 'a!'), (5, 'b')
> INSERT 0 5
insert into tagged values (6, ' a')
> ERROR 23503
update tag set k = 'c' where k = 'a'
> UPDATE 1
select id, k || '.' from tagged order by id
> 1|c.
> 2|c.
> 3|c.
> 4|a!.
> 5|b.
delete from tag where k in ('c', 'b')
> DELETE 2
select id from tagged
> 4
select conpfeqop[1]::regoperator, conffeqop[1]::regoperator from pg_constraint where conrelid = 'tagged'::regclass and contype = 'f'
> =(character,character)|=(character,character)

-- The padding of a child does not count, but the spaces of a parent of another type do.
create table word (k text primary key)
> CREATE TABLE
create table padded (k char(4) references word)
> CREATE TABLE
insert into word values ('a'), ('a '), ('b ')
> INSERT 0 3
insert into padded values ('a ')
> INSERT 0 1
insert into padded values ('b ')
> ERROR 23503
delete from word where k = 'a '
> DELETE 1
delete from word where k = 'a'
> ERROR 23503

-- Values that are equal in the referencing column can have different parents.
create extension citext schema script
> CREATE EXTENSION
create table caseless (id int primary key, k citext references word on delete cascade deferrable)
> CREATE TABLE
insert into caseless values (1, 'a'), (2, 'A')
> ERROR 23503
insert into caseless values (1, 'a')
> INSERT 0 1
update caseless set k = 'A'
> ERROR 23503
begin
> BEGIN
set constraints all deferred
> SET CONSTRAINTS
update caseless set k = 'A'
> UPDATE 1
update caseless set k = 'a'
> UPDATE 1
commit
> COMMIT
insert into word values ('A')
> INSERT 0 1
insert into caseless values (2, 'A')
> INSERT 0 1
delete from word where k = 'A'
> DELETE 1
select * from caseless
> 1|a
create table loaded (k citext)
> CREATE TABLE
insert into loaded values ('a'), ('A')
> INSERT 0 2
alter table loaded add foreign key (k) references word
> ERROR 23503

-- An update to an equal reference is not checked.
create table old_tags (k text)
> CREATE TABLE
insert into old_tags values ('z')
> INSERT 0 1
alter table old_tags add foreign key (k) references tag not valid
> ALTER TABLE
update old_tags set k = 'z '
> UPDATE 1
update old_tags set k = 'y'
> ERROR 23503
alter table old_tags validate constraint old_tags_k_fkey
> ERROR 23503

-- A child can have no equal among the values of the parent's type, or its cast can fail.
create table day (k date primary key)
> CREATE TABLE
create table moment (k timestamp references day on delete set null)
> CREATE TABLE
insert into day values ('2024-01-01'), ('infinity')
> INSERT 0 2
insert into moment values ('2024-01-01 00:00'), ('infinity')
> INSERT 0 2
insert into moment values ('2024-01-01 00:01')
> ERROR 23503
delete from day where k < 'infinity'
> DELETE 1
select k from moment order by k
> infinity
> NULL
create table weight (k real primary key)
> CREATE TABLE
create table exact (k numeric references weight on delete cascade, n bigint references weight on delete cascade)
> CREATE TABLE
insert into weight values (0.1), (16777216), (16777218)
> INSERT 0 3
insert into exact values (0.1, null), (0.100000001, null), (null, 16777217), (null, 16777218)
> INSERT 0 4
insert into exact values (1e40, null)
> ERROR 22003
delete from weight where k < 16777218
> DELETE 2
select * from exact
> NULL|16777218

-- The session's time zone decides. The skipped time 02:30 is the same instant as 03:30.
set time zone 'Europe/Berlin'
> SET
create table instant (k timestamptz primary key)
> CREATE TABLE
create table local (k timestamp references instant on delete cascade)
> CREATE TABLE
insert into instant values ('2024-03-31 01:30+00'), ('2024-10-27 00:30+00')
> INSERT 0 2
insert into local values ('2024-03-31 02:30'), ('2024-03-31 03:30')
> INSERT 0 2
insert into local values ('2024-10-27 02:30')
> ERROR 23503
delete from instant
> DELETE 2
select count(*) from local
> 0
create table clock (k timestamp primary key)
> CREATE TABLE
create table absolute (k timestamptz references clock)
> CREATE TABLE
insert into clock values ('2024-03-31 02:30')
> INSERT 0 1
insert into absolute values ('2024-03-31 01:30+00')
> INSERT 0 1
delete from clock
> ERROR 23503
set time zone 'UTC'
> SET
insert into absolute values ('2024-03-31 01:30+00')
> ERROR 23503
delete from absolute
> DELETE 1

-- Several columns, with an array, in partitions on both sides.
create table whole (a int[], b char(2), n numeric, primary key (b, n, a)) partition by list (b)
> CREATE TABLE
create table whole_x partition of whole for values in ('x')
> CREATE TABLE
create table whole_rest partition of whole default
> CREATE TABLE
create table part (a int[], b text, n int, foreign key (a, b, n) references whole (a, b, n) match full on update cascade initially deferred) partition by range (n)
> CREATE TABLE
create table part_low partition of part for values from (minvalue) to (5)
> CREATE TABLE
create table part_high partition of part default
> CREATE TABLE
begin
> BEGIN
insert into part values ('{1,2}', 'x  ', 1), ('{{1},{2}}', 'y', 2)
> INSERT 0 2
insert into whole values ('{1,2}', 'x', 1.0), ('{{1},{2}}', 'y', 2.00), ('{}', 'y', 2.5)
> INSERT 0 3
commit
> COMMIT
insert into part values ('[0:1]={1,2}', 'x', 1)
> ERROR 23503
insert into part values ('{1,2}', null, 1)
> ERROR 23503
update whole set a = a || 3, n = 7 where b = 'x'
> UPDATE 1
select * from part order by n
> {{1},{2}}|y|2
> {1,2,3}|x|7
delete from whole where n = 2.5
> DELETE 1
delete from whole where n = 2
> ERROR 23503
alter table whole detach partition whole_x
> ERROR 23503

-- A schema whose identifiers change from char to varchar, one column at a time, and that gets further columns of both types later.
create table team (id varchar(12) primary key)
> CREATE TABLE
create table member (id char(8) primary key, team char(8) not null references team)
> CREATE TABLE
create table badge (member char(8) references member, name text, primary key (member, name))
> CREATE TABLE
insert into team values ('t1')
> INSERT 0 1
insert into member values ('m1', 't1')
> INSERT 0 1
insert into badge values ('m1', 'first')
> INSERT 0 1
alter table member alter id type varchar(12)
> ALTER TABLE
alter table badge alter member type varchar(12)
> ALTER TABLE
alter table member alter team type varchar(12)
> ALTER TABLE
create table invitation (id char(8) primary key, member char(8) references member)
> CREATE TABLE
create table reminder (invitation text references invitation on update cascade on delete cascade)
> CREATE TABLE
alter table invitation drop constraint invitation_member_fkey, add foreign key (member) references member on delete cascade
> ALTER TABLE
insert into invitation values ('i1', 'm1')
> INSERT 0 1
insert into reminder values ('i1'), ('i1 ')
> INSERT 0 2
alter table invitation alter id type text
> ERROR 23503
delete from member
> ERROR 23503
delete from badge
> DELETE 1
delete from member
> DELETE 1
select count(*) from reminder
> 0

-- A new type can separate rows although no value changes.
create table label (k name primary key)
> CREATE TABLE
create table labelled (k varchar references label)
> CREATE TABLE
insert into label values (repeat('x', 63))
> INSERT 0 1
insert into labelled values (repeat('x', 70))
> INSERT 0 1
alter table labelled alter k type text
> ERROR 23503
alter table label alter k type text
> ERROR 23503
delete from label
> ERROR 23503
create table object (k oid primary key)
> CREATE TABLE
create table signed (k int references object)
> CREATE TABLE
insert into object values (4294967295)
> INSERT 0 1
insert into signed values (-1)
> INSERT 0 1
alter table signed alter k type bigint
> ERROR 22003
delete from object
> ERROR 23503

-- The pairs without an operator or an implicit cast.
create table rejected (k numeric references tag)
> ERROR 42804
create table rejected (k float8 references weight, n numeric references object)
> ERROR 42804
create table list (k bigint[] primary key)
> CREATE TABLE
create table rejected (k int[] references list)
> ERROR 42804
alter table tagged alter k type citext
> ERROR 42804
