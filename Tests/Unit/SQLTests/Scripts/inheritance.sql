-- Columns, defaults and checks are merged
create table place (id serial primary key, name text not null, size int default 1 constraint positive check (size > 0), constraint small check (size < 100) no inherit)
> CREATE TABLE
create table seat (ruler text default 'nobody', name text, twice int generated always as (length(name) * 2) stored)
> CREATE TABLE
create table town (mayor text, size int default 5) inherits (place)
> CREATE TABLE
create table capital (country text, constraint positive check (size > 0)) inherits (town, seat)
> CREATE TABLE
create table village () inherits (place)
> CREATE TABLE
create view parts as select attrelid::regclass::text as owner, string_agg(attname || ':' || attinhcount || case when attislocal then 'l' else '' end || case when attnotnull then 'n' else '' end, ' ' order by attnum) as list from pg_attribute where attnum > 0 and not attisdropped and attrelid in (select oid from pg_class where relkind = 'r' and relnamespace = 'script'::regnamespace) group by 1
> CREATE VIEW
create view checks as select conrelid::regclass::text as owner, conname, conislocal, coninhcount, convalidated from pg_constraint where contype = 'c' and connamespace = 'script'::regnamespace
> CREATE VIEW
select * from parts order by 1
> capital|id:1n name:2n size:1 mayor:1 ruler:1 twice:1 country:0l
> place|id:0ln name:0ln size:0l
> seat|ruler:0l name:0l twice:0l
> town|id:1n name:1n size:1l mayor:0l
> village|id:1n name:1n size:1
select * from checks order by 1, 2
> capital|positive|t|1|t
> place|positive|t|0|t
> place|small|t|0|t
> town|positive|f|1|t
> village|positive|f|1|t
select inhrelid::regclass::text, inhparent::regclass::text, inhseqno from pg_inherits where inhparent in ('place'::regclass, 'town'::regclass, 'seat'::regclass) order by 1, 3
> capital|town|1
> capital|seat|2
> town|place|1
> village|place|1
select inhrelid::regclass::text from pg_inherits where inhparent = 'place'::regclass order by 1
> town
> village
select relname, relhassubclass, relispartition from pg_class where relname in ('place', 'town', 'capital') order by 1
> capital|f|f
> place|t|f
> town|t|f
select refobjid::regclass::text, deptype from pg_depend where objid = 'capital'::regclass and refclassid = 'pg_class'::regclass order by 1
> seat|n
> town|n
create table bad (name int) inherits (place)
> ERROR 42804
create table bad (name text collate "C") inherits (place)
> ERROR 42P21
create table bad (twice int default 1) inherits (seat)
> ERROR 42611
create table bad (a int, a int) inherits (place)
> ERROR 42701
create table bad (constraint positive check (size > 1)) inherits (place)
> ERROR 42710
create table bad (constraint positive check (size > 0) no inherit) inherits (place)
> ERROR 42P17
create table bad () inherits (place, place)
> ERROR 42P07
create table bad () inherits (place, town)
> ERROR 42611
create table bad () inherits (parts)
> ERROR 42809
create table bad () inherits (missing)
> ERROR 42P01
create table bad () inherits (place) partition by list (id)
> ERROR 42P17
create table twin (like place including all) inherits (place)
> CREATE TABLE
select * from checks where owner = 'twin' order by 2
> twin|positive|t|1|t
> twin|small|t|0|t
drop table twin
> DROP TABLE

