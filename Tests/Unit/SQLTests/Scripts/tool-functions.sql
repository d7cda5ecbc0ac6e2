-- What administration and monitoring tools call.
create role tf_owner
> CREATE ROLE
create role "tf reader"
> CREATE ROLE
select '"tf reader"=wr*/tf_owner'::aclitem, ' group tf_owner=X/tf_owner '::aclitem, '=U/tf_owner'::aclitem
> "tf reader"=r*w/tf_owner|tf_owner=X/tf_owner|=U/tf_owner
select 'tf_nobody=r/tf_owner'::aclitem
> ERROR 42704
select 'tf_owner=q/tf_owner'::aclitem
> ERROR 22P02
select 'tf_owner'::aclitem
> ERROR 22P02
select 'tf_owner=r/'::aclitem
> ERROR 22P02
select makeaclitem(0, 'tf_owner'::regrole, 'update', true), makeaclitem('tf_owner'::regrole, 'tf_owner'::regrole, 'USAGE', false) = 'tf_owner=U/tf_owner'
> =w*/tf_owner|t
select makeaclitem(0, 10, 'fly', false)
> ERROR 22023
create domain code as varchar(5)
> CREATE DOMAIN
create table item (id int primary key, c code, span interval day to hour, saved aclitem[])
> CREATE TABLE
alter table item owner to tf_owner
> ALTER TABLE
grant select, update on item to "tf reader"
> GRANT
select relacl @> '"tf reader"=r/tf_owner'::aclitem, aclcontains(relacl, '"tf reader"=r*/tf_owner'), coalesce(relacl, '{}'::aclitem[]) from pg_class where oid = 'item'::regclass
> t|f|{tf_owner=arwdDxt/tf_owner,"\"tf reader\"=rw/tf_owner"}
insert into item (id, saved) select 1, relacl from pg_class where oid = 'item'::regclass
> INSERT 0 1
select saved[2], pg_typeof(saved), (select count(*) from aclexplode(saved)) from item
> "tf reader"=rw/tf_owner|aclitem[]|9
select information_schema._pg_truetypid(a.*, t.*)::regtype, information_schema._pg_truetypmod(a, t), information_schema._pg_interval_type(atttypid, atttypmod) from pg_attribute a join pg_type t on t.oid = atttypid where attrelid = 'item'::regclass and attnum between 1 and 3 order by attnum
> integer|-1|NULL
> character varying|9|NULL
> interval|67698687|DAY TO HOUR
select information_schema._pg_index_position('item_pkey'::regclass, 1::int2), information_schema._pg_index_position('item_pkey'::regclass, 2::int2)
> 1|NULL
select 'xml'::regtype::oid, 'point[]'::regtype, pg_lsn('0/10')
> 142|point[]|0/10
select has_parameter_privilege('work_mem', 'set'), has_parameter_privilege('tf_owner', 'log_statement', 'set, alter system')
> t|f
select has_parameter_privilege('work_mem', 'select')
> ERROR 22023
select has_tablespace_privilege('pg_default', 'create'), has_tablespace_privilege('tf_owner', 'pg_default', 'create')
> t|f
select has_server_privilege('nothing', 'usage')
> ERROR 42704
select has_foreign_data_wrapper_privilege('tf_owner', 1::oid, 'usage')
> NULL
select name, setting, unit from pg_show_all_settings() where name in ('block_size', 'wal_segment_size') order by 1
> block_size|8192|NULL
> wal_segment_size|16777216|B
select name, default_version from pg_available_extensions() where name = 'plpgsql'
> plpgsql|1.0
select name, version, relocatable, schema from pg_available_extension_versions() where name = 'plpgsql'
> plpgsql|1.0|f|pg_catalog
select pg_is_wal_replay_paused()
> ERROR 55000
select pg_last_xact_replay_timestamp(), pg_conf_load_time() <= now()
> NULL|t
select archived_count, last_archived_wal, stats_reset <= now() from pg_stat_archiver
> 0|NULL|t
select count(*) from pg_stat_bgwriter where buffers_clean >= 0
> 1
select confl_lock from pg_stat_database_conflicts where datname = current_database()
> 0
-- Grants on temporary relations.
create temp table notes (a serial, b text)
> CREATE TABLE
create temp view recent as select a from notes
> CREATE VIEW
set role tf_owner
> SET
select * from notes
> ERROR 42501
reset role
> RESET
begin
> BEGIN
grant all on notes, notes_a_seq to public
> GRANT
set role tf_owner
> SET
insert into notes (b) values ('x') returning a
> 1
> INSERT 0 1
rollback
> ROLLBACK
select has_table_privilege('tf_owner', 'notes', 'select'), relacl from pg_class where oid = 'notes'::regclass
> f|NULL
grant select (b), insert on notes to tf_owner
> GRANT
grant usage on sequence notes_a_seq to tf_owner
> GRANT
grant select on recent to tf_owner with grant option
> GRANT
set role tf_owner
> SET
insert into notes (b) values ('y')
> INSERT 0 1
select b from notes
> y
select a from notes
> ERROR 42501
select * from recent
> 2
grant select on recent to "tf reader"
> GRANT
reset role
> RESET
revoke select on recent from tf_owner
> ERROR 2BP01
revoke select on recent from tf_owner cascade
> REVOKE
revoke usage on sequence notes_a_seq from tf_owner
> REVOKE
alter table notes drop b
> ALTER TABLE
set role tf_owner
> SET
select count(*) from notes
> ERROR 42501
insert into notes default values
> ERROR 42501
select * from recent
> ERROR 42501
reset role
> RESET
alter table notes owner to "tf reader"
> ALTER TABLE
select relacl from pg_class where oid = 'notes'::regclass
> {"\"tf reader\"=arwdDxt/\"tf reader\"","tf_owner=a/\"tf reader\""}
drop table item, notes cascade
> DROP TABLE
drop role tf_owner, "tf reader"
> DROP ROLE
