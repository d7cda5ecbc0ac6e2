-- Defaults
create table invoice (id serial primary key, code text, t text)
> CREATE TABLE
alter table invoice alter code set default 'N-' || currval('invoice_id_seq')
> ALTER TABLE
insert into invoice (t) values ('a'), ('b'), ('c') returning *
> 1|N-1|a
> 2|N-2|b
> 3|N-3|c
> INSERT 0 3
insert into invoice (t) select g from generate_series(1, 3) g returning *
> 4|N-4|1
> 5|N-5|2
> 6|N-6|3
> INSERT 0 3
insert into invoice values (default, default, 'd'), (default, default, 'e') returning *
> 7|N-7|d
> 8|N-8|e
> INSERT 0 2
insert into invoice values (default, 'x', currval('invoice_id_seq')), (default, 'y', lastval()) returning *
> 9|x|9
> 10|y|10
> INSERT 0 2
insert into invoice (t) values (currval('invoice_id_seq')) returning *
> 11|N-11|11
> INSERT 0 1
insert into invoice (t) select currval('invoice_id_seq') from generate_series(1, 2) returning *
> 12|N-12|11
> 13|N-13|12
> INSERT 0 2
insert into invoice (t) select currval('invoice_id_seq') from invoice where id <= 2 returning *
> 14|N-14|13
> 15|N-15|14
> INSERT 0 2
insert into invoice (t) select g from generate_series(1, 2500) g
> INSERT 0 2500
select count(*), max(id), count(*) filter (where code <> 'N-' || id) from invoice
> 2515|2515|2
select nextval('invoice_id_seq')
> 2516
-- Select lists and conditions
create sequence s
> CREATE SEQUENCE
select nextval('s'), nextval('s') from generate_series(1, 3)
> 1|2
> 3|4
> 5|6
select nextval('s') * 100 + currval('s') from generate_series(1, 2)
> 707
> 808
select set_config('app.v', g::text, false), current_setting('app.v') from generate_series(1, 2) g
> 1|1
> 2|2
select set_config('app.v', g::text, false), (select current_setting('app.v') where k = 1) from (values (1, 1), (2, 1)) v(g, k)
> 1|1
> 2|2
select set_config('timezone', z, true), timestamptz '2024-01-01 00:00+00'::text from (values ('UTC'), ('Asia/Tokyo')) v(z)
> UTC|2024-01-01 00:00:00+00
> Asia/Tokyo|2024-01-01 09:00:00+09
select g, currval('s') from generate_series(1, 4) g where nextval('s') % 2 = 0
> 2|10
> 4|12
select n, currval('s') from (select nextval('s') as n from generate_series(1, 2)) x
> 13|13
> 14|14
with c as (select nextval('s') as n from generate_series(1, 2)) select n, currval('s') from c
> 15|15
> 16|16
select (select nextval('s') where g > 0), currval('s') from generate_series(1, 2) g
> 17|17
> 18|18
select array_agg(nextval('s')), array_agg(currval('s')) from generate_series(1, 3)
> {19,20,21}|{19,20,21}
select sum(nextval('s') - currval('s')) over () from generate_series(1, 2)
> 0
> 0
select distinct nextval('s'), currval('s') from generate_series(1, 2) order by 2
> 24|24
> 25|25
select count(*) from (select a, lag(b) over (order by g) as previous from (select g, clock_timestamp() as a, clock_timestamp() as b from generate_series(1, 500) g) x) y where previous > a
> 0
select nextval('s') - currval('s'), generate_series(1, 2) from generate_series(1, 2)
> 0|1
> 0|2
> 0|1
> 0|2
-- LIMIT, OFFSET and DISTINCT ON
select setval('s', 100)
> 100
select nextval('s'), nextval('s') from generate_series(1, 50) limit 2
> 101|102
> 103|104
select nextval('s') from generate_series(1, 50) limit 2 offset 3
> 108
> 109
select g, nextval('s') from generate_series(1, 50) g order by g desc limit 1 offset 1
> 49|111
select count(*) from (select from generate_series(1, 9) a join generate_series(1, 9) b on nextval('s') > a - b limit 2) x
> 2
select currval('s')
> 113
select distinct on (g / 2) g / 2, nextval('s') from generate_series(2, 5) g
> 1|114
> 2|116
select distinct on (g / 2) g / 2, nextval('s') from generate_series(2, 5) g order by 1
> 1|118
> 2|119
-- UPDATE, RETURNING, checks and ON CONFLICT
create table t (id integer primary key, a bigint, b bigint)
> CREATE TABLE
select setval('s', 200)
> 200
insert into t (id, b, a) values (1, nextval('s'), nextval('s')) returning *
> 1|201|202
> INSERT 0 1
insert into t select g, nextval('s') from generate_series(2, 3) g returning *, currval('s')
> 2|203|NULL|203
> 3|204|NULL|204
> INSERT 0 2
update t set b = currval('s'), a = nextval('s') returning *
> 1|205|205
> 2|206|206
> 3|207|207
> UPDATE 3
update t set a = nextval('s') returning a, nextval('s')
> 208|209
> 210|211
> 212|213
> UPDATE 3
update t set b = currval('s') where nextval('s') > 0 returning *
> 1|208|214
> 2|210|215
> 3|212|216
> UPDATE 3
update t set (a, b) = (select n, n from (select nextval('s') + 0 * id as n) x) returning *
> 1|217|217
> 2|218|218
> 3|219|219
> UPDATE 3
insert into t select g, nextval('s') from generate_series(2, 4) g on conflict (id) do update set a = excluded.a, b = currval('s') returning *
> 2|220|220
> 3|221|221
> 4|222|NULL
> INSERT 0 3
delete from t where id > 2 and nextval('s') > 0 returning id, currval('s')
> 3|223
> 4|224
> DELETE 2
update t set id = id + 10, b = currval('s') where nextval('s') > 0 returning *
> 11|217|225
> 12|220|226
> UPDATE 2
create table checked (n bigint default nextval('s') check (n = currval('s')), g integer)
> CREATE TABLE
insert into checked (g) select generate_series(1, 3) returning *
> 227|1
> 228|2
> 229|3
> INSERT 0 3
-- A default in a branch takes no values for the rows that do not reach it
select setval('s', 300)
> 300
create table sometimes (a bigint default nextval('s'), b bigint default case when currval('s') = 301 then nextval('s') end, g integer)
> CREATE TABLE
insert into sometimes (g) values (1), (2), (3) returning *
> 301|302|1
> 303|NULL|2
> 304|NULL|3
> INSERT 0 3
select last_value from s
> 304
-- Table rewrites and CREATE TABLE AS
alter table t alter a type bigint using nextval('s'), alter b type bigint using currval('s')
> ALTER TABLE
alter table t add column c text default nextval('s') || '/' || currval('s')
> ALTER TABLE
alter table t add column d bigint default nextval('s'), add column e text default 'same' not null, add column f bigint default currval('s') unique
> ALTER TABLE
select * from t order by id
> 11|305|305|307/307|309|same|309
> 12|306|306|308/308|310|same|310
create table pairs as select nextval('s') as a, nextval('s') as b from generate_series(1, 2)
select * from pairs order by a
> 311|312
> 313|314
-- A query of WITH that runs while the new values are computed changes the row first
create table counter (k integer primary key, v text)
> CREATE TABLE
insert into counter values (1, 'old')
> INSERT 0 1
with w as (insert into counter values (1, '') on conflict (k) do update set v = 'inner' returning v) insert into counter values (1, '') on conflict (k) do update set v = (select v || '+outer' from w) returning *
> INSERT 0 0
select * from counter
> 1|inner
with w as (update counter set v = 'again' returning v) update counter set v = (select v || '+outer' from w) returning *
> UPDATE 0
select * from counter
> 1|again
-- Set-returning functions follow DISTINCT ON only if there is an ORDER BY that does not use them
select distinct on (k) k, unnest(array['x', 'y']) from (values (1), (1), (2)) v(k) order by k
> 1|x
> 1|y
> 2|x
> 2|y
select distinct on (k) k, unnest(array['x', 'y']) from (values (1), (1)) v(k)
> 1|x
select distinct on (k) k, unnest(array['x', 'y']) from (values (1), (1)) v(k) order by k, 2 desc
> 1|y
select k, unnest(array['x', 'y']) from (values (1), (2)) v(k) order by k desc limit 3
> 2|x
> 2|y
> 1|x
-- HAVING without keys or aggregates reads no row
select 'one' from counter where 1 / (k - 1) = 0 having true
> one
select 'one' from counter having false
