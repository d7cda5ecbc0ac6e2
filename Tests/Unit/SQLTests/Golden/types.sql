-- Types of the catalog
create type mood as enum ('sad', 'glad')
alter type mood add value 'calm' before 'glad'
create domain positive as int not null default 1 check (value > 0)
create type pair as (n int, m mood, s text)
create type span as range (subtype = float8, subtype_diff = float8mi)
comment on type mood is 'enum'
comment on type pair is 'composite'
create table typed of pair
create table declared (a mood, b positive, c pair, d pair[], e span, primary key (a, b, c, d, e))
insert into declared values ('calm', 2, '(1,glad,)', array['(,sad,x)'::pair], '(1.5,2]')
-- Built-in types, as key components and in rows
create table numbers (a int2, b int8, c float4, d float8, e numeric, f money, g oid, primary key (a, b, c, d, e, f, g))
insert into numbers values (-2, 5000000000, 1.5, -2.5, 12345678901234567890123.5, '1.25', 7), (0, 0, 'NaN', 'Infinity', 'NaN', '-1', 0)
create table times (a date, b time, c timetz, d timestamp, e timestamptz, f interval, primary key (a, b, c, d, e, f))
insert into times values ('1999-12-31', '01:02:03', '01:02:03+02', 'infinity', '2020-01-01 00:00+00', '1 mon -2 days 3 s')
create table strings (a char(3), b bytea, c uuid, d bit(3), e varbit, f jsonb, g json, primary key (a, b, c, d, e, f))
insert into strings values ('a', '\x000102', '00112233-4455-6677-8899-aabbccddeeff', '101', '01', '{"a": [1, "b", null, true]}', '[ 1 ]')
create table addresses (a inet, b cidr, c macaddr, d macaddr8, e pg_lsn, primary key (a, b, c, d, e))
insert into addresses values ('192.0.2.1/24', '2001:db8::/32', '02:00:00:00:00:01', '02:00:00:00:00:00:00:01', '1/2')
create table arrays (a int[] primary key)
insert into arrays values ('{}'), ('[0:1]={1,null}'), ('{{1,2},{3,4}}')
create table ranges (a numrange, b int4multirange, primary key (a, b))
insert into ranges values ('empty', '{}'), ('(,)', '{[1,3),[5,)}'), ('[1,2)', '{}'), ('(1,2]', '{}')
create table searches (a tsvector, b tsquery, primary key (a, b))
insert into searches values ('cat:1A,3 dog', '!cat:*A <2> (dog | bird) & fish')
-- Collations. Their tables are empty, because sort keys depend on the version of ICU.
create collation caseless (provider = icu, locale = 'und-u-ks-level2', deterministic = false)
create table names (a text collate caseless primary key, b text collate "sv-x-icu")
create index on names ((b < 'z'))
create table parted (a text collate "sv-x-icu") partition by range (a)
