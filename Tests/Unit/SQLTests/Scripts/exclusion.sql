-- Exclusion constraints
create table booking (id int primary key, room int, during int4range, exclude using gist (room with =, during with &&))
> ERROR 42704
create extension btree_gist
> CREATE EXTENSION
create table booking (id int primary key, room int, during int4range, paid bool default true, exclude using gist (room with =, during with &&) where (paid))
> CREATE TABLE
insert into booking values (1, 1, '[10,20)'), (2, 1, '[20,30)'), (3, 2, '(,)'), (4, null, '[10,20)'), (5, null, '[10,20)'), (6, 1, 'empty'), (7, 1, 'empty')
> INSERT 0 7
insert into booking values (8, 1, '[29,1000000)')
> ERROR 23P01
insert into booking values (8, 2, '[5,6)')
> ERROR 23P01
insert into booking values (8, 3, '[1,5)'), (9, 3, '[4,6)')
> ERROR 23P01
insert into booking values (8, 1, '[15,16)', false)
> INSERT 0 1
update booking set paid = true where id = 8
> ERROR 23P01
update booking set during = '[5,19)', id = 0 where id = 1
> UPDATE 1
update booking set room = 1 where id = 3
> ERROR 23P01
insert into booking values (10, 1, '[18,20)'), (11, 1, '[40,50)'), (12, 1, '[45,55)'), (11, 9, '[1,2)'), (13, 1, '[50,51)') on conflict do nothing returning id
> 11
> 13
> INSERT 0 2
with added as (insert into booking values (14, 4, '[1,3)'), (15, 4, '[2,4)') on conflict on constraint booking_room_during_excl do nothing returning id) table added
> 14
with gone as (delete from booking where id = 14 returning *) insert into booking select 16, room, during from gone on conflict do nothing
> INSERT 0 1
insert into booking values (17, 4, '[1,2)') on conflict (id) do nothing
> ERROR 23P01
insert into booking values (17, 4, '[1,2)') on conflict on constraint booking_room_during_excl do update set room = 5
> ERROR 42809
insert into booking select n, 5, int4range(n, n + 1 + n / 399) from generate_series(100, 400) n
> ERROR 23P01
alter table booking add exclude using gist (during with &&)
> ERROR 23P01
alter table booking alter room type bigint using 1
> ERROR 23P01
reindex table booking
> REINDEX
set enable_seqscan = off
> SET
select id from booking where paid and room = 1 and during && '[18,41)' order by 1
> 0
> 2
> 11
reset enable_seqscan
> RESET
create table copied (like booking including all)
> CREATE TABLE
insert into copied values (1, 1, '[1,2]'), (2, 1, '[2,3]')
> ERROR 23P01
select conname, contype, conkey, conexclop, pg_get_constraintdef(oid), indisunique, indisexclusion from pg_constraint join pg_index on indexrelid = conindid where conrelid = 'copied'::regclass order by 1
> copied_pkey|p|{1}|NULL|PRIMARY KEY (id)|t|f
> copied_room_during_excl|x|{2,3}|{96,3888}|EXCLUDE USING gist (room WITH =, during WITH &&) WHERE (paid)|f|t
drop index copied_room_during_excl
> ERROR 2BP01
drop extension btree_gist
> ERROR 2BP01
alter table copied drop column paid
> ERROR 2BP01
create table cage (cage int, animal text, exclude using gist (cage with =, animal with <>))
> CREATE TABLE
insert into cage values (1, 'zebra'), (1, 'zebra'), (2, 'lion')
> INSERT 0 3
update cage set cage = 1
> ERROR 23P01
create temp table apart (a int, b int, net cidr, exclude using spgist (int4range(a, b) with -|-), exclude using gist (net inet_ops with &&))
> CREATE TABLE
insert into apart values (1, 3, '10.0.0.0/8'), (2, 5, '11.0.0.0/8')
> INSERT 0 2
insert into apart values (5, 6)
> ERROR 23P01
insert into apart values (7, 8, '10.1.0.0/16')
> ERROR 23P01
create table page (url text, exclude using hash (url with =))
> CREATE TABLE
insert into page values (repeat('a', 200000)), ('b')
> INSERT 0 2
insert into page values (repeat('a', 200000))
> ERROR 23P01
alter table page add exclude (url with <)
> ERROR 42809
alter table page add exclude (url with &&)
> ERROR 42883
alter table page add exclude using brin (url with =)
> ERROR 0A000
-- Deferrable keys
create table item (id int primary key deferrable, place int, constraint once unique nulls not distinct (place) initially deferred)
> CREATE TABLE
insert into item values (1, 1), (2, 2), (3, null)
> INSERT 0 3
update item set id = id + 1
> UPDATE 3
update item set id = 1
> ERROR 23505
insert into item values (null, 9)
> ERROR 23502
insert into item values (9, null)
> ERROR 23505
begin
> BEGIN
update item set place = 2 where id = 2
> UPDATE 1
select count(*) from item where place = 2
> 2
update item set place = 1 where id = 3
> UPDATE 1
commit
> COMMIT
begin
> BEGIN
set constraints item_pkey deferred
> SET CONSTRAINTS
insert into item values (2, 7)
> INSERT 0 1
savepoint s
> SAVEPOINT
delete from item where place = 7
> DELETE 1
set constraints all immediate
> SET CONSTRAINTS
rollback to s
> ROLLBACK
commit
> ERROR 23505
begin isolation level serializable
> BEGIN
insert into item values (5, 1)
> INSERT 0 1
set constraints once immediate
> ERROR 23505
rollback
> ROLLBACK
select * from item order by id
> 2|2
> 3|1
> 4|NULL
insert into item values (2, 8) on conflict (id) do nothing
> ERROR 55000
create table child (item int references item)
> ERROR 55000
alter table item add primary key (place)
> ERROR 42P16
alter table item alter id drop not null
> ERROR 42P16
select place from item group by id
> ERROR 42803
select conname, contype, condeferred, pg_get_constraintdef(oid), pg_get_indexdef(conindid), indisprimary, indimmediate from pg_constraint join pg_index on indexrelid = conindid where conrelid = 'item'::regclass order by 1
> item_pkey|p|f|PRIMARY KEY (id) DEFERRABLE|CREATE UNIQUE INDEX item_pkey ON script.item USING btree (id)|t|f
> once|u|t|UNIQUE NULLS NOT DISTINCT (place) DEFERRABLE INITIALLY DEFERRED|CREATE UNIQUE INDEX once ON script.item USING btree (place) NULLS NOT DISTINCT|f|f
select constraint_type, is_deferrable, initially_deferred from information_schema.table_constraints where constraint_name in ('once', 'item_pkey') order by 1
> PRIMARY KEY|YES|NO
> UNIQUE|YES|YES
alter table cage add unique (animal) deferrable
> ERROR 23505
alter table item drop constraint item_pkey
> ALTER TABLE
create unique index promoted on item (id)
> CREATE INDEX
alter table item add primary key using index promoted deferrable
> ALTER TABLE
update item set id = id + 1
> UPDATE 3
insert into item values (3, 9)
> ERROR 23505
create table part (n int unique deferrable) partition by list (n)
> CREATE TABLE
create table part1 partition of part default
> CREATE TABLE
begin
> BEGIN
set constraints part_n_key deferred
> SET CONSTRAINTS
insert into part values (1), (1)
> INSERT 0 2
commit
> ERROR 23505
reindex schema script
> REINDEX
reindex schema concurrently script
> REINDEX
insert into item values (3, 9)
> ERROR 23505
insert into booking values (30, 2, '[5,6)')
> ERROR 23P01
