-- Kinds of indexes
create table t (id integer primary key, email text, n integer, tags text[], doc jsonb, body text)
> CREATE TABLE
insert into t select g, 'User' || g || '@example.com', g % 7, array['t' || g % 3, 'all'], jsonb_build_object('n', g % 5, 'l', jsonb_build_array(g % 2, 'x')), 'word' || g % 4 || ' and Item ' || g from generate_series(1, 60) g
> INSERT 0 60
create unique index by_email on t (lower(email))
> CREATE INDEX
create index by_hash on t using hash (email)
> CREATE INDEX
create index partial on t (n desc nulls last) include (email) where id > 30
> CREATE INDEX
create index by_sum on t ((n + id), email text_pattern_ops)
> CREATE INDEX
create index by_tags on t using gin (tags)
> CREATE INDEX
create index concurrently by_doc on t using gin (doc)
> CREATE INDEX
create index by_body on t using gin (to_tsvector('simple', body))
> CREATE INDEX
create unique index concurrently bad on t (n)
> ERROR 23505
drop index if exists bad
> DROP INDEX
create unique index bad on t (n) where id < 9
> ERROR 23505
create unique index few on t (n) where id < 8
> CREATE INDEX
create index bad on t ((random()))
> ERROR 42P17
create index bad on t using gin (n)
> ERROR 42704
select indexdef from pg_indexes where schemaname = 'script' order by indexname
> CREATE INDEX by_body ON script.t USING gin (to_tsvector('simple'::regconfig, body))
> CREATE INDEX by_doc ON script.t USING gin (doc)
> CREATE UNIQUE INDEX by_email ON script.t USING btree (lower(email))
> CREATE INDEX by_hash ON script.t USING hash (email)
> CREATE INDEX by_sum ON script.t USING btree (((n + id)), email text_pattern_ops)
> CREATE INDEX by_tags ON script.t USING gin (tags)
> CREATE UNIQUE INDEX few ON script.t USING btree (n) WHERE (id < 8)
> CREATE INDEX partial ON script.t USING btree (n DESC NULLS LAST) INCLUDE (email) WHERE (id > 30)
> CREATE UNIQUE INDEX t_pkey ON script.t USING btree (id)
select pg_get_indexdef('by_sum'::regclass, 1, true), pg_get_expr(indexprs, indrelid), indkey from pg_index where indexrelid = 'by_sum'::regclass
> (n + id)|(n + id)|0 2
insert into t (id, email) values (61, 'USER1@example.com')
> ERROR 23505
insert into t (id, email) values (61, 'USER1@example.com') on conflict (lower(email)) do update set body = 'changed' returning id
> 1
> INSERT 0 1
insert into t (id, n) values (0, 3) on conflict (n) where id < 8 do nothing
> INSERT 0 0
update t set tags = array['t0', 'new'], doc = doc || '{"n": 9}', n = n + 10 where id between 29 and 33
> UPDATE 5
delete from t where id % 10 = 2
> DELETE 6
reindex table t
> REINDEX
reindex index concurrently by_tags
> REINDEX
analyze t
> ANALYZE
select id from t where lower(email) = 'user17@example.com'
> 17
select id from t where email in ('User5@example.com', 'User2@example.com')
> 5
select n, email from t where id > 30 and n >= 6 order by n desc nulls last, email
> 15|User33@example.com
> 13|User31@example.com
> 6|User34@example.com
> 6|User41@example.com
> 6|User48@example.com
> 6|User55@example.com
select id from t where n + id = 20 order by 1
> 17
select id from t where tags @> array['new', 't0'] order by 1
> 29
> 30
> 31
> 33
select count(*) from t where tags && array['new', 't1']
> 21
select count(*) from t where tags @> '{}'
> 54
select id from t where doc @> '{"n": 9.0, "l": [1]}' order by 1
> 29
> 31
> 33
select count(*) from t where doc ? 'l'
> 54
select id from t where to_tsvector('simple', body) @@ plainto_tsquery('simple', 'ITEM word3 7')
> 7
select id from t where to_tsvector('simple', body) @@ plainto_tsquery('simple', 'changed')
> 1
select to_tsvector('simple', 'b a B'), plainto_tsquery('simple', 'b A')
> 'a':2 'b':1,3|'b' & 'a'
-- Subqueries that become joins
create table a (k integer primary key, v integer)
> CREATE TABLE
create table b (k integer, w integer)
> CREATE TABLE
insert into a values (1, 10), (2, null), (3, 30), (4, 10)
> INSERT 0 4
insert into b values (1, 10), (1, 11), (2, null), (null, 30), (4, 5)
> INSERT 0 5
select k from a where exists (select from b where b.k = a.k and w <> v) order by 1
> 1
> 4
select k from a where not exists (select from b where b.k = a.k and w >= v) order by 1
> 2
> 3
> 4
select k from a where v in (select w from b) order by 1
> 1
> 3
> 4
select k from a where v not in (select w from b) order by 1
select k from a where v not in (select w from b where w < 30) order by 1
> 3
select k from a where v > (select min(w) from b where b.k = a.k) order by 1
> 4
select k from a where (select count(*) from b where b.k = a.k) = 0 order by 1
> 3
select k from a where (select coalesce(sum(w), -1) from b where b.k = a.k) < 0 order by 1
> 2
> 3
select k from a where v = (select w from b where b.k = a.k) order by 1
> ERROR 21000
select k from a where exists (select from b where b.k = a.k) or v = 30 order by 1
> 1
> 2
> 3
> 4
select k from a where exists (select max(w) from b where b.k = a.k) order by 1
> 1
> 2
> 3
> 4
select k from a where exists (select from b where b.k = a.k offset 1) order by 1
> 1
select k from a where k in (select b.k from b group by 1 having count(*) > 1)
> 1
select x.k, y.k, w from a x, a y, b where x.v = y.v and y.k = b.k and x.k <> y.k order by 1, 2, 3
> 1|4|5
> 4|1|10
> 4|1|11
select a.k, w from a left join b on b.k = a.k and w > 5 join t on t.id = a.k where (a.v = 10 and t.n = 1) or (a.v = 30 and t.n = 3) order by 1, 2
> 1|10
> 1|11
> 3|NULL
update a set v = 0 where exists (select from b where b.k = a.k and w > 5) returning k
> 1
> UPDATE 1
delete from a where k in (select k from b) and v = 0 returning k
> 1
> DELETE 1

-- A predicate is shown with the nesting that it was written with
create table nesting (a bool, n int)
> CREATE TABLE
create index nesting_n on nesting (n) where a and n between 1 and 2
> CREATE INDEX
select pg_get_indexdef('nesting_n'::regclass)
> CREATE INDEX nesting_n ON script.nesting USING btree (n) WHERE (a AND ((n >= 1) AND (n <= 2)))
alter table nesting alter a type bool using not a
> ALTER TABLE
select pg_get_indexdef('nesting_n'::regclass)
> CREATE INDEX nesting_n ON script.nesting USING btree (n) WHERE (a AND ((n >= 1) AND (n <= 2)))

-- A parameter implies one branch of a predicate, and another branch has a column that the statement does not use.
create table branches (a int, note text)
> CREATE TABLE
create index on branches (a) where a > 1 or note is not null
> CREATE INDEX
insert into branches values (1, null), (5, null)
> INSERT 0 2
prepare remove_branch(int) as delete from branches where a = $1
> PREPARE
execute remove_branch(5)
> DELETE 1
execute remove_branch(1)
> DELETE 1
