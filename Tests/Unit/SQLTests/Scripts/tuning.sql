-- Formats and encodings
select '\x005c41ff0a'::bytea::text
> \x005c41ff0a
set bytea_output = Escape
> SET
select '\x005c41ff0a'::bytea::text
> \000\\A\377\012
select b, array[b], to_json(b), row(b) from (values ('\x005c41ff0a7f'::bytea)) v (b)
> \000\\A\377\012\177|{"\\000\\\\A\\377\\012\\177"}|"\\000\\\\A\\377\\012\\177"|("\\000\\\\A\\377\\012\\177")
set bytea_output = base64
> ERROR 22023
reset bytea_output
> RESET
select convert_to('é€', 'windows-1252'), convert_from('\x955c', 'Shift_JIS'), convert('\xe0', 'WIN1251', 'KOI8'), length('\x955c41', 'SJIS')
> \xe980|表|\xc1|2
select convert_to('€', 'LATIN1')
> ERROR 22P05
select convert_from('\x81', 'WIN1252')
> ERROR 22P05
select convert_from('\x95', 'SJIS')
> ERROR 22021
select convert_from('\x00e9', 'LATIN1')
> ERROR 22021
select convert_to('a', 'nothing')
> ERROR 22023
select length(convert_from('\x61ec', 'WIN1258')), length(convert_from(convert_to(repeat('é', 70000), 'LATIN1'), 'LATIN1'))
> 2|70000
select string_agg(pg_encoding_to_char(n), ' ' order by n), bool_and(pg_char_to_encoding(pg_encoding_to_char(n)) = n) from generate_series(-1, 41) n
>  SQL_ASCII EUC_JP EUC_CN EUC_KR EUC_TW EUC_JIS_2004 UTF8 MULE_INTERNAL LATIN1 LATIN2 LATIN3 LATIN4 LATIN5 LATIN6 LATIN7 LATIN8 LATIN9 LATIN10 WIN1256 WIN1258 WIN866 WIN874 KOI8R WIN1251 WIN1252 ISO_8859_5 ISO_8859_6 ISO_8859_7 ISO_8859_8 WIN1250 WIN1253 WIN1254 WIN1255 WIN1257 KOI8U SJIS BIG5 GBK UHC GB18030 JOHAB SHIFT_JIS_2004|t
select md5(string_agg(convert_from('\xe4e8', pg_encoding_to_char(n)), '' order by n)) from generate_series(8, 34) n
> 202e6a06d6871cec1b1c55f09e603920
select e, convert_to('日本\~', e) from unnest('{EUC_JP,EUC_CN,EUC_KR,EUC_TW,EUC_JIS_2004,SJIS,BIG5,GBK,UHC,GB18030}'::text[]) e
> EUC_JP|\xc6fccbdc5c7e
> EUC_CN|\xc8d5b1be5c7e
> EUC_KR|\xeceddce25c7e
> EUC_TW|\xc5cac6db5c7e
> EUC_JIS_2004|\xc6fccbdc5c7e
> SJIS|\x93fa967b5c7e
> BIG5|\xa4e9a5bb5c7e
> GBK|\xc8d5b1be5c7e
> UHC|\xeceddce25c7e
> GB18030|\xc8d5b1be5c7e
set client_encoding = nothing
> ERROR 22023
-- Tuning parameters
select set_config('maintenance_work_mem', '1.5 GB', false), set_config('effective_cache_size', '128', false), set_config('random_page_cost', '1.10', false)
> 1536MB|1MB|1.1
select setting, unit, source from pg_settings where name in ('maintenance_work_mem', 'effective_cache_size') order by name
> 128|8kB|session
> 1572864|kB|session
select set_config('synchronous_commit', 'LOCAL', false), set_config('synchronous_commit', 'false', false), set_config('vacuum_cost_delay', '0.5', false)
> local|off|500us
set random_page_cost = -1
> ERROR 22023
set random_page_cost = 'nan'
> ERROR 22023
set maintenance_work_mem = '1 min'
> ERROR 22023
set plan_cache_mode = sometimes
> ERROR 22023
-- Storage hints
create unlogged table hinted (id serial primary key with (fillfactor = 60), note text compression pglz, n int not null) with (fillfactor = 70, toast.autovacuum_enabled = off)
> CREATE TABLE
create table if not exists hinted (id int) with (fillfactor = 20)
> CREATE TABLE
create unique index hinted_n on hinted (n) with (deduplicate_items = off, fillfactor = 50)
> CREATE INDEX
create unlogged table hinted_copy with (autovacuum_enabled) as select 1 as a
select relname, relpersistence, reloptions from pg_class where relname like 'hinted%' order by 1
> hinted|u|{fillfactor=70}
> hinted_copy|u|{autovacuum_enabled=true}
> hinted_id_seq|u|NULL
> hinted_n|u|{deduplicate_items=off,fillfactor=50}
> hinted_pkey|u|{fillfactor=60}
select pg_get_indexdef('hinted_n'::regclass, 0, true)
> CREATE UNIQUE INDEX hinted_n ON hinted USING btree (n) WITH (deduplicate_items=off, fillfactor='50')
create table child (id int references hinted)
> ERROR 42P16
create unlogged table child (id int references hinted)
> CREATE TABLE
alter table child set logged
> ERROR 42P16
alter table hinted set logged, reset (fillfactor), set (parallel_workers = 2), cluster on hinted_n, replica identity using index hinted_n
> ALTER TABLE
alter table hinted add extra text, alter extra set statistics 5, alter note set storage main, alter n set (n_distinct = -0.5)
> ALTER TABLE
alter index hinted_n reset (fillfactor)
> ALTER INDEX
select relname, relpersistence, reloptions, relreplident from pg_class where relname like 'hinted%' order by 1
> hinted|p|{parallel_workers=2}|i
> hinted_copy|u|{autovacuum_enabled=true}|d
> hinted_id_seq|p|NULL|n
> hinted_n|p|{deduplicate_items=off}|n
> hinted_pkey|p|{fillfactor=60}|n
select attname, attstattarget, attstorage, attcompression, attoptions from pg_attribute where attrelid = 'hinted'::regclass and attnum > 0 order by attnum
> id|-1|p||NULL
> note|-1|m|p|NULL
> n|-1|p||{n_distinct=-0.5}
> extra|5|x||NULL
select indisclustered, indisreplident from pg_index where indrelid = 'hinted'::regclass order by indisprimary
> t|t
> f|f
alter table hinted set (nothing = 1)
> ERROR 22023
alter table hinted set (fillfactor = 20, fillfactor = 30)
> ERROR 22023
alter table hinted reset (fillfactor = 20)
> ERROR 42601
alter index hinted_n set (fastupdate = on)
> ERROR 22023
alter table hinted alter n set storage external
> ERROR 0A000
alter table hinted alter n set statistics -2
> ERROR 22023
alter table hinted alter nothing set statistics 2
> ERROR 42703
alter table hinted cluster on nothing
> ERROR 42704
create unlogged view v as select 1
> ERROR 42601
-- A new sequence of a column has the persistence of its table.
create unlogged table numbered (a int not null)
> CREATE TABLE
alter table numbered add b serial, alter a add generated always as identity
> ALTER TABLE
select relname, relpersistence from pg_class where relname like 'numbered%' order by 1
> numbered|u
> numbered_a_seq|u
> numbered_b_seq|u
alter sequence numbered_b_seq set logged
> ALTER SEQUENCE
alter table numbered set unlogged
> ALTER TABLE
select relpersistence from pg_class where relname = 'numbered_b_seq'
> p
-- A partitioned table keeps the persistence with which it was created.
create table divided (a serial) partition by list (a)
> CREATE TABLE
create unlogged table divided_too (a int) partition by list (a)
> CREATE TABLE
alter table divided set unlogged
> ALTER TABLE
alter table divided_too set logged
> ALTER TABLE
select relname, relpersistence from pg_class where relname like 'divided%' order by 1
> divided|p
> divided_a_seq|p
> divided_too|u
-- A logged table cannot reference an unlogged partition either.
create table referred (a int primary key) partition by list (a)
> CREATE TABLE
create table referred_rest partition of referred default
> CREATE TABLE
create table referring (a int references referred)
> CREATE TABLE
alter table referred_rest set unlogged
> ERROR 42P16
-- Sizes as text
select pg_size_pretty(n), pg_size_pretty(-n::numeric) from unnest('{0,10239,10240,10485247,10485248,9223372036854775807}'::int8[]) n
> 0 bytes|0 bytes
> 10239 bytes|-10239 bytes
> 10 kB|-10 kB
> 10239 kB|-10239 kB
> 10 MB|-10 MB
> 8192 PB|-8192 PB
select pg_size_bytes(s) from unnest('{1,"1.5 kB"," -2e1 mb ",1PB}'::text[]) s
> 1
> 1536
> -20971520
> 1125899906842624
select pg_size_bytes('1 AB')
> ERROR 22023
select pg_size_bytes('9000 PB')
> ERROR 22003
select pg_table_size(0), pg_column_size(1), pg_column_size('abc'::text)
> NULL|4|7
-- Descriptions of objects
select p, pg_index_column_has_property('hinted_n', 1, p), pg_index_has_property('hinted_n', p) from unnest('{asc,desc,nulls_last,index_scan}'::text[]) p
> asc|t|NULL
> desc|f|NULL
> nulls_last|t|NULL
> index_scan|NULL|t
grant select on hinted to public
> GRANT
select grantee = 0, privilege_type, is_grantable from pg_class, aclexplode(relacl) where relname = 'hinted' order by 1, 2
> f|DELETE|f
> f|INSERT|f
> f|REFERENCES|f
> f|SELECT|f
> f|TRIGGER|f
> f|TRUNCATE|f
> f|UPDATE|f
> t|SELECT|f
create view tagged as select id, array[note] as notes from hinted
> CREATE VIEW
select table_name, column_name from information_schema.view_column_usage where view_name = 'tagged' order by 2
> hinted|id
> hinted|note
select object_type, collection_type_identifier, data_type, udt_name from information_schema.element_types where object_name = 'tagged'
> TABLE|2|text|text
grant select on hinted_id_seq to public
> GRANT
select object_type, privilege_type, is_grantable from information_schema.usage_privileges where object_name = 'hinted_id_seq'
> SEQUENCE|USAGE|YES
select grantee, privilege_type, is_grantable from information_schema.udt_privileges where udt_name = 'hinted' order by 1
> PUBLIC|TYPE USAGE|NO
> admin|TYPE USAGE|YES
select information_schema._pg_char_max_length(1043, 14), information_schema._pg_numeric_precision(23, -1), information_schema._pg_numeric_scale(25, -1)
> 10|32|NULL
prepare listed (int) as select $1
> PREPARE
select name, statement, parameter_types, from_sql from pg_prepared_statements
> listed|prepare listed (int) as select $1|{integer}|t
insert into hinted (n, note) select n, case when n % 2 = 0 then 'x' end from generate_series(1, 40) n
> INSERT 0 40
alter table hinted alter n reset (n_distinct)
> ALTER TABLE
analyze hinted
> ANALYZE
select attname, null_frac, n_distinct from pg_stats where tablename = 'hinted' order by 1
> extra|1|0
> id|0|-1
> n|0|-1
> note|0.5|1
-- Columns that name objects
create table named (oid, types) as values ('hinted'::regclass, '{int4}'::regtype[]), ('child', '{}')
alter table named add primary key (oid)
> ALTER TABLE
create index on named (types)
> CREATE INDEX
select relname from pg_class where oid in (select oid from named) order by 1
> child
> hinted
select *, count(*) from named where oid = 'hinted'::regclass group by oid
> hinted|{integer}|1
