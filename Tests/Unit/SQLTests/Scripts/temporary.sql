-- A temporary table hides a permanent one, unless the search path says otherwise.
select pg_my_temp_schema()
> 0
create table t (id int primary key, v text)
> CREATE TABLE
insert into t values (1, 'permanent')
> INSERT 0 1
prepare q as select v from t where id = 1
> PREPARE
execute q
> permanent
create temp table t as select id, 'temporary'::text as v from t
execute q
> temporary
select v from script.t union all select v from pg_temp.t
> permanent
> temporary
set search_path = script, pg_temp
> SET
execute q
> permanent
set search_path = pg_temp, script
> SET
create table by_path (a int)
> CREATE TABLE
set search_path = script
> SET
select relname, relpersistence from pg_class where relnamespace = pg_my_temp_schema() order by 1
> by_path|t
> t|t
select table_type from information_schema.tables where table_name = 'by_path'
> LOCAL TEMPORARY
select pg_is_other_temp_schema(pg_my_temp_schema()), (current_schemas(true))[1] like 'pg_temp_%', 't'::regclass, 'script.t'::regclass
> f|t|t|script.t
drop table t, by_path
> DROP TABLE
execute q
> permanent
-- Constraints, indexes and sequences.
create temp table items (id serial primary key, code text unique, n int check (n > 0) default 1)
> CREATE TABLE
insert into items (code) select 'c' || i from generate_series(1, 300) i
> INSERT 0 300
insert into items (code) values ('c7')
> ERROR 23505
insert into items (code, n) values ('x', 0)
> ERROR 23514
insert into items (code) values ('c7') on conflict (code) do update set n = 5 returning id, n
> 7|5
> INSERT 0 1
select id from items where id < 200 order by id desc limit 2
> 199
> 198
select id from items where code = 'c250'
> 250
select count(*), sum(n), currval('items_id_seq') from items
> 300|304|303
create unique index on items (n)
> ERROR 23505
create index concurrently by_n on items (n)
> CREATE INDEX
reindex table concurrently items
> REINDEX
update items set id = id + 1000
> UPDATE 300
select id from items where n = 5
> 1007
create temp table parts (item int references items on delete cascade)
> CREATE TABLE
insert into parts values (1001), (1002)
> INSERT 0 2
insert into parts values (1)
> ERROR 23503
delete from items where id > 1001
> DELETE 299
select * from parts
> 1001
alter table items alter n type numeric using n * 1.5, add extra int default 9
> ALTER TABLE
alter table items rename to things
> ALTER TABLE
analyze things
> ANALYZE
select * from things
> 1001|c1|1.5|9
truncate things restart identity cascade
> TRUNCATE TABLE
insert into things default values returning id
> 1
> INSERT 0 1
-- Rollbacks restore rows and definitions, but not sequences.
begin
> BEGIN
insert into things default values
> INSERT 0 1
savepoint a
> SAVEPOINT
drop table parts
> DROP TABLE
update things set extra = 0
> UPDATE 2
savepoint a
> SAVEPOINT
truncate things
> TRUNCATE TABLE
rollback to a
> ROLLBACK
select id, extra from things order by 1
> 1|0
> 2|0
release a
> RELEASE
rollback to a
> ROLLBACK
select id, extra, (select count(*) from parts) from things order by 1
> 1|9|0
> 2|9|0
discard temp
> DISCARD TEMP
select * from things
> ERROR 42P01
rollback
> ROLLBACK
insert into things default values returning id
> 3
> INSERT 0 1
select setval('items_id_seq', 40), nextval('items_id_seq')
> 40|41
begin read only
> BEGIN
insert into things default values returning id
> 42
> INSERT 0 1
create temp table no (a int)
> ERROR 25006
rollback
> ROLLBACK
-- One statement can write both kinds of table.
with gone as (delete from t returning v) insert into things (code) select v from gone returning code
> permanent
> INSERT 0 1
with gone as (delete from things returning id) insert into t select id from gone
> INSERT 0 3
select count(*) from t
> 3
-- The two kinds do not mix.
create temp table bad (a int references t)
> ERROR 42P16
create table bad (a int references things)
> ERROR 42P16
create temp table script.bad (a int)
> ERROR 42P16
create view script.bad as select * from things
> ERROR 42P16
alter table things set schema script
> ERROR 0A000
alter table t set schema pg_temp
> ERROR 0A000
create view implied as select t.id from t left join things using (id)
> CREATE VIEW
select relpersistence, (select count(*) from implied) from pg_class where oid = 'implied'::regclass
> t|3
drop table t
> ERROR 2BP01
drop table t cascade
> DROP TABLE
select * from implied
> ERROR 42P01
discard temp
> DISCARD TEMP
begin isolation level repeatable read
> BEGIN
savepoint early
> SAVEPOINT
create temp sequence s
> CREATE SEQUENCE
select nextval('s') as a into temp young
rollback to early
> ROLLBACK
select to_regclass('young'), to_regclass('s')
> NULL|NULL
create temp table young as select 2 as a
commit
> COMMIT
select * from young
> 2
-- ON COMMIT.
create temp table cleared (a int unique) on commit delete rows
> CREATE TABLE
begin
> BEGIN
create temp table brief on commit drop as select 1 as a
create view on_brief as select * from brief
> CREATE VIEW
insert into cleared select * from on_brief
> INSERT 0 1
declare held cursor with hold for select * from cleared
> DECLARE CURSOR
commit
> COMMIT
fetch all held
> 1
> FETCH 1
close held
> CLOSE CURSOR
insert into cleared values (1)
> INSERT 0 1
select count(*), to_regclass('brief'), to_regclass('on_brief') from cleared
> 0|NULL|NULL
create temp table bad (a int references cleared (a))
> ERROR 0A000
-- Other kinds of object.
create type pg_temp.mood as enum ('calm')
> CREATE TYPE
create domain pg_temp.small as int check (value < 10)
> CREATE DOMAIN
create temp table moods (m mood, s small)
> CREATE TABLE
insert into moods values ('calm', 11)
> ERROR 23514
create function pg_temp.one() returns int language sql as 'select 1'
> CREATE FUNCTION
select pg_temp.one()
> 1
select one()
> ERROR 42883
select small('1')
> ERROR 42883
create function pg_temp.copy_row() returns trigger language plpgsql as $$ begin insert into young values (new.s); return new; end $$
> CREATE FUNCTION
create trigger copying before insert on moods for each row execute function pg_temp.copy_row()
> CREATE TRIGGER
insert into moods select 'calm', a + 1 from young
> INSERT 0 1
select * from young order by 1
> 2
> 3
create function scratch(n int) returns bigint language plpgsql as $$ declare total bigint; begin create temp table work (a int primary key); insert into work values (n); begin insert into work values (100); insert into work values (n); exception when unique_violation then null; end; select sum(a) into total from work; drop table work; return total; end $$
> CREATE FUNCTION
select scratch(i) from generate_series(1, 3) i
> 1
> 2
> 3
discard temp
> DISCARD TEMP
select scratch(4)
> 4
select scratch(5)
> 5

-- ON COMMIT DELETE ROWS of a partition must not leave orphans, at either end of a foreign key.
create temp table keyed (id int primary key) partition by list (id)
> CREATE TABLE
create temp table keyed_rest partition of keyed default on commit delete rows
> CREATE TABLE
create temp table referring (id int references keyed)
> ERROR 0A000
create temp table referring (id int references keyed) partition by list (id) on commit delete rows
> CREATE TABLE
create temp table referring_rest partition of referring default
> ERROR 0A000
create temp table referring_rest partition of referring default on commit delete rows
> CREATE TABLE