-- Queries
insert into place (name) values ('moor')
> INSERT 0 1
insert into town (name, mayor) values ('Bath', 'Ann'), ('York', 'Bob')
> INSERT 0 2
insert into capital (name, size, country) values ('Paris', 200, 'France')
> INSERT 0 1
insert into village (id, name) values (1, 'Lacock')
> INSERT 0 1
insert into village (name, size) values ('Gone', 0)
> ERROR 23514
insert into place (name, mayor) values ('Leeds', 'Cat')
> ERROR 42703
select tableoid::regclass, * from place
> place|1|moor|1
> town|2|Bath|5
> town|3|York|5
> village|1|Lacock|1
> capital|4|Paris|200
select * from only place
> 1|moor|1
select tableoid::regclass, * from seat
> capital|nobody|Paris|10
select name from place where id = 1 order by name
> Lacock
> moor
select name from place order by id desc, name limit 4
> Paris
> York
> Bath
> Lacock
select min(id), max(id), count(*), count(distinct id), sum(size) from place
> 1|4|5|4|212
select count(*) from town t left join place p on p.id = t.id - 1
> 4
select id, name in ('moor', 'Lacock'), count(*) from place group by id having name <> 'York' order by id
> 1|t|2
> 2|f|1
> 4|f|1
select distinct id from place order by id
> 1
> 2
> 3
> 4
select p.name from place* p where p.tableoid = 'town'::regclass order by 1
> Bath
> York
select p from place p where size > 100
> (4,Paris,200)
select c::town, c::seat, c::place from capital c
> (4,Paris,200,)|(nobody,Paris,10)|(4,Paris,200)
select name from place where id = any (array[1, 4]) order by 1 for update
> Lacock
> Paris
> moor
create index on town (mayor)
> CREATE INDEX
create index on capital (name)
> CREATE INDEX
select name from place where name = 'Paris'
> Paris
create view own as select * from only town
> CREATE VIEW
select pg_get_viewdef('own') like '%FROM ONLY town%'
> t
select name from own order by 1
> Bath
> York

-- Changes
update place set size = size + 1 where id = 1 returning tableoid::regclass, *
> place|1|moor|2
> village|1|Lacock|2
> UPDATE 2
update only place set size = size + 1 returning name, size
> moor|3
> UPDATE 1
update place set size = 150 where name = 'moor'
> ERROR 23514
update place set size = 150 where name = 'York'
> UPDATE 1
update place set size = 0 where name = 'Paris'
> ERROR 23514
update seat set name = 'Lutetia' returning *
> nobody|Lutetia|14
> UPDATE 1
select * from capital
> 4|Lutetia|200|NULL|nobody|14|France
update own set size = 7 returning name
> Bath
> York
> UPDATE 2
update place p set size = t.size from town t where t.name = 'Lutetia' and p.name = 'Bath'
> UPDATE 1
update place set id = id + 10
> UPDATE 5
insert into place (id, name) values (11, 'heath'), (12, 'fen') on conflict (id) do update set name = excluded.name
> INSERT 0 2
merge into place p using (values (13, 'Jorvik'), (14, null), (15, 'marsh')) s (id, name) on p.id = s.id when matched and s.name is null then delete when matched then update set name = s.name when not matched then insert values (s.id, s.name)
> MERGE 3
select tableoid::regclass, * from place order by id, name
> village|11|Lacock|2
> place|11|heath|3
> town|12|Bath|200
> place|12|fen|1
> town|13|Jorvik|7
> place|15|marsh|1
select * from town order by id
> 12|Bath|200|Ann
> 13|Jorvik|7|Bob
with gone as (delete from village returning *) insert into town select * from gone
> INSERT 0 1
insert into town (id, name) select id + 100, name from place
> INSERT 0 6
delete from place where id > 100 returning tableoid::regclass
> town
> town
> town
> town
> town
> town
> DELETE 6
begin
> BEGIN
declare walk cursor for select name from place where name = 'Bath' for update
> DECLARE CURSOR
fetch walk
> Bath
> FETCH 1
update place set name = 'Sulis' where current of walk
> UPDATE 1
commit
> COMMIT
delete from only place where id = 12
> DELETE 1
select tableoid::regclass, id, name from place order by id, name
> town|11|Lacock
> place|11|heath
> town|12|Sulis
> town|13|Jorvik
> place|15|marsh
alter table town add history text
> ALTER TABLE
update town set history = repeat('long', 100000) where name = 'Sulis'
> UPDATE 1
update place set size = 3 where name = 'Sulis'
> UPDATE 1
select size, length(history) from town where name = 'Sulis'
> 3|400000

