-- PostgreSQL 18. The literals, functions and small additions to the grammar of versions 16 to 18.
set time zone 'UTC'
> SET
select 0x1F, -0o17, 0b1_01, 1_000, 1_0.2_5e0_1, 0x_FFFF_FFFF, -0x8000_0000_0000_0000, 0x1_0000_0000_0000_0000
> 31|-15|5|1000|102.5|4294967295|-9223372036854775808|18446744073709551616
select pg_typeof(0x7FFFFFFF), pg_typeof(0x80000000), pg_typeof(-0x80000000), pg_typeof(0x8000000000000000)
> integer|bigint|integer|numeric
select ' -0x8000 '::int2, '+0b_11'::int4, '1_000_000'::int8, '0O17'::numeric, '1_0.0_1e-0_1'::numeric, '{0x10,1_1}'::int[], '0x0b'::int
> -32768|3|1000000|15|1.001|{16,11}|11
select '0x8000'::int2
> ERROR 22003
select '0xFFFFFFFFFFFFFFFFFFFFFFFFFFFF'::int8
> ERROR 22003
select t, pg_input_is_valid(t, 'int'), pg_input_is_valid(t, 'numeric') from unnest(array['_1', '1_', '1__0', '0x', '0x_', '0b2', '0x1.8', '1_0.5', '1._5', '1e_1', '-_1', '0x-1', '1 _0', 'x']) t
> _1|f|f
> 1_|f|f
> 1__0|f|f
> 0x|f|f
> 0x_|f|f
> 0b2|f|f
> 0x1.8|f|f
> 1_0.5|f|t
> 1._5|f|f
> 1e_1|f|f
> -_1|f|f
> 0x-1|f|f
> 1 _0|f|f
> x|f|f
select '1_0'::float8
> ERROR 22P02
select 1__0
> ERROR 42601

-- Subqueries without an alias.
select * from (select 1 as a), (values (2)), lateral (select a + column1 as b)
> 1|2|3
select a from (select 1 as a), (select 2 as a)
> ERROR 42702
create view unnamed as select * from (select 1 as a) join (select 1 as a, 2 as b) using (a)
> CREATE VIEW
do $$ begin execute 'create view copied as ' || pg_get_viewdef('unnamed'); end $$
> DO
select * from copied
> 1|2

-- Input.
create domain small as int not null check (value < 10)
> CREATE DOMAIN
create domain odd as int check (1 / value > 0)
> CREATE DOMAIN
select pg_input_is_valid('abc', 'varchar(2)'), pg_input_is_valid('{1,x}', 'int[]'), pg_input_is_valid('9', 'small'), pg_input_is_valid('10', 'small'), pg_input_is_valid('nothing', 'regclass'), pg_input_is_valid('{', 'jsonb'), pg_input_is_valid(null, 'int')
> f|f|t|f|f|f|NULL
select * from pg_input_error_info('99999', 'smallint')
> value "99999" is out of range for type smallint|NULL|NULL|22003
select * from pg_input_error_info('1', 'smallint')
> NULL|NULL|NULL|NULL
select * from pg_input_error_info(null, 'smallint')
> NULL|NULL|NULL|NULL
select v, (pg_input_error_info(v, 'date')).sql_error_code from unnest('{x,NULL,epoch}'::text[]) v where (pg_input_error_info(v, 'date')).hint is null
> x|22007
> NULL|NULL
> epoch|NULL
select (pg_input_error_info(value => '12', type_name => 'small')).sql_error_code
> 23514
select pg_input_is_valid('0', 'odd')
> ERROR 22012
select pg_input_is_valid('1', 'nothing')
> ERROR 42704
select pg_input_is_valid('1', 'int) + (1')
> ERROR 42601
select to_regtypemod('varchar(32)'), to_regtypemod('text'), to_regtypemod('nothing'), pg_basetype('small'), pg_basetype('int[]'), pg_basetype(1)
> 36|-1|NULL|integer|integer[]|NULL

