-- Definitions
create collation caseless (provider = icu, locale = 'und-u-ks-level2', deterministic = false)
> CREATE COLLATION
create collation numbers (provider = icu, locale = 'en-u-kn')
> CREATE COLLATION
create collation swedish from "sv-x-icu"
> CREATE COLLATION
create collation swedish from "C"
> ERROR 42710
create collation if not exists swedish from "C"
> CREATE COLLATION
create collation wrong (provider = icu)
> ERROR 42P17
create collation wrong (provider = other, locale = 'en')
> ERROR 42P17
create collation wrong (locale = 'xx_YY')
> ERROR 22023
create collation wrong (locale = 'C', deterministic = false)
> ERROR 0A000
create collation wrong (locale = 'C', lc_ctype = 'C')
> ERROR 42601
create collation wrong from missing
> ERROR 42704
select 'a' collate missing
> ERROR 42704
alter collation numbers refresh version
> ALTER COLLATION
comment on collation numbers is 'by value'
> COMMENT
select collname, collprovider, collisdeterministic, colliculocale, collversion = pg_collation_actual_version(oid), obj_description(oid, 'pg_collation'), pg_collation_is_visible(oid) from pg_collation where collnamespace = 'script'::regnamespace order by 1
> caseless|i|f|und-u-ks-level2|t|NULL|t
> numbers|i|t|en-u-kn|t|by value|t
> swedish|i|t|sv|t|NULL|t

-- Comparisons and case
select 'a' < 'B' collate "en-x-icu", 'ä' < 'z' collate "de-x-icu", 'ä' < 'z' collate swedish, 'a9' < 'a10' collate numbers, 'a01' = 'a1' collate numbers
> t|t|f|t|f
select 'a' = 'A' collate caseless, 'a' = 'ä' collate caseless, 'a' collate caseless in ('A', 'b'), 'a' = any (array['A'] collate caseless), 'a' is distinct from 'A' collate caseless
> t|f|t|t|f
select nullif('a' collate caseless, 'A'), nullif('a' collate caseless, 'b'), case 'a' collate caseless when 'A' then 1 end, 'a '::char(3) = 'A'::char(2) collate caseless
> NULL|a|1|t
select greatest('a', 'B' collate numbers, null), least('a', 'B' collate numbers), collation for (least('a', 'B' collate numbers)), ('a' collate numbers, 1) < ('B', 0)
> B|a|numbers|t
select array['a'] < array['B'] collate numbers, array['a', 'b'] @> array['B'] collate caseless, array_position(array['a', 'b'] collate caseless, 'B')
> t|t|2
select upper('straße' collate "de-x-icu"), lower('Iİ' collate "tr-x-icu"), initcap('ijs l''eau' collate "nl-x-icu"), 'ı' ilike 'I' collate "tr-x-icu", upper('' collate swedish)
> STRASSE|ıi|IJs L'eau|t|
select 'a' like 'A' collate caseless
> ERROR 0A000
select 'a' ~ 'A' collate caseless
> ERROR 0A000
select strpos('a' collate caseless, 'A')
> ERROR 0A000
select substring('abc' collate caseless, 2), upper('a' collate caseless)
> bc|A

