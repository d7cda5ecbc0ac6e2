-- FileStore only. The results were recorded from PostgreSQL 17.
create extension ltree
> CREATE EXTENSION
select 'a-b'::ltree ~ 'a-*', 'a-b'::ltree > 'a.b', nlevel(repeat('x', 1000)::ltree)
> t|t|1
create table h (p ltree) partition by hash (p)
> CREATE TABLE
create table h0 partition of h for values with (modulus 3, remainder 0)
> CREATE TABLE
create table h1 partition of h for values with (modulus 3, remainder 1)
> CREATE TABLE
create table h2 partition of h for values with (modulus 3, remainder 2)
> CREATE TABLE
create index on h using hash (p hash_ltree_ops)
> CREATE INDEX
insert into h select (repeat('a.', g % 4) || 'b' || g)::ltree from generate_series(1, 30) g union all select ''
> INSERT 0 31
select string_agg(right(tableoid::regclass::text, 1), '' order by p) from h
> 1100222201201221021121101010122
select p from h where p = 'a.b1'
> a.b1
drop table h
> DROP TABLE
drop extension ltree
> DROP EXTENSION