-- Times.
set time zone 'Europe/Berlin'
> SET
select timestamptz '2024-01-01 00:00Z' at local, timestamp '2024-01-01 00:00' at local
> 2024-01-01 01:00:00|2024-01-01 00:00:00+01
select date_add('2024-03-30 12:00Z', '1 day'), date_add('2024-03-30 12:00Z', '1 day', 'UTC'), date_subtract('2024-03-11 12:00Z', '2 days', 'America/New_York')
> 2024-03-31 13:00:00+02|2024-03-31 14:00:00+02|2024-03-09 14:00:00+01
select generate_series(timestamptz '2024-03-09 12:00Z', '2024-03-11 12:00Z', '1 day', 'America/New_York')
> 2024-03-09 13:00:00+01
> 2024-03-10 12:00:00+01
> 2024-03-11 12:00:00+01
create function elapsed(timestamp) returns interval language sql return $1 - '2024-01-01'
> CREATE FUNCTION
select (timestamptz '2024-01-02 00:00Z' at local).elapsed is null
> f
create view local_time as select timestamptz '2024-01-01 00:00Z' at local as t
> CREATE VIEW
select pg_get_viewdef('local_time') like '%AT LOCAL%'
> t
set time zone 'UTC'
> SET
select interval 'infinity', interval ' -Infinity', interval '+infinity', -interval 'infinity', isfinite(interval 'infinity'), 'infinity'::interval(2), '+infinity'::date
> infinity|-infinity|infinity|-infinity|f|infinity|infinity
select interval 'infinity' + '1 day', interval '1 day' - interval 'infinity', interval '-infinity' * -2, interval '1 day' * 'infinity', interval 'infinity' / 3, interval '1 day' / 'infinity'
> infinity|-infinity|infinity|infinity|infinity|00:00:00
select timestamp '2000-01-01' + interval 'infinity', date '2000-01-01' - interval 'infinity', timestamp 'infinity' - timestamp '2000-01-01', age(timestamp '2000-01-01', 'infinity'), age(timestamptz '-infinity')
> infinity|-infinity|infinity|-infinity|infinity
select justify_interval('infinity'), date_trunc('day', interval '-infinity'), to_char(interval 'infinity', 'HH'), extract(epoch from interval '-infinity'), extract(day from interval 'infinity'), extract(month from interval 'infinity')
> infinity|-infinity|NULL|-Infinity|Infinity|NULL
select interval 'infinity' - interval 'infinity'
> ERROR 22008
select interval 'infinity' * 0
> ERROR 22008
select interval '0' * 'infinity'
> ERROR 22008
select timestamp 'infinity' - timestamp 'infinity'
> ERROR 22008
select timestamp '-infinity' + interval 'infinity'
> ERROR 22008
select time '01:00' + interval 'infinity'
> ERROR 22008
select interval 'infinity'::time
> ERROR 22008
select interval 'infinity 1 day'
> ERROR 22007
select date_bin('infinity', now(), now())
> ERROR 22008
select generate_series(now(), now(), 'infinity')
> ERROR 22023
select interval_send('-infinity'), array['infinity'::interval]
> \x80000000000000008000000080000000|{infinity}
select to_timestamp('2024 CET', 'YYYY TZ'), to_timestamp('2024 istx', 'YYYY TZ"x"'), to_timestamp('2024 -03:30', 'YYYY OF'), to_timestamp('2024 +2', 'YYYY TZ')
> 2023-12-31 23:00:00+00|2023-12-31 22:00:00+00|2024-01-01 03:30:00+00|2023-12-31 22:00:00+00
select to_timestamp('2024 QQ', 'YYYY TZ')
> ERROR 22007
create table spans (id int, span interval primary key)
> CREATE TABLE
insert into spans values (1, 'infinity'), (2, '1 day'), (3, '3 days'), (4, '178000000 years'), (5, '-infinity')
> INSERT 0 5
select id, span from spans where span > '2 days' or span < '0' order by span
> 5|-infinity
> 3|3 days
> 4|178000000 years
> 1|infinity
select sum(span), avg(span), max(span) from spans where id < 4
> infinity|infinity|infinity
select sum(span) from spans
> ERROR 22008
select id, avg(span) over (order by id rows 1 preceding) from spans where id < 4 order by id
> 1|infinity
> 2|infinity
> 3|2 days

-- Arrays.
select array_reverse('[0:2]={1,NULL,3}'::int[]), array_reverse('{{1,2},{3,4}}'::int[]), array_reverse('{}'::int[])
> [0:2]={3,NULL,1}|{{3,4},{1,2}}|{}
select array_sort(a), array_sort(a, true), array_sort(a, true, false), array_sort(a, descending => false, nulls_first => true) from (values ('{3,NULL,1,2}'::int[]), ('[2:4][1:2]={{2,1},{1,NULL},{1,5}}')) v (a)
> {1,2,3,NULL}|{NULL,3,2,1}|{3,2,1,NULL}|{NULL,1,2,3}
> [2:4][1:2]={{1,5},{1,NULL},{2,1}}|[2:4][1:2]={{2,1},{1,NULL},{1,5}}|[2:4][1:2]={{2,1},{1,NULL},{1,5}}|[2:4][1:2]={{1,5},{1,NULL},{2,1}}
select array_sort('{b,A,a}'::text[] collate "C"), array_sort('{b,A,a}'::text[] collate "en-x-icu")
> {A,a,b}|{a,A,b}
select array_sort(array['1'::json, '2'])
> ERROR 0A000
select array_sort(array_shuffle('[5:9]={1,2,3,4,5}'::int[])), array_dims(array_sample('[5:7][0:1]={{1,2},{3,4},{5,6}}'::int[], 2)), array_sample('{1}'::int[], 0)
> [5:9]={1,2,3,4,5}|[1:2][0:1]|{}
select count(distinct array_shuffle(array[1, 2, 3])) from generate_series(1, 400)
> 6
select array_sample(array[1], 2)
> ERROR 22023

