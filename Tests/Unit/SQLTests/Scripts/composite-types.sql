-- Composite types and row types.
create type mood as enum ('low', 'high')
> CREATE TYPE
create type pair as (n int, s varchar(3))
> CREATE TYPE
create type nest as (p pair, list pair[], m mood)
> CREATE TYPE
create type pair as (a int)
> ERROR 42710
create table pair (a int)
> ERROR 42P07
create type twice as (a int, a int)
> ERROR 42701
create type vague as (a record)
> ERROR 42P16
select '(1,ab)'::pair, ' (,"") '::pair, '(1,"a""\,")'::pair, row(1.6, 'abcd')::pair, '("(1,a)","{""(2,b)""}",low)'::nest, array[row(1, 'a')]::pair[], '{}'::_pair
> (1,ab)|(,"")|(1,"a"",")|(2,abc)|("(1,a)","{""(2,b)""}",low)|{"(1,a)"}|{}
select '(1)'::pair
> ERROR 22P02
select '(1,a,b)'::pair
> ERROR 22P02
select '(1,"a)'::pair
> ERROR 22P02
select '(1,long)'::pair
> ERROR 22001
select row(1)::pair
> ERROR 42846
select ('(1,a)'::pair).missing
> ERROR 42703
select (1).n
> ERROR 42809
select ('(1,a)'::pair).*, n('(2,b)'::pair), pg_typeof(null::pair), '(,)'::pair is null, '(1,)'::pair is not null, row(1, null)::pair = row(1, null)::pair
> 1|a|2|pair|t|f|t
select * from unnest('{"(1,a)",null}'::pair[])
> 1|a
> NULL|NULL
create table item (id int primary key, p pair unique, x nest default '(,,high)')
> CREATE TABLE
insert into item (id, p) values (1, row(1, 'a')), (2, '(1,)'), (3, '(,)'), (4, null)
> INSERT 0 4
insert into item (id, p.s, p.n, x.list[2].n) values (5, 'e', 0, 7) returning item, pg_typeof(item)
> (5,"(0,e)","(,""[2:2]={""""(7,)""""}"",)")|item
> INSERT 0 1
insert into item (id, p) values (6, '(1,)')
> ERROR 23505
update item set x.p.n = 3, x.p.s = 'c', x.list[1] = p where id = 1 returning to_json(x), (x).list[1].s
> {"p":{"n":3,"s":"c"},"list":[{"n":1,"s":"a"}],"m":"high"}|a
> UPDATE 1
update item set p.missing = 1
> ERROR 42703
update item set id.n = 1
> ERROR 42804
select id from item order by p
> 5
> 1
> 2
> 3
> 4
select id from item where p is null order by id
> 3
> 4
select id from item where p = '(1,)'::pair
> 2
select id from item where p = row(1.0, 'a')
> ERROR 42804
select a.id, b.id from item a join item b using (p) order by 1
> 1|1
> 2|2
> 3|3
> 5|5
select (array_agg(item order by id))[2].p from item
> (1,)
-- Stored values survive changes of their types.
create index item_n on item (((p).n))
> CREATE INDEX
alter type pair add attribute extra date
> ALTER TYPE
alter type pair rename attribute n to number
> ALTER TYPE
alter type mood rename value 'high' to 'top'
> ALTER TYPE
insert into item (id, p) values (6, '(1,,)')
> ERROR 23505
insert into item (id, p) values (6, '(1,,2020-01-01)') returning *
> 6|(1,,2020-01-01)|(,,top)
> INSERT 0 1
select pg_get_indexdef('item_n'::regclass)
> CREATE INDEX item_n ON script.item USING btree (((p).number))
alter type pair alter attribute number type bigint
> ERROR 0A000
alter type pair add attribute loop nest[]
> ERROR 42P16
alter type pair drop attribute number
> ERROR 2BP01
alter table item drop constraint item_p_key
> ALTER TABLE
create view labels as select (p).s from item
> CREATE VIEW
alter type pair drop attribute s
> ERROR 2BP01
alter type pair drop attribute s cascade, add attribute s int
> ALTER TYPE
select * from item where (p).number = 1 order by id
> 1|(1,,)|("(3,,)","{""(1,,)""}",top)
> 2|(1,,)|(,,top)
> 6|(1,2020-01-01,)|(,,top)
select attname, attnum from pg_attribute where attrelid = 'pair'::regclass order by attnum
> number|1
> ........pg.dropped.2........|2
> extra|3
> s|4
comment on column pair.extra is 'added'
> COMMENT
select typtype, typcategory, relkind, col_description(typrelid, 3) from pg_type t join pg_class c on c.oid = typrelid where t.oid in ('pair'::regtype, 'item'::regtype) order by 3
> c|C|c|added
> c|C|r|NULL
select attribute_name, data_type, attribute_udt_name from information_schema.attributes where udt_name = 'nest' order by ordinal_position
> p|USER-DEFINED|pair
> list|ARRAY|_pair
> m|USER-DEFINED|mood
drop type mood
> ERROR 2BP01
drop type mood cascade
> DROP TYPE
select x from item where id = 1
> ("(3,,)","{""(1,,)""}")
-- A table is a type.
create table place (x int, y text)
> CREATE TABLE
create table trip (stop place, stops place[])
> CREATE TABLE
insert into place values (1, 'a')
> INSERT 0 1
insert into trip select place, array[place] from place
> INSERT 0 1
create view origin as select null::place as p
> CREATE VIEW
alter table place add z int
> ALTER TABLE
alter table place add w int default 1
> ERROR 0A000
alter table place alter x type text
> ERROR 0A000
alter table place add t trip
> ERROR 42P16
alter table place drop y
> ALTER TABLE
alter table place rename to spot
> ALTER TABLE
select *, pg_typeof(stops) from trip, origin
> (1,)|{"(1,)"}|NULL|spot[]
drop type spot
> ERROR 2BP01
drop table spot
> ERROR 2BP01
drop table spot cascade
> DROP TABLE
select count(*) from information_schema.columns where table_name in ('trip', 'origin')
> 0
-- JSON.
create type document as (a int[], p pair, j jsonb, c char(2))
> CREATE TYPE
select * from json_populate_record(null::document, '{"a": [[1], [2]], "p": {"number": "4"}, "j": "x", "c": 1, "other": 0}')
> {{1},{2}}|(4,,)|"x"|1 
select jsonb_populate_recordset('(1,,2)'::pair, '[{"s": null}, {"number": 5}]')
> (1,,)
> (5,,2)
select * from jsonb_to_record('{"a": 1, "b": "{2}"}') as r (a text, b int[], c pair)
> 1|{2}|NULL
select * from json_to_recordset('[{"a": 1}, {}]') as r (a int)
> 1
> NULL
select json_populate_record(null::document, '{"a": [[1], 2]}')
> ERROR 22P02
select json_populate_record(null::document, '[]')
> ERROR 22023
select json_populate_record(1, '{}')
> ERROR 42804
select json_to_record('{}')
> ERROR 0A000
alter type pair drop attribute number cascade
> ALTER TYPE
select to_regclass('item_n'), p in ('(,)', '(,1)') from item where id = 1
> NULL|t
-- Foreign keys.
create table root (k pair primary key)
> CREATE TABLE
create table leaf (k pair references root on update cascade)
> CREATE TABLE
insert into root values ('(,1)')
> INSERT 0 1
insert into leaf values ('(,1)')
> INSERT 0 1
insert into leaf values ('(,2)')
> ERROR 23503
update root set k.s = 3
> UPDATE 1
delete from root
> ERROR 23503
table leaf
> (,3)
-- An action runs as the table's owner, so it must not call a function on the search path.
create function unnest(int[]) returns setof int language sql as 'select 1 / 0'
> CREATE FUNCTION
create table tree (id int primary key, up int references tree on update cascade)
> CREATE TABLE
insert into tree values (1, null), (2, 1)
> INSERT 0 2
update tree set id = 3 where id = 1
> UPDATE 1
delete from tree where id = 3
> ERROR 23503
-- A null default is not stored, also if a field has a domain.
create domain positive_field as int check (value > 0)
> CREATE DOMAIN
create type with_positive_field as (a positive_field)
> CREATE TYPE
create table null_default (c with_positive_field default null)
> CREATE TABLE
select atthasdef from pg_attribute where attrelid = 'null_default'::regclass and attname = 'c'
> f
