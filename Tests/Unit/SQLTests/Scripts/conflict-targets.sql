-- ON CONFLICT finds an index whose expressions contain implicit casts
create table u (email varchar(80), state varchar(10), k integer, parent bigint, m integer, price numeric, code char(3))
> CREATE TABLE
create unique index on u (lower(email))
> CREATE INDEX
create unique index on u (k) where state = 'open'
> CREATE INDEX
create unique index on u (coalesce(parent, 0), code)
> CREATE INDEX
create unique index on u (m) where state in ('open', 'held') and price > 0
> CREATE INDEX
insert into u values ('A@x', 'open', 1, null, 1, 1, 'abc')
> INSERT 0 1
insert into u (email) values ('a@X') on conflict (lower(email)) do nothing
> INSERT 0 0
insert into u (email) values ('a@X') on conflict (lower(email::text)) do update set email = excluded.email returning email
> a@X
> INSERT 0 1
insert into u (email) values ('a@X') on conflict (upper(email)) do nothing
> ERROR 42P10
insert into u (state, k) values ('open', 1) on conflict (k) where state = 'open' do nothing
> INSERT 0 0
insert into u (state, k) values ('open', 1) on conflict (k) where state = 'closed' do nothing
> ERROR 42P10
insert into u (state, k) values ('open', 1) on conflict (k) do nothing
> ERROR 42P10
insert into u (code) values ('abc') on conflict (coalesce(parent, 0), code) do nothing
> INSERT 0 0
insert into u (code) values ('abc') on conflict (coalesce(parent, 1), code) do nothing
> ERROR 42P10
insert into u (state, m, price) values ('held', 1, 2) on conflict (m) where state in ('open', 'held') and price > 0 do nothing
> INSERT 0 0
insert into u (state, m, price) values ('held', 1, 2) on conflict (m) where state in ('open', 'held') do nothing
> ERROR 42P10
-- So does GROUP BY
select lower(email) from u group by lower(email::text)
> a@x
-- A constant can be on either side of a comparison
create table sides (k int, n int)
> CREATE TABLE
create unique index on sides (k) where 5 < n
> CREATE INDEX
insert into sides values (1, 9), (1, 9) on conflict (k) where n > 5 do nothing
> INSERT 0 1
insert into sides values (1, 9) on conflict (k) where 7 <= n do nothing
> INSERT 0 0
insert into sides values (1, 9) on conflict (k) where 7 > n do nothing
> ERROR 42P10
insert into sides values (1, 9) on conflict (k) where n >= 5 do nothing
> ERROR 42P10