-- Numbers and bytes.
select min(r), max(r), count(distinct r) from (select random(-2, 2) as r from generate_series(1, 400))
> -2|2|5
select min(r), max(r), count(distinct r) from (select random(min => 0.95, max => 1.1) as r from generate_series(1, 900))
> 0.95|1.10|16
select random(7, 7), random(-9223372036854775808, 9223372036854775807) is null, random(1.50, 1.5), random_normal(3, 0), random_normal(stddev => 0)
> 7|f|1.50|3|0
select abs(avg(r) - 10) < 0.5, abs(stddev(r) - 2) < 0.5 from (select random_normal(10, 2) as r from generate_series(1, 900))
> t|t
select random(2, 1)
> ERROR 22023
select random(0, 'NaN'::numeric)
> ERROR 22023
select to_bin(5), to_bin(-1), to_oct(8::int8), crc32('123456789'), crc32c('123456789'), crc32(''), reverse('\x0102'::bytea)
> 101|11111111111111111111111111111111|10|3421780262|3808858755|0|\x0201
select 258::int2::bytea, (-2)::bytea, 1::int8::bytea, '\xff'::bytea::int2, '\xfffe'::bytea::int2, ''::bytea::int, '\x8000000000000000'::bytea::int8
> \x0102|\xfffffffe|\x0000000000000001|255|-2|0|-9223372036854775808
select '\x010203'::bytea::int2
> ERROR 22003
select erf(0), erfc(0), erf('infinity'), gamma(5), lgamma(1), gamma('infinity'), gamma('nan'), unicode_assigned('a'), unicode_assigned(U&'\+10FFFF')
> 0|1|1|24|0|Infinity|NaN|t|f
select gamma(-1)
> ERROR 22003
select lgamma(0)
> ERROR 22003
select any_value(v), any_value(array[v]) filter (where v = 2), any_value(null::int) from (values (null), (2)) t (v)
> 2|{2}|NULL

-- UUIDs.
select uuid_extract_version(uuidv4()), uuid_extract_version(uuidv7()), uuid_extract_version('11111111-1111-1111-1111-111111111111'), uuid_extract_timestamp(uuidv4())
> 4|7|NULL|NULL
select uuid_extract_timestamp('C232AB00-9414-11EC-B3C8-9F6BDECED846'), uuid_extract_timestamp('017F22E2-79B0-7CC3-98C4-DC0C0C07398F')
> 2022-02-22 19:22:22+00|2022-02-22 19:22:22+00
select bool_and(u > previous) from (select u, lag(u) over (order by n) as previous from (select n, uuidv7() as u from generate_series(1, 500) n offset 0))
> t
select round(extract(epoch from uuid_extract_timestamp(uuidv7(shift => '-3 days')) - now()) / 86400)
> -3
select uuidv7('-3000 years')
> ERROR 22008

-- Definitions.
create table stored (a text storage external, b text storage default, c int)
> CREATE TABLE
alter table stored alter a set storage default, alter b set storage main, alter c set statistics default, set access method default
> ALTER TABLE
select attstorage from pg_attribute where attrelid = 'stored'::regclass and attnum > 0 order by attnum
> x
> m
> p
create table unstored (a int storage main)
> ERROR 0A000
create statistics on a, b from stored
> CREATE STATISTICS
select stxname from pg_statistic_ext where stxrelid = 'stored'::regclass
> stored_a_b_stat
alter domain odd add not null
> ALTER DOMAIN
select null::odd
> ERROR 23502
do $$ declare a stored.c%type[] := '{1,2}'; b stored%rowtype array[2]; c a%type[]; begin raise exception using errcode = case when concat(pg_typeof(a), pg_typeof(b), pg_typeof(c)) = 'integer[]stored[]integer[]' then 'P0004' end; end $$
> ERROR P0004
create function own_oid() returns oid language plpgsql as $$ declare o oid; begin get diagnostics o = pg_routine_oid; return o; end $$
> CREATE FUNCTION
select own_oid()::regproc
> own_oid
reset time zone
> RESET
