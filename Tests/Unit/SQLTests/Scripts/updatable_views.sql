create table stock (id int primary key, amount int default 5, place text default 'shelf')
> CREATE TABLE
create table places (name text)
> CREATE TABLE
insert into places values ('shelf'), ('cellar')
> INSERT 0 2
create view present (n, key, doubled, place) as select s.amount, s.id, amount * 2, place from stock s where amount > 0
> CREATE VIEW
insert into present values (1, 1), (0, 2) returning *
> 1|1|2|shelf
> 0|2|0|shelf
> INSERT 0 2
insert into present (key) values (3) returning *
> 5|3|10|shelf
> INSERT 0 1
insert into present values (1, 4, 2)
> ERROR 0A000
insert into present (amount) values (1)
> ERROR 42703
alter table stock rename amount to quantity
> ALTER TABLE
update present set n = doubled + 1 returning *
> 3|1|6|shelf
> 11|3|22|shelf
> UPDATE 2
update present set doubled = 1
> ERROR 0A000
insert into present as p values (7, 1) on conflict (key) do update set n = p.n + excluded.doubled returning *
> 17|1|34|shelf
> INSERT 0 1
delete from present where key >= 2 returning key
> 3
> DELETE 1
select * from stock order by id
> 1|17|shelf
> 2|0|shelf

-- Check options.
create view few as select * from present where n < 10 with local check option
> CREATE VIEW
insert into few values (10, 5)
> ERROR 44000
insert into few values (null, 5)
> ERROR 44000
insert into few values (-1, 5)
> INSERT 0 1
create or replace view few as select * from present where n < 10 with check option
> CREATE VIEW
insert into few values (-1, 6)
> ERROR 44000
create view stored with (check_option = local) as select key, n, place from few where exists (select from places where name = place)
> CREATE VIEW
insert into stored values (6, 1, 'roof')
> ERROR 44000
insert into stored values (6, 11, 'cellar')
> ERROR 44000
insert into stored values (6, 1, 'cellar')
> INSERT 0 1
update stored set place = 'roof'
> ERROR 44000
update stored set place = name from places where name <> place returning *
> 6|1|shelf|shelf
> UPDATE 1

-- Views that are not updatable.
create view total as select sum(quantity) from stock
> CREATE VIEW
create view joined as select * from stock, places
> CREATE VIEW
create view computed as select id + 1 as next from stock
> CREATE VIEW
create view bad as select distinct id from stock with check option
> ERROR 0A000
delete from total
> ERROR 55000
update joined set id = 1
> ERROR 55000
insert into computed values (1)
> ERROR 55000
delete from computed where next = 3
> DELETE 1
select table_name, check_option, is_updatable, is_insertable_into, pg_relation_is_updatable(table_name::text::regclass, false) from information_schema.views where table_schema = current_schema order by 1
> computed|NONE|NO|NO|16
> few|CASCADED|YES|YES|28
> joined|NONE|NO|NO|0
> present|NONE|YES|YES|28
> stored|LOCAL|YES|YES|28
> total|NONE|NO|NO|0
select column_name, is_updatable from information_schema.columns where table_name = 'few' order by ordinal_position
> n|YES
> key|YES
> doubled|NO
> place|YES
select reloptions from pg_class where oid = 'few'::regclass
> {check_option=cascaded}

-- The definition in a dump is updatable too, although columns have other names by now.
do $$ begin execute 'create view restored as' || pg_get_viewdef('present'); end $$
> DO
update restored set n = 3 where key in (1, 5) returning *
> 3|1|6|shelf
> UPDATE 1

-- A column of a view has the default of its domain, which precedes that of the table's column.
create domain preset as int default 1
> CREATE DOMAIN
create table presets (a preset default 2, b preset default 2, c preset default 2, d int default 2)
> CREATE TABLE
create view some_presets as select a, b, d from presets
> CREATE VIEW
alter view some_presets alter b set default 3
> ALTER VIEW
insert into some_presets default values
> INSERT 0 1
select * from presets
> 1|3|2|2
