-- Views
create table t (id integer primary key, name text, size integer)
> CREATE TABLE
insert into t values (1, 'a', 10), (2, 'b', 20), (3, 'b', 30)
> INSERT 0 3
create view v as select * from t where size > 10
> CREATE VIEW
create view totals (label, total) as select name, sum(size) from v group by 1
> CREATE VIEW
create view keyed as select id, name, count(*) from t group by id
> CREATE VIEW
select * from totals
> b|50
select v.id, total from v join totals on label = name where v.id = 2
> 2|50
select id, (select count(*) from v where v.size > t.size) from t order by 1
> 1|2
> 2|1
> 3|0
create view v as select 1
> ERROR 42P07
create view bad as select id, id from t
> ERROR 42701
create or replace view v as select id from t
> ERROR 42P16
create or replace view v as select *, size * 2 as twice from t
> CREATE VIEW
select * from v order by id
> 1|a|10|20
> 2|b|20|40
> 3|b|30|60
alter table t add column extra integer
> ALTER TABLE
alter table t rename column size to amount
> ALTER TABLE
alter table t rename to u
> ALTER TABLE
select * from v where id = 1
> 1|a|10|20
select * from totals order by 1
> a|10
> b|50
alter table u drop column amount
> ERROR 2BP01
alter table u alter column amount type bigint
> ERROR 0A000
alter table u drop column extra
> ALTER TABLE
alter table u drop constraint t_pkey
> ERROR 2BP01
drop table u
> ERROR 2BP01
drop table v
> ERROR 42809
drop view v
> ERROR 2BP01
alter view totals rename to sums
> ALTER VIEW
select table_name, table_type from information_schema.tables where table_schema = 'script' order by 1
> keyed|VIEW
> sums|VIEW
> u|BASE TABLE
> v|VIEW
drop view v cascade
> DROP VIEW
select * from sums
> ERROR 42P01
-- Enum types
create type mood as enum ('sad', 'fine', 'happy')
> CREATE TYPE
create type mood as enum ('x')
> ERROR 42710
create table m (id integer primary key, mood mood not null default 'fine' check (mood <> 'sad'), history mood[])
> CREATE TABLE
create index on m (mood)
> CREATE INDEX
insert into m values (1, 'happy', '{sad,happy}'), (2, default, null)
> INSERT 0 2
insert into m values (3, 'angry')
> ERROR 22P02
insert into m values (3, 'sad')
> ERROR 23514
insert into m values (3, 'fine'::text)
> ERROR 42804
alter type mood add value 'good' before 'happy'
> ALTER TYPE
alter type mood add value 'good'
> ERROR 42710
alter type mood add value if not exists 'good'
> ALTER TYPE
alter type mood rename value 'fine' to 'okay'
> ALTER TYPE
insert into m values (3, 'good'), (4, default)
> INSERT 0 2
select * from m order by mood desc, id
> 1|happy|{sad,happy}
> 3|good|NULL
> 2|okay|NULL
> 4|okay|NULL
select id from m where mood > 'okay' order by 1
> 1
> 3
select min(mood), max(mood)::text || '!', count(distinct mood), enum_range(null::mood), enum_first(null::mood) from m
> okay|happy!|3|{sad,okay,good,happy}|sad
select to_json(mood), 'sad' = any(history) from m where id = 1
> "happy"|t
select enumlabel from pg_enum where enumtypid = 'mood'::regtype order by enumsortorder
> sad
> okay
> good
> happy
select format_type(atttypid, atttypmod) from pg_attribute where attrelid = 'm'::regclass and attnum > 0 order by attnum
> integer
> mood
> mood[]
select pg_get_expr(adbin, adrelid) from pg_attrdef where adrelid = 'm'::regclass
> 'okay'::mood
select mood = 1 from m
> ERROR 42883
alter type mood rename to feeling
> ALTER TYPE
select pg_typeof(mood) from m where id = 1
> feeling
drop type feeling
> ERROR 2BP01
drop type feeling cascade
> DROP TYPE
select * from m order by 1
> 1
> 2
> 3
> 4
-- Cursors
declare c cursor for select 1
> ERROR 25P01
begin
> BEGIN
declare c cursor for select g from generate_series(1, 10) g
> DECLARE CURSOR
declare s scroll cursor for select id from u order by id
> DECLARE CURSOR
declare h cursor with hold for select id from u order by id
> DECLARE CURSOR
delete from u where id = 3
> DELETE 1
fetch 2 from c
> 1
> 2
> FETCH 2
move 3 in c
> MOVE 3
fetch c
> 6
> FETCH 1
fetch all from c
> 7
> 8
> 9
> 10
> FETCH 4
fetch c
> FETCH 0
fetch last from s
> 3
> FETCH 1
fetch backward 5 from s
> 2
> 1
> FETCH 2
fetch absolute 2 from s
> 2
> FETCH 1
fetch relative 0 from s
> 2
> FETCH 1
fetch h
> 1
> FETCH 1
close c
> CLOSE CURSOR
commit
> COMMIT
fetch all from h
> 2
> 3
> FETCH 2
fetch s
> ERROR 34000
close all
> CLOSE CURSOR ALL
fetch h
> ERROR 34000
-- Advisory locks and table locks
select pg_try_advisory_lock(1), pg_try_advisory_lock(1), pg_try_advisory_lock_shared(1, 2)
> t|t|t
select pg_advisory_unlock(1), pg_advisory_unlock(1), pg_advisory_unlock(1), pg_advisory_unlock(1, 2), pg_advisory_unlock_shared(1, 2)
> t|t|f|f|t
select pg_advisory_lock(5), pg_advisory_xact_lock(6), pg_try_advisory_xact_lock(5)
> ||t
select pg_advisory_unlock_all()
> 
lock table u
> ERROR 25P01
begin
> BEGIN
lock table u in share mode
> LOCK TABLE
lock table nothing
> ERROR 42P01
rollback
> ROLLBACK
-- Names in literals
create sequence counter
> CREATE SEQUENCE
create view numbers as select nextval('counter')
> CREATE VIEW
alter sequence counter rename to renamed
> ALTER SEQUENCE
select * from numbers
> 1
drop sequence renamed
> ERROR 2BP01
