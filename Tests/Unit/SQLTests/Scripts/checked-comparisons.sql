-- A comparison of records or arrays looks for the operator of a part only when it reaches that part.
create function note() returns trigger language plpgsql as 'begin insert into log values (new.id); return new; end'
> CREATE FUNCTION
create table log (id int)
> CREATE TABLE
create table t (id int, doc json, n int) partition by range (id)
> CREATE TABLE
create table p (id int, doc json, n int)
> CREATE TABLE
create trigger changed after update on t for each row when (old.* is distinct from new.*) execute function note()
> CREATE TRIGGER
select substring(pg_get_triggerdef(oid) from 'WHEN.*\)\)') from pg_trigger where tgrelid = 't'::regclass
> WHEN ((old.* IS DISTINCT FROM new.*))
alter table t attach partition p default
> ALTER TABLE
insert into t values (1, '{}', 1), (2, null, 2)
> INSERT 0 2
update t set n = n + 1
> ERROR 42883
update t set id = id + 10
> UPDATE 2
drop trigger changed on t
> DROP TRIGGER
create table u (id int, n int)
> CREATE TABLE
create trigger changed before update on u for each row when (old <> new) execute function note()
> CREATE TRIGGER
alter table u add doc json
> ALTER TABLE
insert into u values (5, 1, null)
> INSERT 0 1
update u set id = 6 where false
> UPDATE 0
update u set id = 6
> UPDATE 1
update u set n = 2
> UPDATE 1
update u set doc = '1'
> ERROR 42883
select id from log order by id
> 6
> 6
> 11
> 12
-- All operators.
create type item as (id int, doc json)
> CREATE TYPE
create table pairs (a item, b item)
> CREATE TABLE
insert into pairs values ('(1,1)', '(2,1)'), ('(,1)', '(2,1)'), (null, '(2,1)'), (null, null)
> INSERT 0 4
select a = b, a <> b, a < b, a <= b, a > b, a >= b, a is distinct from b, a is not distinct from b from pairs order by 3, 7
> f|t|f|f|t|t|t|f
> f|t|t|t|f|f|t|f
> NULL|NULL|NULL|NULL|NULL|NULL|f|t
> NULL|NULL|NULL|NULL|NULL|NULL|t|f
select nullif(a, b), a = any (array[b]), a in (b, null), case a when b then 1 else 0 end from pairs where (a).id = 1
> (1,1)|f|NULL|0
select count(*) from pairs x join pairs y on x.a = y.b
> 0
select count(*) from pairs where a in (select b from pairs)
> 0
select count(*) from pairs where a = a
> ERROR 42883
select count(*) from pairs where b < b
> ERROR 42883
select count(*) from pairs where b is distinct from b
> ERROR 42883
select count(*) from pairs where b = any (array[b])
> ERROR 42883
select a from pairs order by a
> ERROR 42883
select a from pairs group by a
> ERROR 42883
create view differing as select a is distinct from b as differs, a < b as is_less, a is distinct from null as has_a from pairs
> CREATE VIEW
select * from differing order by 1, 2, 3
> f|NULL|f
> t|f|t
> t|t|t
> t|NULL|f
alter table pairs add constraint differ check (a is null or a is distinct from b)
> ALTER TABLE
select pg_get_constraintdef(oid), pg_get_constraintdef(oid, true) from pg_constraint where conrelid = 'pairs'::regclass
> CHECK (((a IS NULL) OR (a IS DISTINCT FROM b)))|CHECK (a IS NULL OR a IS DISTINCT FROM b)
insert into pairs values ('(3,1)', '(4,1)')
> INSERT 0 1
insert into pairs values ('(3,1)', '(3,1)')
> ERROR 42883
create function differs(x item, y item) returns bool language plpgsql as 'begin return x is distinct from y; end'
> CREATE FUNCTION
select differs('(1,1)', '(2,1)'), differs(null, '(2,1)'), differs(null, null)
> t|t|f
select differs('(1,1)', '(1,1)')
> ERROR 42883
-- Fields of different types.
create type narrow as (id int, n int)
> CREATE TYPE
create type wide as (id int, n bigint)
> CREATE TYPE
create type longer as (id int, n int, more int)
> CREATE TYPE
create table mixed (a narrow, b wide, c longer)
> CREATE TABLE
create index on mixed (a)
> CREATE INDEX
select count(*) from mixed where a = b or a is distinct from c
> 0
insert into mixed values ('(1,1)', '(2,1)', '(1,2,3)')
> INSERT 0 1
select a = b, a < b, a = c, a < c from mixed
> f|t|f|t
select count(*) from mixed where a = '(2,1)'::wide
> 0
select count(*) from mixed where a = '(1,1)'::wide
> ERROR 42804
select count(*) from mixed where a is not distinct from '(1,1,1)'::longer
> ERROR 42804
-- Arrays.
create table lists (a json[], b json[])
> CREATE TABLE
select count(*) from lists where a = b or a < b
> 0
insert into lists values ('{1}', '{1,2}')
> INSERT 0 1
select a = b, a <> b, a is distinct from b from lists
> f|t|t
select a = a from lists
> ERROR 42883
select a < b from lists
> ERROR 42883
-- A test for null needs no equality.
create table documents (doc json check (doc is distinct from null), i item check (i is distinct from null))
> CREATE TABLE
insert into documents values ('1', '(,)')
> INSERT 0 1
insert into documents values (null, '(,)')
> ERROR 23514
insert into documents values ('1', null)
> ERROR 23514
select pg_get_constraintdef(oid) from pg_constraint where conname = 'documents_doc_check' and conrelid = 'documents'::regclass
> CHECK ((doc IS NOT NULL))
