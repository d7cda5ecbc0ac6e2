-- Statements whose plans depend on the values of their parameters.
create table u (a int, b int, s text, d jsonb)
> CREATE TABLE
create unique index on u (a, b) where s = 'open'
> CREATE INDEX
create unique index on u ((d ->> 'k'))
> CREATE INDEX
prepare p as insert into u values (1, 1, 'open') on conflict (a, b) where s = $1 do nothing
> PREPARE
execute p('open')
> INSERT 0 1
execute p('open')
> INSERT 0 0
execute p('done')
> ERROR 42P10
execute p(null)
> ERROR 42P10
execute p('open')
> INSERT 0 0
create function put(key text) returns void language plpgsql as $$ begin insert into u values (2, 2, 'done', '{"k": 1}') on conflict ((d ->> key)) do update set b = u.b + 1; end $$
> CREATE FUNCTION
select put('k'), put('k')
> |
select put('x')
> ERROR 42P10
prepare q(int, bool) as select a, b from u where case when $1 = 0 then $2 else 2 / $1 = a end or not $2 order by a
> PREPARE
execute q(0, true)
> 1|1
> 2|3
execute q(0, null)
execute q(1, null)
> 2|3
execute q(2, true)
> 1|1
execute q(2, false)
> 1|1
> 2|3
prepare r(text) as select a from u where $1::int is null or a = $1::int order by a
> PREPARE
execute r('1')
> 1
execute r('x')
> ERROR 22P02
execute r(null)
> 1
> 2
-- A recursive call changes the plan of a statement that is still running.
create function total(state text) returns bigint language plpgsql as $$ begin return (select sum(b + case when a = 1 then total('done') else 0 end) from u where s = state); end $$
> CREATE FUNCTION
select total('open'), total('done'), total('open')
> 4|3|4
create function dynamic(query text, value anyelement) returns text language plpgsql as $$ declare r text; begin execute query into r using value; return r; end $$
> CREATE FUNCTION
select dynamic('select pg_typeof($1)', 1), dynamic('select pg_typeof($1)', 1.5), dynamic('select ($1).a', u) from u where a = 1
> integer|numeric|1
select dynamic('select $2::int', 1)
> ERROR 42P02
select dynamic('select 1; select $1 + 1', 1)
> 2
select dynamic('', 1)
> ERROR 42601
