-- Text forms
select '[1,5]'::int4range, ' (1,2) '::int4range, '(,)'::int8range, 'EMPTY'::numrange, '[1.0,1.00]'::numrange, '[,2.5]'::numrange
> [1,6)|empty|(,)|empty|[1.0,1.00]|(,2.5]
select '(2024-02-28,2024-02-29]'::daterange, '(-infinity,infinity]'::daterange, '[2024-01-01 10:00,)'::tsrange
> [2024-02-29,2024-03-01)|(-infinity,infinity]|["2024-01-01 10:00:00",)
select '{}'::int4multirange, '{ [7,9] , empty, [1,3), [3,4) }'::int4multirange, '{(1,2),(2,3)}'::nummultirange
> {}|{[1,4),[7,10)}|{(1,2),(2,3)}
select '[2,1]'::int4range
> ERROR 22000
select '[1,2147483647]'::int4range
> ERROR 22003
select '[1,2,3]'::int4range
> ERROR 22P02
select '[1,2) x'::int4range
> ERROR 22P02
select '{[1,2),}'::int4multirange
> ERROR 22P02
select int4range(1, 2, '[[')
> ERROR 42601
select int4range(1, 2, null)
> ERROR 22000
select int4multirange(int4range(1, 2), null)
> ERROR 22004
select int4range(null, 3, '[]'), int4multirange(), int4multirange(null), int4multirange(variadic array[int4range(5, 6), '[1,2]']), int4range(1, 3)::int4multirange
> (,4)|{}|NULL|{[1,3),[5,6)}|{[1,3)}
select to_json(int4range(1, 3)), array[numrange(1, 2)], row(int4range(1, 2))
> "[1,3)"|{"[1,2)"}|("[1,2)")
-- Operators and functions
select r @> 3, r @> '[2,3)', 5 <@ r, r && '[4,9)', r -|- '[5,9)', r << '[5,9)', r &< '[0,5)', r &> 'empty', r + '[5,7)', r * '[4,9)', r - '[3,9)' from int4range(1, 5) r
> t|t|f|t|t|t|t|f|[1,7)|[4,5)|[1,3)
select int4range(1, 2) + int4range(3, 4)
> ERROR 22000
select int4range(1, 9) - int4range(3, 4)
> ERROR 22000
select int4range(1, 9) && int8range(3, 4)
> ERROR 42883
select lower(r), upper(r), isempty(r), lower_inc(r), upper_inc(r), lower_inf(r), upper_inf(r) from unnest('{empty,"(,2]","[1,)"}'::numrange[]) r
> NULL|NULL|t|f|f|f|f
> NULL|2|f|f|t|t|f
> 1|NULL|f|t|f|f|t
select m - '{[2,6)}', m @> 4, m && int4range(3, 5), range_merge(m), unnest(m), lower('AB') from int4multirange('[1,3)', '[5,8)') m
> {[1,2),[6,8)}|f|f|[1,8)|[1,3)|ab
> {[1,2),[6,8)}|f|f|[1,8)|[5,8)|ab
select range_agg(r), range_intersect_agg(r), range_agg(r) filter (where false) from (values (int4range(1, 4)), ('[3,6)'), (null)) v (r)
> {[1,6)}|[3,4)|NULL
select range_overlaps(int4range(1, 3), int4range(2, 4))
> t
select isempty('[1,2]')
> ERROR 42725
-- Keys and indexes
create table spans (r numrange primary key, m int4multirange unique)
> CREATE TABLE
insert into spans values ('[1,2]', '{}'), ('[1,2)', '{[1,2)}'), ('(1,2)', '{[1,2),[4,)}'), ('empty', '{(,0)}'), ('(,-1e400)', null), ('[1,)', null), ('[0,NaN]', null)
> INSERT 0 7
insert into spans values ('[1.0,2.00]')
> ERROR 23505
select left(r::text, 8) from spans order by r
> empty
> (,-10000
> [0,NaN]
> [1,2)
> [1,2]
> [1,)
> (1,2)
select m from spans where m > '{}' order by m desc
> {[1,2),[4,)}
> {[1,2)}
> {(,0)}
create index on spans using gist (r, m)
> CREATE INDEX
create table visits as select n, int8range(n * 10, n * 10 + (1::int8 << n % 40)) as r from generate_series(0, 60) n
create index on visits using spgist (r)
> CREATE INDEX
create index on visits using brin (n int4_minmax_multi_ops) with (pages_per_range = 4)
> CREATE INDEX
set enable_seqscan = off
> SET
select (select count(*) from spans where r @> 1.0), (select count(*) from spans where r <@ '[1,2]'), (select count(*) from spans where r @> 'empty'), (select count(*) from spans where m && int4range(9, 10))
> 4|4|7|1
select (select count(*) from visits where r && '[415,425)'), (select count(*) from visits where r -|- '[401,410)'), (select count(*) from visits where r << '[100,)'), (select count(*) from visits where n > 57)
> 32|2|6|3
reset enable_seqscan
> RESET
create index on visits (n int4_ops, r range_ops)
> CREATE INDEX
create index on visits (n int8_ops)
> ERROR 42804
create index on visits (n missing_ops)
> ERROR 42704
create index on visits using gist (n)
> ERROR 42704
create unique index on visits using brin (n)
> ERROR 0A000
create index on visits using missing (n)
> ERROR 42704
select indexdef from pg_indexes where tablename = 'visits' order by 1
> CREATE INDEX visits_n_idx ON script.visits USING brin (n int4_minmax_multi_ops) WITH (pages_per_range='4')
> CREATE INDEX visits_n_r_idx ON script.visits USING btree (n, r)
> CREATE INDEX visits_r_idx ON script.visits USING spgist (r)
-- Types of the user
create type words as range (subtype = text, collation = "C")
> CREATE TYPE
create type floatrange as range (subtype = float8, subtype_diff = float8mi, multirange_type_name = floats)
> CREATE TYPE
select words('a b', 'c"'), '["",\,)'::words, words(null, 'x', '(]'), words_multirange(words('a', 'c'), words('b', 'd')), floats(), pg_typeof(multirange(floatrange(1, 2)))
> ["a b","c""")|["",",")|(,x]|{[a,d)}|{}|floats
select rngtypid::regtype, rngsubtype::regtype, rngmultitypid::regtype, rngcollation, rngcanonical, rngsubdiff, typtype, typalign from pg_range join pg_type on oid = rngtypid order by typname
> daterange|date|datemultirange|0|daterange_canonical|daterange_subdiff|r|i
> floatrange|double precision|floats|0|-|float8mi|r|d
> int4range|integer|int4multirange|0|int4range_canonical|int4range_subdiff|r|i
> int8range|bigint|int8multirange|0|int8range_canonical|int8range_subdiff|r|d
> numrange|numeric|nummultirange|0|-|numrange_subdiff|r|i
> tsrange|timestamp without time zone|tsmultirange|0|-|tsrange_subdiff|r|d
> tstzrange|timestamp with time zone|tstzmultirange|0|-|tstzrange_subdiff|r|d
> words|text|words_multirange|950|-|-|r|i
create type broken as range (subtype = json)
> ERROR 42704
create type broken as range (subtype = int, subtype_diff = int4mi)
> ERROR 42P17
create type broken as range (subtype = int, collation = "C")
> ERROR 42809
create type broken as range (subtype = int, multirange_type_name = words)
> ERROR 42710
create type broken as range (size = 1)
> ERROR 42601
create type size as enum ('s', 'm', 'l')
> CREATE TYPE
create type sizerange as range (subtype = size)
> CREATE TYPE
create table fits (r sizerange default '[s,m]', m sizemultirange default sizemultirange(sizerange('m', null)))
> CREATE TABLE
insert into fits default values
> INSERT 0 1
alter type size rename value 'm' to 'medium'
> ALTER TYPE
insert into fits default values
> INSERT 0 1
table fits
> [s,medium]|{[medium,)}
> [s,medium]|{[medium,)}
drop type sizemultirange
> ERROR 2BP01
drop function sizerange(size, size)
> ERROR 2BP01
drop type size
> ERROR 2BP01
drop type size cascade
> DROP TYPE
select count(*) from pg_proc where proname in ('sizerange', 'sizemultirange')
> 0
create domain digit as int check (value < 10)
> CREATE DOMAIN
create type digits as range (subtype = digit)
> CREATE TYPE
select '[1,9]'::digits
> [1,9]
select '{[1,10]}'::digits_multirange
> ERROR 23514
drop type digits
> DROP TYPE
-- Polymorphic functions
create function breadth(r anyrange) returns anyelement language plpgsql as 'begin return upper(r) - lower(r); end'
> CREATE FUNCTION
create function has(anycompatiblemultirange, anycompatible) returns bool language sql as 'select $1 @> $2'
> CREATE FUNCTION
select breadth(int4range(2, 7)), breadth(floatrange(1, 1.5)), has('{[1,3]}'::nummultirange, 2)
> 5|0.5|t
select has('{[1,3]}'::int4multirange, 2.5)
> ERROR 42883
select breadth('[1,2]')
> ERROR 42804
create function broken(anyelement) returns anyrange language sql as 'select null'
> ERROR 42P13