-- A child can allow nulls, and keys concern only their own tables
alter table village alter name drop not null
> ALTER TABLE
insert into village (id) values (40)
> INSERT 0 1
select count(*) from place where name is null
> 1
select count(*) from (values (40)) v (id) left join place p using (id) where p.name is null and p.id is not null
> 1
select name from place order by name desc limit 1
> NULL
select max(name) from place
> marsh
delete from village
> DELETE 1
create table region (id int primary key)
> CREATE TABLE
insert into region values (1)
> INSERT 0 1
create table site (region int references region on delete cascade, place int references place)
> CREATE TABLE
create table ruin () inherits (site)
> CREATE TABLE
insert into site values (1, 13)
> ERROR 23503
insert into site values (1, 11)
> INSERT 0 1
insert into ruin values (1, 99)
> INSERT 0 1
delete from region
> DELETE 1
select tableoid::regclass, * from site
> ruin|1|99
drop table site, ruin, region
> DROP TABLE

-- Triggers
create table log (n serial, entry text)
> CREATE TABLE
create function note() returns trigger language plpgsql as $$ begin insert into log (entry) values (concat_ws(' ', tg_table_name, tg_level, tg_when, new)); return new; end $$
> CREATE FUNCTION
create function total() returns trigger language plpgsql as $$ begin insert into log (entry) select string_agg(f::text, ' ' order by id, name) from fresh f; return null; end $$
> CREATE FUNCTION
create trigger a before update on place for each row execute function note()
> CREATE TRIGGER
create trigger a before update of size on town for each row execute function note()
> CREATE TRIGGER
create trigger b before update on town execute function note()
> CREATE TRIGGER
create trigger c after update on place referencing new table as fresh execute function total()
> CREATE TRIGGER
update place set size = 9 where id = 11
> UPDATE 2
select entry from log order by n
> place ROW BEFORE (11,heath,9)
> town ROW BEFORE (11,Lacock,9,,)
> (11,Lacock,9) (11,heath,9)
drop function note, total cascade
> DROP FUNCTION
drop table log
> DROP TABLE

-- New columns and constraints
drop view own
> DROP VIEW
alter table village add area int
> ALTER TABLE
alter table only place add area int
> ERROR 42P16
alter table place add area text
> ERROR 42804
alter table place add area int default 4, add code int generated always as (id * 2) stored check (code > 0)
> ALTER TABLE
alter table place add number int generated always as identity
> ERROR 42P16
alter table only place add check (area > 0)
> ERROR 42P16
alter table place add constraint big check (area > 4)
> ERROR 23514
alter table place add constraint known check (area < 3) not valid
> ALTER TABLE
alter table only place validate constraint known
> ERROR 42P16
update place set area = 2
> UPDATE 5
alter table place validate constraint known
> ALTER TABLE
alter table town add constraint known check (area < 3)
> ALTER TABLE
alter table town add constraint known check (area < 3)
> ERROR 42710
select * from parts order by 1
> capital|id:1n name:2n size:1 mayor:1 ruler:1 twice:1 country:0l history:1 area:1 code:1
> place|id:0ln name:0ln size:0l area:0l code:0l
> seat|ruler:0l name:0l twice:0l
> town|id:1n name:1n size:1l mayor:0l history:0l area:1 code:1
> village|id:1n name:1 size:1 area:1l code:1
select * from checks order by 1, 2
> capital|known|f|1|t
> capital|place_code_check|f|1|t
> capital|positive|t|1|t
> place|known|t|0|t
> place|place_code_check|t|0|t
> place|positive|t|0|t
> place|small|t|0|t
> town|known|t|1|t
> town|place_code_check|f|1|t
> town|positive|f|1|t
> village|known|f|1|t
> village|place_code_check|f|1|t
> village|positive|f|1|t
select id, area, code from town order by id
> 11|2|22
> 12|2|24
> 13|2|26
alter table seat add primary key (ruler)
> ALTER TABLE
insert into capital (name, ruler, area) values ('Rome', null, 1)
> ERROR 23502
alter table place alter size set default 8
> ALTER TABLE
alter table only place alter size set default 6
> ALTER TABLE
insert into town (name, area) values ('Ely', 1) returning size
> 8
> INSERT 0 1
alter table place alter area set not null
> ALTER TABLE
insert into village (name) values ('Eyam')
> ERROR 23502

