-- FileStore only. ON CONFLICT DO UPDATE cannot reach a row that a view hides, whereas PostgreSQL updates it (Docs/SQL.md).
create table t (id int primary key, v text, shown bool default true)
> CREATE TABLE
insert into t values (1, 'hidden', false), (2, 'open', true), (4, 'unknown', null)
> INSERT 0 3
create view barrier with (security_barrier) as select id, v from t where shown
> CREATE VIEW
insert into barrier values (1, 'x') on conflict (id) do update set v = barrier.v returning *
> ERROR 0A000
insert into barrier values (4, 'x') on conflict (id) do update set v = 'x'
> ERROR 0A000
insert into barrier values (2, 'x'), (3, 'new') on conflict (id) do update set v = barrier.v || '!' returning *
> 2|open!
> 3|new
> INSERT 0 2
insert into barrier values (1, 'x') on conflict do nothing
> INSERT 0 0
with changed as (insert into barrier values (1, 'x') on conflict (id) do update set v = 'x' returning *) select * from changed
> ERROR 0A000
-- The condition of the statement never sees the row.
insert into barrier values (1, 'x') on conflict (id) do update set v = 'x' where barrier.v::int > 0
> ERROR 0A000
insert into barrier values (1, 'x') on conflict (id) do update set v = 'x' where false
> ERROR 0A000
-- The conditions of all views count, from the bottom up, with or without a barrier.
create view above as select * from barrier where case when id = 1 then v::int > 0 else true end
> CREATE VIEW
insert into above values (1, 'x') on conflict (id) do update set v = 'x'
> ERROR 0A000
create view plain as select * from t where shown
> CREATE VIEW
create view over_plain with (security_barrier) as select * from plain
> CREATE VIEW
insert into over_plain values (1, 'x') on conflict (id) do update set v = 'x'
> ERROR 0A000
create view everything with (security_barrier) as select * from t
> CREATE VIEW
create view over_everything as select * from everything where shown
> CREATE VIEW
insert into over_everything values (1, 'x') on conflict (id) do update set v = 'x'
> ERROR 0A000
insert into everything values (1, 'x') on conflict (id) do update set v = 'reached' returning *
> 1|reached|f
> INSERT 0 1
insert into plain values (1, 'x') on conflict (id) do update set v = 'again' returning *
> ERROR 0A000
-- Subqueries, check options, triggers and large values.
create table allowed (id int)
> CREATE TABLE
insert into allowed values (2)
> INSERT 0 1
create view listed with (security_barrier) as select * from t where exists (select from allowed where allowed.id = t.id) with check option
> CREATE VIEW
insert into listed values (2, 'x') on conflict (id) do update set v = 'listed' returning *
> 2|listed|t
> INSERT 0 1
insert into listed values (3, 'x') on conflict (id) do update set id = 2
> ERROR 0A000
create view flagged as select t.*, (select count(*) from allowed where allowed.id = t.id) as n from t
> CREATE VIEW
create view over_flagged with (security_barrier) as select * from flagged where n > 0
> CREATE VIEW
insert into over_flagged values (2, 'x') on conflict (id) do update set v = 'flagged' returning *
> 2|flagged|t|1
> INSERT 0 1
insert into over_flagged values (3, 'x') on conflict (id) do update set v = 'flagged' returning *
> ERROR 0A000
create table large (id int primary key, body text, n int)
> CREATE TABLE
insert into large select g, g || string_agg(md5(i::text), ''), 0 from generate_series(1, 2) g, generate_series(1, 2000) i group by g
> INSERT 0 2
create view first_large with (security_barrier) as select id, n from large where body like '1%'
> CREATE VIEW
insert into first_large values (1, 1) on conflict (id) do update set n = 1 returning *
> 1|1
> INSERT 0 1
insert into first_large values (2, 1) on conflict (id) do update set n = 1 returning *
> ERROR 0A000
create function fails() returns trigger language plpgsql as $$ begin raise 'saw %', old.v; end $$
> CREATE FUNCTION
create trigger watching before update on t for each row execute function fails()
> CREATE TRIGGER
insert into barrier values (1, 'x') on conflict (id) do update set v = 'x'
> ERROR 0A000
-- A partition with another order of columns.
create table parts (id int primary key, v text, shown bool) partition by range (id)
> CREATE TABLE
create table part (shown bool, v text, id int not null)
> CREATE TABLE
alter table parts attach partition part for values from (0) to (10)
> ALTER TABLE
insert into parts values (1, 'hidden', false), (2, 'open', true)
> INSERT 0 2
create view shown_parts with (security_barrier) as select id, v from parts where shown
> CREATE VIEW
insert into shown_parts values (1, 'x') on conflict (id) do update set v = 'x' returning *
> ERROR 0A000
insert into shown_parts values (2, 'x') on conflict (id) do update set v = 'x' returning *
> 2|x
> INSERT 0 1
