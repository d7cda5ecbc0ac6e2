-- Materialized views.
create table t (k int, v int default 1)
> CREATE TABLE
insert into t values (1, 10), (1, 20), (2, 5)
> INSERT 0 3
create materialized view m (k, total) with (fillfactor = 50) as select k, sum(v) from t group by k with no data
> CREATE MATERIALIZED VIEW
create view over_m as table m
> CREATE VIEW
table over_m
> ERROR 55000
refresh materialized view concurrently m
> ERROR 0A000
refresh materialized view m
> REFRESH MATERIALIZED VIEW
refresh materialized view concurrently m
> ERROR 55000
create unique index on m (total)
> CREATE INDEX
insert into t values (3, 5)
> INSERT 0 1
refresh materialized view concurrently m
> ERROR 23505
select * from m order by k
> 1|30
> 2|5
update t set v = 6 where k = 3
> UPDATE 1
refresh materialized view concurrently m
> REFRESH MATERIALIZED VIEW
select k from m where total = 6
> 3
create materialized view if not exists m as select 1 / 0
> CREATE MATERIALIZED VIEW
create materialized view copied as table m
select matviewname, hasindexes, ispopulated, definition from pg_matviews where schemaname = current_schema order by 1
> copied|f|t| SELECT m.k,\n    m.total\n   FROM m;
> m|t|t| SELECT t.k,\n    sum(t.v) AS total\n   FROM t\n  GROUP BY t.k;
select relkind, reloptions from pg_class where oid = 'm'::regclass
> m|{fillfactor=50}
insert into m values (1, 1)
> ERROR 42809
delete from over_m
> ERROR 55000
merge into m using t on true when matched then delete
> ERROR 0A000
truncate m
> ERROR 42809
select * from m for update
> ERROR 42809
alter table m add c int
> ERROR 42809
alter materialized view m alter k set default 1
> ERROR 42809
create table child (total bigint references m (total))
> ERROR 42809
drop table m
> ERROR 42809
refresh materialized view t
> ERROR 0A000
alter table t drop v
> ERROR 2BP01
alter table t alter v type bigint
> ERROR 0A000
alter table t rename v to w
> ALTER TABLE
alter materialized view m rename total to amount
> ALTER MATERIALIZED VIEW
comment on materialized view m is 'sums'
> COMMENT
refresh materialized view m
> REFRESH MATERIALIZED VIEW
create function twice(int) returns int immutable return 2 * $1
> CREATE FUNCTION
create index on m (twice(k))
> CREATE INDEX
drop function twice cascade
> DROP FUNCTION
select sum(amount) from m
> 41
-- A refresh runs as the owner, and leaves nothing behind.
create role view_keeper
> CREATE ROLE
create materialized view who as select current_user::text as name, set_config('application_name', 'changed', false)
alter materialized view who owner to view_keeper
> ALTER MATERIALIZED VIEW
refresh materialized view who
> REFRESH MATERIALIZED VIEW
select name, current_setting('application_name') = 'changed' from who
> view_keeper|f
alter materialized view m owner to view_keeper
> ALTER MATERIALIZED VIEW
refresh materialized view m
> ERROR 42501
drop owned by view_keeper cascade
> DROP OWNED
drop role view_keeper
> DROP ROLE
select count(*) from pg_matviews where schemaname = current_schema
> 0
create function nothing() returns trigger language plpgsql as 'begin return null; end'
> CREATE FUNCTION
create constraint trigger later after insert on t initially deferred for each row execute function nothing()
> CREATE TRIGGER
create function writes() returns int language sql as 'insert into t values (9) returning k'
> CREATE FUNCTION
create materialized view trap as select writes()
> ERROR 42501
-- Options and defaults.
create view small with (security_barrier) as select k, w, -k as negated from t where w < 5
> CREATE VIEW
alter view small set (check_option = local, security_invoker = off)
> ALTER VIEW
alter view small set (check_option = sometimes)
> ERROR 22023
select reloptions from pg_class where oid = 'small'::regclass
> {security_barrier=true,check_option=local,security_invoker=off}
create function seven() returns int return 7
> CREATE FUNCTION
alter view small alter w set default seven()
> ALTER VIEW
insert into small values (4)
> ERROR 44000
alter view small reset (check_option)
> ALTER VIEW
create view above as select k, w from small
> CREATE VIEW
insert into above values (4, default), (5, 2) returning *
> 4|7
> 5|2
> INSERT 0 2
update above set w = default where k = 5 returning *
> 5|NULL
> UPDATE 1
select column_default from information_schema.columns where table_name = 'small' and column_name = 'w'
> seven()
drop function seven
> ERROR 2BP01
drop function seven cascade
> DROP FUNCTION
insert into small values (6) returning *
> 6|1|-6
> INSERT 0 1
alter table small alter negated set default 0
> ALTER TABLE
insert into small values (6)
> ERROR 0A000
-- The elements of a schema.
create schema shop create view cheap as select id as grant from t with check option grant select on cheap to public create index on t (id) create table t (id int default nextval('ids')) create sequence ids
> CREATE SCHEMA
insert into shop.cheap default values returning *
> 1
> INSERT 0 1
create schema wrong create table public.t ()
> ERROR 42P15
create schema wrong create index on t (k)
> ERROR 42P01
select *, pg_sequence_last_value('shop.ids') from pg_sequence_parameters('shop.ids'::regclass)
> 1|1|9223372036854775807|1|f|1|20|1
drop schema shop cascade
> DROP SCHEMA
-- Typed tables, and tables from prepared statements.
create type pair as (a int, b text)
> CREATE TYPE
create table pairs of pair (primary key (a), b with options default 'x')
> CREATE TABLE
insert into pairs values (1)
> INSERT 0 1
alter table pairs add c int
> ERROR 42809
alter table pairs rename a to c
> ERROR 42809
alter type pair add attribute c int
> ERROR 2BP01
alter type pair add attribute c int cascade, alter attribute a type bigint cascade
> ALTER TYPE
alter type pair rename attribute b to d cascade
> ALTER TYPE
select row_to_json(pairs), pg_typeof(a) from pairs
> {"a":1,"d":"x","c":null}|bigint
prepare some_pairs (int) as select * from pairs where a = $1
> PREPARE
create table chosen as execute some_pairs (1)
deallocate some_pairs
> DEALLOCATE
alter table t of pair
> ERROR 42804
alter table chosen of pair
> ALTER TABLE
select is_typed, user_defined_type_name from information_schema.tables where table_name = 'chosen'
> YES|pair
alter table chosen not of
> ALTER TABLE
drop type pair
> ERROR 2BP01
drop type pair cascade
> DROP TYPE
select to_regclass('pairs'), * from chosen
> NULL|1|x|NULL
