-- PostgreSQL 18.
create table t (id int, name text, tags int[])
> CREATE TABLE
create index lowered on t (id, lower(name))
> CREATE INDEX
create view shown as select tablename, attname, null_frac, avg_width, n_distinct from pg_stats where schemaname = 'script' order by 1, 2
> CREATE VIEW
select pg_restore_attribute_stats('schemaname', 'script', 'relname', 't', 'attname', 'name', 'inherited', false, 'null_frac', 0.25::real, 'avg_width', 12, 'n_distinct', 5000::real)
> t
select reltuples from pg_class where oid = 't'::regclass
> -1
select * from pg_restore_relation_stats('version', 180000, 'schemaname', 'script', 'relname', 't', 'relpages', 7, 'reltuples', 1000::real, 'relallvisible', 0)
> t
select reltuples from pg_class where oid = 't'::regclass
> 1000
select pg_restore_attribute_stats('schemaname', 'script', 'relname', 't', 'attnum', 3::int2, 'inherited', false, 'n_distinct', -0.5::real, 'avg_width', 30, 'most_common_vals', '{"{1,2}","{3}"}'::text, 'most_common_freqs', '{0.5,0.25}'::real[], 'correlation', 0.5::real)
> t
select pg_restore_attribute_stats('schemaname', 'script', 'relname', 'lowered', 'attnum', 2::int2, 'inherited', false, 'n_distinct', 7::real, 'avg_width', 9)
> t
select pg_restore_attribute_stats('schemaname', 'script', 'relname', 't', 'attname', 'name', 'inherited', false, 'null_frac', 0.5::real, 'avg_width', null::int)
> t
table shown
> lowered|lower|0|9|7
> t|name|0.5|12|5000
> t|tags|0|30|-0.5
select staattnum, stawidth, stadistinct from pg_statistic where starelid = 't'::regclass order by 1
> 2|12|5000
> 3|30|-0.5
-- A bad value causes a warning, and the others are used.
select pg_restore_relation_stats('schemaname', 'script', 'relname', 't', 'reltuples', -2::real)
> f
select pg_restore_relation_stats('schemaname', 'script', 'relname', 't', 'reltuples', 'NaN'::real)
> f
select pg_restore_relation_stats('schemaname', 'script', 'relname', 't', 'reltuples', 2000::real, 'relpages', 'many'::text, 'colour', 1)
> f
select reltuples from pg_class where oid = 't'::regclass
> 2000
select pg_restore_attribute_stats('schemaname', 'script', 'relname', 't', 'attname', 'id', 'inherited', false, 'avg_width', 4, 'histogram_bounds', '{1,x}'::text)
> f
select pg_restore_attribute_stats('schemaname', 'script', 'relname', 't', 'attname', 'id', 'inherited', false, 'histogram_bounds', '{1,NULL}'::text)
> f
select pg_restore_attribute_stats('schemaname', 'script', 'relname', 't', 'attname', 'id', 'inherited', false, 'most_common_vals', '{1}'::text)
> f
select pg_restore_attribute_stats('schemaname', 'script', 'relname', 't', 'attname', 'id', 'inherited', false, 'most_common_vals', '{1,2}'::text, 'most_common_freqs', '{0.5}'::real[])
> f
table shown
> lowered|lower|0|9|7
> t|id|0|4|0
> t|name|0.5|12|5000
> t|tags|0|30|-0.5
-- Errors
select pg_restore_relation_stats('schemaname', 'script', 'reltuples', 1::real)
> ERROR 22023
select pg_restore_relation_stats('schemaname', 'script', 'relname', 'nothing')
> ERROR 42P01
select pg_restore_relation_stats('schemaname', 'nothing', 'relname', 't')
> ERROR 3F000
select pg_restore_relation_stats('schemaname', 'script', 'relname', 'shown')
> ERROR 42809
select pg_restore_attribute_stats('schemaname', 'script', 'relname', 't', 'attname', 'nothing', 'inherited', false)
> ERROR 42703
select pg_restore_attribute_stats('schemaname', 'script', 'relname', 't', 'attname', 'xmin', 'inherited', false)
> ERROR 0A000
select pg_restore_attribute_stats('schemaname', 'script', 'relname', 't', 'attname', 'id', 'attnum', 1::int2, 'inherited', false)
> ERROR 22023
select pg_restore_attribute_stats('schemaname', 'script', 'relname', 't', 'attname', 'id')
> ERROR 22023
-- A rollback undoes it, and one statement can make several calls.
begin
> BEGIN
select count(pg_clear_attribute_stats('script', 't', attname, false)::text) from pg_attribute where attrelid = 't'::regclass and attnum > 0
> 3
table shown
> lowered|lower|0|9|7
rollback
> ROLLBACK
select pg_clear_attribute_stats('script', 't', 'id', false), pg_clear_relation_stats('script', 't')
> |
select reltuples from pg_class where oid = 't'::regclass
> -1
table shown
> lowered|lower|0|9|7
> t|name|0.5|12|5000
> t|tags|0|30|-0.5
-- Only a role that can analyze the table may do so.
create role rs_user
> CREATE ROLE
grant usage on schema script to rs_user
> GRANT
grant select, insert on t to rs_user
> GRANT
set role rs_user
> SET
select pg_clear_relation_stats('script', 't')
> ERROR 42501
select pg_restore_attribute_stats('schemaname', 'script', 'relname', 'lowered', 'attnum', 2::int2, 'inherited', false)
> ERROR 42501
select count(*) from pg_statistic
> ERROR 42501
select tablename, attname from pg_stats where schemaname = 'script' order by 2
> t|name
> t|tags
reset role
> RESET
grant maintain on t to rs_user
> GRANT
set role rs_user
> SET
select pg_restore_relation_stats('schemaname', 'script', 'relname', 't', 'reltuples', 5::real)
> t
reset role
> RESET
drop owned by rs_user
> DROP OWNED
drop role rs_user
> DROP ROLE
