-- Domains.
create domain positive as int default 1 check (value > 0)
> CREATE DOMAIN
create domain digit as positive not null constraint small check (value < 10)
> CREATE DOMAIN
create domain code as varchar(2)
> CREATE DOMAIN
create domain couple as positive[] check (cardinality(value) = 2)
> CREATE DOMAIN
create type span as (low positive, high int)
> CREATE TYPE
create domain ordered as span check ((value).low <= (value).high)
> CREATE DOMAIN
create domain wrong as int unique
> ERROR 42601
create domain wrong as record
> ERROR 42804
create domain wrong as int check (other > 0)
> ERROR 42703
create domain wrong as int check (value)
> ERROR 42804
select 5::digit - 9, pg_typeof(5::digit), pg_typeof(5::digit + 1), pg_typeof(5::digit::int), null::positive, 'abc'::code, positive(3)
> -4|digit|integer|integer|NULL|ab|3
select pg_typeof(coalesce(1::digit, 2::digit)), pg_typeof(coalesce(1::digit, 0)), pg_typeof(array[1::digit]), 1::digit in (0, 1), nullif(1::digit, 1), array[1::digit] || 0
> digit|integer|digit[]|t|NULL|{1,0}
select 0::digit
> ERROR 23514
select '10'::digit
> ERROR 23514
select null::digit
> ERROR 23502
select null::code(1)
> ERROR 42601
select '{1,null}'::digit[]
> ERROR 23502
select array[1,0]::positive[]
> ERROR 23514
select (select array[0])::positive[]
> ERROR 23514
select '{1}'::couple
> ERROR 23514
select '(0,1)'::span
> ERROR 23514
select row(2, 1)::ordered
> ERROR 23514
select json_populate_record(null::span, '{"low": 0}')
> ERROR 23514
select array['{1,2}'::couple], ((array['{1,2}'::couple])[1])[2], ('{1,2}'::couple)[1:1], 2 = any ('{1,2}'::couple), (row(1, 2)::ordered).*
> {"{1,2}"}|2|{1}|t|1|2
create table entry (id digit primary key, c code, two couple, o ordered, n positive default null)
> CREATE TABLE
insert into entry default values returning *
> 1|NULL|NULL|NULL|NULL
> INSERT 0 1
insert into entry (id, c) values (2, 'abc')
> ERROR 22001
insert into entry (id) select n from generate_series(2, 40) n
> ERROR 23514
insert into entry (id, two[1], two[2], o.high, o.low) values (2, 3, 4, 6, 5) returning *
> 2|NULL|{3,4}|(5,6)|NULL
> INSERT 0 1
update entry set o.low = 8, o.high = 9 where id = 2 returning o
> (8,9)
> UPDATE 1
update entry set o.low = 10 where id = 2
> ERROR 23514
update entry set two[3] = 1 where id = 2
> ERROR 23514
update entry set two[1] = 0 where id = 2
> ERROR 23514
update entry set id = id - 1
> ERROR 23514
update entry set id = 0 where id = 7
> UPDATE 0
select sum(id), max(id), array_agg(id order by id) from entry where id > -1 and id <> '77'
> 3|2|{1,2}
create table parent (id int primary key)
> CREATE TABLE
insert into parent values (1), (2), (50)
> INSERT 0 3
alter table entry add foreign key (id) references parent on update cascade
> ALTER TABLE
update parent set id = 20 where id = 2
> ERROR 23514
alter table parent alter id type digit
> ERROR 23514
delete from parent where id = 50
> DELETE 1
alter table parent add d digit
> ALTER TABLE
alter table parent add e digit default null
> ERROR 23502
prepare put (digit) as insert into parent values (9, $1)
> PREPARE
execute put (0)
> ERROR 23514
-- New constraints apply to stored values and to prepared statements.
alter domain digit add constraint odd check (value % 2 = 1)
> ERROR 23514
alter domain digit add constraint odd check (value % 2 = 1) not valid
> ALTER DOMAIN
execute put (4)
> ERROR 23514
alter domain digit validate constraint odd
> ERROR 23514
alter domain digit rename constraint odd to uneven
> ALTER DOMAIN
comment on constraint uneven on domain digit is 'no pairs'
> COMMENT
select conname, conrelid, pg_get_constraintdef(oid), obj_description(oid, 'pg_constraint') from pg_constraint where contypid = 'digit'::regtype order by 1
> small|0|CHECK (((VALUE)::integer < 10))|NULL
> uneven|0|CHECK ((((VALUE)::integer % 2) = 1)) NOT VALID|no pairs
alter domain digit drop constraint uneven
> ALTER DOMAIN
alter domain digit drop constraint uneven
> ERROR 42704
execute put (4)
> INSERT 0 1
alter domain code set not null
> ERROR 23502
alter domain code set default 'zz'
> ALTER DOMAIN
update entry set c = default
> UPDATE 2
alter domain code set not null
> ALTER DOMAIN
alter domain positive add check (value < 100)
> ERROR 0A000
alter domain span drop default
> ERROR 42809
alter domain code rename to tag
> ALTER DOMAIN
select typname, typtype, typcategory, typbasetype::regtype, typtypmod, typnotnull, typdefault, typlen, typelem from pg_type where oid in ('tag'::regtype, 'digit'::regtype, 'couple'::regtype) order by 1
> couple|d|A|positive[]|-1|f|NULL|-1|0
> digit|d|N|positive|-1|t|1|4|0
> tag|d|S|character varying|6|t|'zz'::character varying|-1|0
select column_name, data_type, udt_name, domain_name, is_nullable, character_maximum_length from information_schema.columns where table_name = 'entry' order by ordinal_position
> id|USER-DEFINED|positive|digit|NO|NULL
> c|character varying|varchar|tag|NO|2
> two|ARRAY|_positive|couple|YES|NULL
> o|USER-DEFINED|span|ordered|YES|NULL
> n|integer|int4|positive|YES|NULL
create domain wide as bigint check (value < 100)
> CREATE DOMAIN
create table root (id int primary key)
> CREATE TABLE
create table leaf (id wide references root on update cascade)
> CREATE TABLE
insert into root values (1)
> INSERT 0 1
insert into leaf values (1)
> INSERT 0 1
update root set id = 100
> ERROR 23514
with recursive r (v) as (select 1::positive union all select v - 1 from r where v > 0) table r
> ERROR 42804
-- A dump has the cast to the base type in its indexes.
create unique index on parent (abs(d::integer)) where d::integer > 1
> CREATE INDEX
insert into parent values (8, 4) on conflict (abs(d)) where d > 1 do nothing
> INSERT 0 0
-- A check can call a function that reads a table.
create function is_parent(int) returns boolean stable language sql as 'select exists (select from parent where id = $1)'
> CREATE FUNCTION
create domain known as int check (is_parent(value))
> CREATE DOMAIN
select 1::known
> 1
select 3::known
> ERROR 23514
drop function is_parent
> ERROR 2BP01
drop function is_parent cascade
> DROP FUNCTION
select 3::known
> 3
-- Privileges and dependencies.
create role domain_user
> CREATE ROLE
grant all on schema script to domain_user
> GRANT
revoke usage on domain tag from public
> REVOKE
set role domain_user
> SET
select has_type_privilege('tag[]', 'usage'), has_type_privilege('digit', 'usage'), has_type_privilege('int', 'usage'), 'a'::tag
> f|t|t|a
create table mine (t tag[])
> ERROR 42501
alter domain tag drop not null
> ERROR 42501
reset role
> RESET
grant usage on type tag to domain_user
> GRANT
set role domain_user
> SET
create domain mine as tag
> CREATE DOMAIN
reset role
> RESET
drop owned by domain_user
> DROP OWNED
drop role domain_user
> DROP ROLE
drop domain ordered, positive
> ERROR 2BP01
drop domain ordered, positive cascade
> DROP DOMAIN
select * from entry
> zz
> zz
select '(1)'::span
> (1)
