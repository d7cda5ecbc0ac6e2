-- The parameters that cannot change.
select current_setting('shared_buffers', true) ~ '^\d+.B$', current_setting('autovacuum_analyze_threshold')::int > 0, current_setting('nothing', true)
> t|t|NULL
show checkpoint_timeout
> 5min
> SHOW
show log_file_mode
> 0600
> SHOW
show seed
> unavailable
> SHOW
select setting, unit, context, vartype from pg_settings where name = 'checkpoint_timeout'
> 300|s|sighup|integer
set log_min_duration_sample to -1
> SET
set log_lock_waits = false
> SET
set checkpoint_timeout = '5min'
> ERROR 55P02
create role sp_user
> CREATE ROLE
set role sp_user
> SET
show data_directory
> ERROR 42501
select current_setting('shared_preload_libraries', true)
> ERROR 42501
select name from pg_settings where name in ('data_directory', 'fsync')
> fsync
set log_lock_waits = off
> ERROR 42501
reset role
> RESET
grant pg_read_all_settings to sp_user
> GRANT ROLE
set role sp_user
> SET
select name from pg_settings where name in ('data_directory', 'fsync') order by 1
> data_directory
> fsync
reset role
> RESET
drop role sp_user
> DROP ROLE
-- pg_dump keeps the views of users from running.
create table plain as select 1 as a
create view seen as table plain
> CREATE VIEW
create function counted() returns bigint language plpgsql as 'begin return (select count(*) from seen); end'
> CREATE FUNCTION
select * from seen
> 1
set restrict_nonsystem_relation_kind = view, "foreign-table"
> SET
select * from seen
> ERROR 55000
select counted()
> ERROR 55000
delete from seen
> ERROR 55000
select a, pg_get_viewdef('seen') ~ 'plain', (select count(*) from pg_views where viewname = 'seen') from plain
> 1|t|1
set restrict_nonsystem_relation_kind = 'table'
> ERROR 22023
set restrict_nonsystem_relation_kind = 'foreign-table'
> SET
select * from seen
> 1
reset restrict_nonsystem_relation_kind
> RESET
