-- NULLIF returns its first operand, in the type that PostgreSQL's operator takes.
select nullif(date '2024-01-05', now()) - date '2024-01-01'
> 4
select pg_typeof(nullif(1::smallint, 0)), pg_typeof(nullif(1, 2::bigint)), pg_typeof(nullif(1::real, 2::float8)), pg_typeof(nullif(1, 2.5)), pg_typeof(nullif('a'::name, 'b'::text)), pg_typeof(nullif('a'::varchar, 'b'))
> smallint|integer|real|numeric|name|text
select nullif(0.1::real, 0.1::float8), nullif(0.5::real, 0.5::float8), nullif(1::smallint, 1::bigint)
> 0.1|NULL|NULL
select nullif(32767::smallint, 0) + 1::smallint
> ERROR 22003
create table moments (d date, t timestamp, n smallint)
> CREATE TABLE
insert into moments values ('2024-03-10', '2024-03-10 02:30', 0), ('2024-01-01', '2024-01-01', 1)
> INSERT 0 2
set timezone = 'America/New_York'
> SET
select nullif(t, timestamptz '2024-01-01'), nullif(d, t), nullif(d, timestamp '2024-01-01'), nullif(d::timestamp, timestamp '2024-01-01') from moments order by n
> 2024-03-10 02:30:00|2024-03-10|2024-03-10|2024-03-10 00:00:00
> NULL|NULL|NULL|NULL
reset timezone
> RESET
create index on moments (nullif(d, t), nullif(n, 0))
> CREATE INDEX
select pg_get_indexdef('moments_nullif_nullif1_idx'::regclass, k, false) from generate_series(1, 2) k
> NULLIF(d, t)
> NULLIF(n, 0)
select n from moments where nullif(d, t) = date '2024-03-10'
> 0
create view plain_moments as select nullif(d, t) as d, nullif(n, 0) as n, nullif(5, n) as five from moments
> CREATE VIEW
select pg_get_viewdef('plain_moments')
>  SELECT NULLIF(moments.d, moments.t) AS d,\n    NULLIF(moments.n, 0) AS n,\n    NULLIF(5, moments.n) AS five\n   FROM moments;
select d, pg_typeof(n), five from plain_moments order by 1
> 2024-03-10|smallint|5
> NULL|smallint|5
-- NULLIF and collations.
create collation caseless (provider = icu, locale = 'und-u-ks-level2', deterministic = false)
> CREATE COLLATION
create table words (a text collate "en-x-icu", b text collate "en-x-icu", c text collate caseless)
> CREATE TABLE
insert into words values ('x', 'Y', 'Q')
> INSERT 0 1
select nullif(greatest(a, b), ''), nullif(least(a, b), 'x'), nullif(greatest(c, 'a'), 'q'), nullif(least(c, 'a'), 'q') from words
> Y|NULL|NULL|a
select nullif(greatest(a, b), '') from words group by greatest(a, b)
> Y
select greatest(a collate "sv-x-icu", b) collate "C" < 'a', nullif('Z', a) < 'a', collation for (nullif('Z', a collate "C")) from words
> t|f|"C"
create view greatest_words as select case greatest(a, b) collate "C" when 'Y' then 1 end as one, least(a, b) in (select 'x') as two from words
> CREATE VIEW
table greatest_words
> 1|t
select pg_get_viewdef('greatest_words')
>  SELECT\n        CASE (GREATEST(words.a, words.b) COLLATE "C")\n            WHEN 'Y'::text THEN 1\n            ELSE NULL::integer\n        END AS one,\n    (LEAST(words.a, words.b) IN ( SELECT 'x'::text)) AS two\n   FROM words;
-- A field has its attribute's collation.
create type named as (id int, label text)
> CREATE TYPE
create view labeled as select (row(1, b)::named).label < 'a' as is_less from words
> CREATE VIEW
table labeled
> t
select pg_get_viewdef('labeled')
>  SELECT ((ROW(1, words.b)::named).label < 'a'::text) AS is_less\n   FROM words;
-- A volatile operand is evaluated once.
create sequence s
> CREATE SEQUENCE
select nullif(date '2024-01-01' + nextval('s')::int, timestamp '2024-01-03') from generate_series(1, 3)
> 2024-01-02
> NULL
> 2024-01-04
select nullif(chr(61 + nextval('s')::int) collate caseless, 'b') from generate_series(1, 3)
> A
> NULL
> C
-- A concatenation is as stable as the text forms of its operands.
create table labels (id int, s text, at timestamptz)
> CREATE TABLE
create unique index on labels ((s || id))
> CREATE INDEX
create index on labels (quote_literal(id), quote_nullable(s)) where id || s <> ''
> CREATE INDEX
create index on labels ((s || id::oid), age(timezone('UTC', at), timestamp '2000-01-01'))
> CREATE INDEX
create index on labels (age(timezone('UTC', at)))
> ERROR 42P17
create index on labels ((s || at))
> ERROR 42P17
create index on labels (quote_literal(at))
> ERROR 42P17
insert into labels values (1, 'a1'), (11, 'a')
> ERROR 23505
insert into labels values (1, 'a'), (2, 'a')
> INSERT 0 2
select id from labels where s || id = 'a' || 2
> 2
create table parts (id int, s text) partition by list ((s || id))
> CREATE TABLE
create table parts_a partition of parts for values in ('a1')
> CREATE TABLE
insert into parts values (1, 'a')
> INSERT 0 1
insert into parts values (2, 'a')
> ERROR 23514
create table timed_parts (at timestamptz) partition by list (('a' || at))
> ERROR 42P17
-- A type's name with one untyped literal, or with a string, is a cast unless a function matches exactly.
select pg_lsn('0/1'), pg_lsn('0/2'::text), pg_lsn(16::numeric), pg_lsn(16), pg_lsn(null), pg_lsn(pg_lsn('0/3'))
> 0/1|0/2|0/10|0/10|NULL|0/3
select date('2024-01-05'), int4('7'), text(5), int4multirange('{[1,2)}'), int4range('[1,3]'), timestamptz('2024-01-05 00:00+00'), macaddr8('08:00:2b:01:02:03')
> 2024-01-05|7|5|{[1,2)}|[1,4)|2024-01-05 00:00:00+00|08:00:2b:ff:fe:01:02:03
create domain code as text check (value <> '')
> CREATE DOMAIN
create function code(int) returns text language sql as $$ select 'function' $$
> CREATE FUNCTION
select code('1'), code(1), code('1'::text), pg_typeof(code('1'))
> 1|function|1|code
create view coded as select code('1') as a, code(1) as b, pg_lsn('0/1') as c
> CREATE VIEW
table coded
> 1|function|0/1
-- A modifier is checked once the type is known.
create table shapes (g geometry(Polygon, 4326))
> ERROR 42704
select null::geometry('Polygon', 4326)
> ERROR 42704
select null::numeric(wide)
> ERROR 22P02
select null::text(wide)
> ERROR 42601
select null::numeric(1 + 1)
> ERROR 42601
select null::numeric(a.b)
> ERROR 42601
select 1.25::numeric('3', "1")
> 1.3
-- The row of a typed table converts to its type, and that of a partition to the types of the tables above it.
create type point2 as (x int, y int)
> CREATE TYPE
create table points of point2
> CREATE TABLE
insert into points values (1, 2)
> INSERT 0 1
create function total(point2) returns int language sql as 'select $1.x + $1.y'
> CREATE FUNCTION
create function apart(point2, point2) returns int language sql as 'select $1.x - $2.y'
> CREATE FUNCTION
create operator <-> (function = apart, leftarg = point2, rightarg = point2)
> CREATE OPERATOR
select total(points), points.total, points <-> points, points::point2, pg_typeof(coalesce(points, null::point2)) from points
> 3|3|-1|(1,2)|point2
select total(p) from (select) one left join points p on false
> NULL
select row(1, 2)::point2::points
> ERROR 42846
create table holder (p point2)
> CREATE TABLE
insert into holder select points from points returning *
> (1,2)
> INSERT 0 1
create view totals as select total(p) from points p
> CREATE VIEW
table totals
> 3
alter table points not of
> ALTER TABLE
select total(points) from points
> ERROR 42883
table totals
> 3
create table whole (k int, v text) partition by list (k)
> CREATE TABLE
create table middle partition of whole for values in (1, 2) partition by list (k)
> CREATE TABLE
create table leaf partition of middle for values in (1)
> CREATE TABLE
create table reordered (v text, k int)
> CREATE TABLE
alter table middle attach partition reordered for values in (2)
> ALTER TABLE
insert into whole values (1, 'one'), (2, 'two')
> INSERT 0 2
create function label(whole) returns text language sql as 'select $1.k || $1.v'
> CREATE FUNCTION
select label(leaf), leaf::middle from leaf
> 1one|(1,one)
select label(reordered), reordered::whole from reordered
> 2two|(2,two)
select r::whole from (select) one left join reordered r on false
> NULL
select label(row(1, 2)::point2)
> ERROR 42883
select whole::leaf from whole
> ERROR 42846