-- Changing and dropping them
alter table town rename size to extent
> ERROR 42P16
alter table only place rename size to extent
> ERROR 42P16
alter table place rename name to title
> ERROR 42P16
alter table place rename size to mayor
> ERROR 42701
alter table place rename size to extent
> ALTER TABLE
alter table town rename constraint positive to above
> ERROR 42P16
alter table place rename constraint positive to above
> ALTER TABLE
alter table town alter extent type bigint
> ERROR 42P16
alter table only place alter extent type bigint
> ERROR 42P16
alter table place alter name type varchar
> ERROR 42P16
alter table place alter extent type bigint using extent * 10
> ALTER TABLE
select extent, pg_typeof(extent) from town order by id
> 80|bigint
> 90|bigint
> 30|bigint
> 70|bigint
alter table capital alter twice drop expression
> ERROR 42P16
alter table seat alter twice drop expression
> ALTER TABLE
alter table town drop extent
> ERROR 42P16
alter table town drop constraint above
> ERROR 42P16
alter table place drop constraint above
> ALTER TABLE
alter table place drop constraint known
> ALTER TABLE
alter table place drop area
> ALTER TABLE
alter table only place drop constraint place_code_check
> ALTER TABLE
alter table only place drop code
> ALTER TABLE
alter table place drop name cascade
> ALTER TABLE
select * from parts order by 1
> capital|id:1n name:1n extent:1 mayor:1 ruler:1n twice:1 country:0l history:1 code:1
> place|id:0ln extent:0l
> seat|ruler:0ln name:0l twice:0l
> town|id:1n extent:1l mayor:0l history:0l code:0l
> village|id:1n extent:1 area:0ln code:0l
select * from checks order by 1, 2
> capital|above|t|0|t
> capital|place_code_check|f|1|t
> place|small|t|0|t
> town|place_code_check|t|0|t
> village|place_code_check|t|0|t

-- What ONLY leaves to a child is its own, although a second parent still has it
create table mother (a int constraint positive check (a > 0))
> CREATE TABLE
create table father (a int constraint positive check (a > 0))
> CREATE TABLE
create table daughter () inherits (mother, father)
> CREATE TABLE
alter table only mother drop constraint positive, drop a
> ALTER TABLE
alter table father drop constraint positive, drop a
> ALTER TABLE
select * from parts where owner = 'daughter'
> daughter|a:0l
select * from checks where owner = 'daughter'
> daughter|positive|t|0|t
drop table daughter, mother, father
> DROP TABLE

-- A diamond
create table top (a int constraint odd check (a % 2 = 1))
> CREATE TABLE
create table lhs () inherits (top)
> CREATE TABLE
create table rhs () inherits (top)
> CREATE TABLE
create table bottom () inherits (lhs, rhs)
> CREATE TABLE
insert into bottom values (1)
> INSERT 0 1
select * from top
> 1
alter table top add b int default 2, add constraint even check (b % 2 = 0)
> ALTER TABLE
alter table lhs rename a to c
> ERROR 42P16
alter table top rename a to c
> ALTER TABLE
select * from parts where owner = 'bottom'
> bottom|c:2 b:2
select * from checks where owner = 'bottom' order by 2
> bottom|even|f|2|t
> bottom|odd|f|2|t
update top set c = c + 2
> UPDATE 1
alter table top drop b
> ALTER TABLE
select * from bottom
> 3