-- Sorting, with and without indexes
create table word (w text collate "de-x-icu" primary key, n varchar(9) collate numbers, check (w < 'Zz'))
> CREATE TABLE
insert into word values ('Zoo', 'x10'), ('apfel', 'x9'), ('Äpfel', 'x100'), ('Apfel', null), ('birne', 'X9'), ('', 'x1')
> INSERT 0 6
insert into word values ('zzz')
> ERROR 23514
create index on word (n desc)
> CREATE INDEX
create index on word (w text_pattern_ops)
> CREATE INDEX
create index on word (lower(w) collate swedish)
> CREATE INDEX
select array(select w from word order by w), array(select w from word order by w collate "C"), array(select w from word order by w collate swedish desc limit 2)
> {"",apfel,Apfel,Äpfel,birne,Zoo}|{"",Apfel,Zoo,apfel,birne,Äpfel}|{Äpfel,Zoo}
select array(select n from word order by n), array(select n from word where n > 'x9' order by n desc), array(select w from word where w between 'Apfel' and 'C' order by 1)
> {x1,x9,X9,x10,x100,NULL}|{x100,x10,X9}|{Apfel,Äpfel,birne}
select array(select w from word where w like 'A%'), array(select w from word where w in ('Zoo', 'zoo')), array(select w from word where lower(w) > 'zz' collate swedish)
> {Apfel}|{Zoo}|{Äpfel}
select count(*) from word where w < 'a' collate "C"
> 3
select max(w), max(w collate "C"), min(n), string_agg(w, ',' order by w), string_agg(w, ',' order by w collate swedish), array_agg(distinct n), percentile_disc(0.5) within group (order by w) from word
> Zoo|Äpfel|x1|,apfel,Apfel,Äpfel,birne,Zoo|,apfel,Apfel,birne,Zoo,Äpfel|{x1,x9,X9,x10,x100,NULL}|Apfel
select w, rank() over (order by w), rank() over (order by w collate "C"), max(n) over (order by w) from word order by w
> |1|1|x1
> apfel|2|4|x9
> Apfel|3|2|x9
> Äpfel|4|6|x100
> birne|5|5|x100
> Zoo|6|3|x100
select w < n from word
> ERROR 42P22
select w from word union select n from word
> ERROR 42P21
alter table word alter w type text collate "en-x-icu", alter n type text collate "C"
> ALTER TABLE
select array(select n from word order by n), array(select w from word where w > 'b' order by w)
> {X9,x1,x10,x100,x9,NULL}|{birne,Zoo}

-- Nondeterministic equality
create table tag (id int primary key, t text collate caseless)
> CREATE TABLE
insert into tag values (1, 'red'), (2, 'RED'), (3, 'Blue'), (4, null), (5, 'blue'), (6, 'rëd')
> INSERT 0 6
select lower(t), count(*) from tag group by t order by t
> blue|2
> red|2
> rëd|1
> NULL|1
select lower(t), count(*) from tag group by t having t = 'Red'
> red|2
select lower(t), count(*) from tag group by rollup (t) order by 1, 2
> blue|2
> red|2
> rëd|1
> NULL|1
> NULL|6
select count(distinct t), count(distinct t collate "C"), lower(string_agg(distinct t, ',')), lower(mode() within group (order by t)) from tag
> 3|5|blue,red,rëd|blue
select count(*) from (select distinct t from tag) d
> 4
select distinct on (t) id from tag order by t, id desc
> 5
> 2
> 6
> 4
select count(*) from (select t from tag order by t fetch first 1 row with ties) d
> 2
select id, count(*) over (partition by t), rank() over (order by t) from tag order by id
> 1|2|3
> 2|2|3
> 3|2|1
> 4|1|6
> 5|2|1
> 6|1|5
select count(*) from tag a join tag b using (t)
> 9
select count(*) from tag a full join tag b on a.t = b.t
> 11
select count(*) from tag where t in (select upper(t) from tag where id = 3)
> 2
select id, (select count(*) from tag b where b.t = a.t group by b.t) from tag a order by id
> 1|2
> 2|2
> 3|2
> 4|NULL
> 5|2
> 6|1
select (select count(*) from (select t from tag union select 'BLUE') u), (select lower(t) from (select t from tag intersect select 'BLUE') u), (select count(*) from (select t from tag except all select 'BLUE') u)
> 4|blue|5
with recursive r(x) as (select 'a' collate caseless union select upper(x) from r) select * from r
> a
create unique index on tag (t)
> ERROR 23505
create index on tag (t text_pattern_ops)
> ERROR 0A000
create index on tag using hash (t)
> CREATE INDEX
select id from tag where t = 'Red' order by id
> 1
> 2

-- Keys
create table account (name text collate caseless primary key, mail text collate caseless unique, n int)
> CREATE TABLE
create table post (author text references account on delete cascade on update cascade)
> CREATE TABLE
insert into account values ('Ann', 'a@x', 0), ('Bob', 'b@x', 0)
> INSERT 0 2
insert into account values ('ANN', 'c@x')
> ERROR 23505
insert into account values ('Cy', 'c@x'), ('Di', 'C@X')
> ERROR 23505
insert into account values ('ann', 'c@x') on conflict (name) do update set n = 1 returning *
> Ann|a@x|1
> INSERT 0 1
insert into post values ('ANN'), ('bob')
> INSERT 0 2
insert into post values ('Änn')
> ERROR 23503
update account set name = 'aNN', mail = 'A@X' where name = 'ann'
> UPDATE 1
select mail from account where mail = 'a@x'
> A@X
select count(*) from post join account on author = name
> 2
select count(*) from account where name = 'ann' collate "C"
> 0
delete from account where name = 'BOB'
> DELETE 1
select lower(author) from post
> ann
create table seat (a text collate caseless unique deferrable, b text collate caseless, exclude using btree (b with =))
> CREATE TABLE
insert into seat values ('a', 'a')
> INSERT 0 1
insert into seat values ('A', 'b')
> ERROR 23505
insert into seat values ('b', 'A')
> ERROR 23P01

