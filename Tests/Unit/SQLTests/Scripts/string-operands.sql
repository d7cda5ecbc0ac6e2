-- A string that is compared with a name is not truncated.
create table tenants (v varchar primary key, c char(70), n name)
> CREATE TABLE
insert into tenants values (repeat('a', 70), repeat('a', 70), repeat('a', 63)), ('b', 'b', 'b')
> INSERT 0 2
select v = n, n = v, c = n, n < v, v = any(array[n]), n = any(array[v]), v in (select n from tenants), (v, 1) = (n, 1) from tenants order by v
> f|f|f|t|f|f|f|f
> t|t|t|f|t|t|t|t
select count(*) from pg_class where relname = 'tenants_pkey'::varchar
> 1
-- A varchar can become the first state of type text.
create aggregate joined(varchar) (sfunc = textcat, stype = text)
> CREATE AGGREGATE
select right(joined(v order by v), 3) from tenants
> aab
-- Thresholds follow the collation.
select width_bucket('B' collate "en-x-icu", array['a', 'c']), width_bucket('B' collate "C", array['a', 'c'])
> 1|0
-- The text of money is not immutable.
create table prices (s text, m money)
> CREATE TABLE
create index on prices ((s || m))
> ERROR 42P17