-- INHERIT and NO INHERIT
create table loose (d int, c int)
> CREATE TABLE
alter table loose inherit top
> ERROR 42804
alter table loose add constraint odd check (c % 2 = 1) no inherit
> ALTER TABLE
alter table loose inherit top
> ERROR 42P17
alter table loose drop constraint odd, add constraint odd check (c % 2 = 1)
> ALTER TABLE
alter table loose inherit seat
> ERROR 42804
alter table loose inherit top
> ALTER TABLE
alter table loose inherit top
> ERROR 42P07
alter table top inherit bottom
> ERROR 42P07
alter table top inherit top
> ERROR 42P07
insert into loose values (0, 5)
> INSERT 0 1
select * from top order by c
> 3
> 5
alter table bottom no inherit top
> ERROR 42P01
alter table bottom no inherit lhs
> ALTER TABLE
select * from parts where owner = 'bottom'
> bottom|c:1
alter table bottom no inherit rhs
> ALTER TABLE
select * from parts where owner = 'bottom'
> bottom|c:0l
select * from top
> 5
create table whole (c int) partition by list (c)
> CREATE TABLE
create table bad () inherits (whole)
> ERROR 42809
alter table whole attach partition lhs default
> ERROR 42809
alter table whole inherit top
> ERROR 42809
create temp table draft (c int)
> CREATE TABLE
create table bad () inherits (draft)
> ERROR 42809
create temp table sketch () inherits (draft)
> CREATE TABLE
insert into sketch values (1)
> INSERT 0 1
update draft set c = 2 returning tableoid::regclass, c
> sketch|2
> UPDATE 1
drop table draft cascade
> DROP TABLE

-- Only the privileges and policies of the named table count
create role heir
> CREATE ROLE
grant usage on schema script to heir
> GRANT
grant select, update, truncate on top to heir
> GRANT
insert into lhs values (7), (9)
> INSERT 0 2
alter table top enable row level security
> ALTER TABLE
create policy low on top using (c < 9)
> CREATE POLICY
alter table loose enable row level security
> ALTER TABLE
set role heir
> SET
select * from top order by c
> 5
> 7
select * from lhs
> ERROR 42501
update top set c = c - 2 returning c
> 5
> 3
> UPDATE 2
update top set c = 11
> ERROR 42501
create table bad () inherits (top)
> ERROR 42501
truncate only top
> TRUNCATE TABLE
select count(*) from top
> 2
truncate top
> TRUNCATE TABLE
reset role
> RESET
select count(*) from top
> 0
drop owned by heir
> DROP OWNED
drop role heir
> DROP ROLE

-- Publications
create publication family for table top where (c > 1)
> CREATE PUBLICATION
select tablename, rowfilter from pg_publication_tables where pubname = 'family' order by 1
> lhs|(c > 1)
> loose|(c > 1)
> rhs|(c > 1)
> top|(c > 1)
insert into lhs values (3)
> INSERT 0 1
update top set c = 5
> ERROR 42P10
alter publication family set table only top, only lhs
> ALTER PUBLICATION
alter publication family drop table top
> ERROR 42704
alter publication family drop table only top
> ALTER PUBLICATION
select tablename from pg_publication_tables where pubname = 'family' order by 1
> lhs
drop publication family
> DROP PUBLICATION

-- DROP
drop table top
> ERROR 2BP01
drop table rhs
> DROP TABLE
select * from top
> 3
drop table top cascade
> DROP TABLE
select owner from parts order by 1
> bottom
> capital
> place
> seat
> town
> village

-- A foreign key between the tables of a hierarchy is checked after all of them have their new type.
create table retyped (id bigint primary key)
> CREATE TABLE
create table retyped_child (foreign key (id) references retyped) inherits (retyped)
> CREATE TABLE
alter table retyped alter id type numeric
> ALTER TABLE
-- ONLY is no error if the column exists.
alter table only retyped add column if not exists id int
> ALTER TABLE