-- Partitions
create table ranged (w text collate numbers) partition by range (w)
> CREATE TABLE
create table low partition of ranged for values from ('a1') to ('a9')
> CREATE TABLE
create table high partition of ranged for values from ('a9') to ('B')
> CREATE TABLE
insert into ranged values ('a2'), ('a10'), ('A3')
> INSERT 0 3
select (select w from high), array(select w from ranged where w < 'a4' order by w), array(select w from ranged where w < 'a2' collate "C" order by w), (select count(*) from ranged where w = 'a10')
> a10|{a2,A3}|{A3,a10}|1
create table listed (w text collate caseless) partition by list (w)
> CREATE TABLE
create table listed_a partition of listed for values in ('a')
> CREATE TABLE
create table listed_b partition of listed for values in ('A')
> ERROR 42P17
insert into listed values ('A')
> INSERT 0 1
select * from listed where w in ('a', 'b')
> A

-- Dependencies survive renaming
create domain label as text collate numbers
> CREATE DOMAIN
create view sorted as select n from word where n > 'x9' collate numbers order by n collate numbers
> CREATE VIEW
create index by_number on word (n collate numbers) where n < 'x50' collate numbers
> CREATE INDEX
alter collation numbers rename to natural_order
> ALTER COLLATION
select array(table sorted), 'a9'::label < 'a10'
> {X9,x10,x100}|t
select pg_get_indexdef('by_number'::regclass), pg_get_viewdef('sorted')
> CREATE INDEX by_number ON script.word USING btree (n COLLATE natural_order) WHERE (n < ('x50'::text COLLATE natural_order))| SELECT word.n\n   FROM word\n  WHERE (word.n > ('x9'::text COLLATE natural_order))\n  ORDER BY (word.n COLLATE natural_order);
select collation_schema, collation_name from information_schema.columns where table_name = 'ranged'
> script|natural_order
drop collation natural_order
> ERROR 2BP01
drop table ranged
> DROP TABLE
drop collation natural_order cascade
> DROP COLLATION
select to_regclass('sorted'), to_regclass('by_number'), to_regtype('label')
> NULL|NULL|NULL
drop collation if exists natural_order
> DROP COLLATION

-- The type name has the implicit collation "C"
create table login (a text collate caseless, n name, p text, c text collate "C", m name collate caseless primary key)
> CREATE TABLE
insert into login values ('ANN', 'ann', 'ann', 'ann', 'Ann')
> INSERT 0 1
select a = current_user from login
> ERROR 42P22
select a = lower(current_user::text) from login
> ERROR 42P22
select a = n from login
> ERROR 42P22
select a in (select n from login) from login
> ERROR 42P22
select m = 'ann' from login
> ERROR 42P22
select a = n collate "C", a = n collate caseless, a = p::name, a = m, c = n, p = n, greatest(m, m) = a from login
> f|t|t|t|t|t|t

-- Operators that call built-in functions
create operator === (function = texteq, leftarg = text, rightarg = text)
> CREATE OPERATOR
create operator <<< (function = text_lt, leftarg = text, rightarg = text)
> CREATE OPERATOR
select a === 'ann', p === 'ANN', a === any ('{x,ann}'), a === null, p <<< 'B' collate swedish, c <<< 'B' from login
> t|f|t|NULL|t|f
select a === c from login
> ERROR 42P22
select text_larger(p collate swedish, 'B'), text_smaller(p collate swedish, 'B'), text_larger(c, 'B') from login
> B|ann|ann

-- Another collation changes the entries of a partial index
create table early (n int, w text collate "C")
> CREATE TABLE
create unique index on early (n) where w < 'B'
> CREATE INDEX
insert into early values (1, 'a')
> INSERT 0 1
alter table early alter w type text collate swedish
> ALTER TABLE
select w from early where n = 1 and w < 'B'
> a
insert into early values (1, 'A')
> ERROR 23505
