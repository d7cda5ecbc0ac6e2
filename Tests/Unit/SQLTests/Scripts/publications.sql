-- Publications and their members.
create table item (id int primary key, name text, price int not null, twice int generated always as (price * 2) stored)
> CREATE TABLE
create table note (body text)
> CREATE TABLE
create unlogged table scratch (n int)
> CREATE TABLE
create view shown as select 1
> CREATE VIEW
create type mood as enum ('ok')
> CREATE TYPE
create publication shop for table item (name, id) where (id > 10), note, note with (publish = 'insert, DELETE')
> CREATE PUBLICATION
select pubname, puballtables, pubinsert, pubupdate, pubdelete, pubtruncate, pubviaroot, pubowner::regrole from pg_publication
> shop|f|t|f|t|f|f|admin
select * from pg_publication_tables order by 3
> shop|script|item|{id,name}|(id > 10)
> shop|script|note|{body}|NULL
select relid::regclass, attrs, array_length(attrs, 1), pg_get_expr(qual, relid) from pg_get_publication_tables('shop') order by relid
> item|1 2|2|(id > 10)
> note|NULL|NULL|NULL
select prrelid::regclass, prattrs, array_upper(prattrs::int2[], 1), pg_get_expr(prqual, prrelid) from pg_publication_rel order by prrelid
> item|1 2|1|(id > 10)
> note|NULL|NULL|NULL
select distinct refclassid::regclass::text, refobjsubid, deptype from pg_depend where classid = 'pg_publication_rel'::regclass order by 1, 2
> pg_class|0|a
> pg_class|1|n
> pg_class|2|n
> pg_publication|0|a
select pg_relation_is_publishable('item'), pg_relation_is_publishable('scratch'), pg_relation_is_publishable('pg_class')
> t|f|f
select * from pg_get_publication_tables('missing')
> ERROR 42704
create publication shop
> ERROR 42710
create publication bad with (publish = 'select')
> ERROR 42601
create publication bad with (publish = 'insert', publish = 'update')
> ERROR 42601
create publication bad with (colour = 1)
> ERROR 42601
create publication bad for table missing
> ERROR 42P01
create publication bad for table shown
> ERROR 22023
create publication bad for table scratch
> ERROR 22023
create publication bad for table pg_class
> ERROR 22023
create publication bad for table item (id, id)
> ERROR 42710
create publication bad for table item (twice)
> ERROR 42P10
create publication bad for table item (missing)
> ERROR 42703
create publication bad for table item where (id > 1), item
> ERROR 42710
create publication bad for table item where (id)
> ERROR 42804
create publication bad for table item where (random() > 0.5)
> ERROR 0A000
create publication bad for table item where (id in (select 1))
> ERROR 0A000
create publication bad for table item where (count(*) > 1)
> ERROR 42803
create publication bad for table item where ('ok'::mood is null)
> ERROR 0A000
create publication bad for tables in schema missing
> ERROR 3F000
create publication bad for tables in schema pg_catalog
> ERROR 22023
create publication bad for tables in schema script, table item (id)
> ERROR 22023
alter publication shop add table note
> ERROR 42710
alter publication shop add tables in schema script
> ERROR 22023
alter publication shop drop table scratch
> ERROR 42704
alter publication shop drop table note where (true)
> ERROR 42601
alter publication shop drop tables in schema script
> ERROR 42704
alter publication shop rename to store
> ALTER PUBLICATION
comment on publication store is 'For sale'
> COMMENT
select pubname, obj_description(oid, 'pg_publication') from pg_publication
> store|For sale
alter publication shop set (publish = '')
> ERROR 42704

-- Changes of published tables.
alter table item set unlogged
> ERROR 55000
alter table item alter id type bigint
> ERROR 0A000
alter table item drop name
> ERROR 2BP01
alter table item rename id to code
> ALTER TABLE
create table copied (like item including all)
> CREATE TABLE
select tablename, attnames, rowfilter from pg_publication_tables order by 1
> item|{code,name}|(code > 10)
> note|{body}|NULL
alter table item drop name cascade
> ALTER TABLE
select tablename from pg_publication_tables
> note

-- The replica identity must serve the published events.
update note set body = ''
> UPDATE 0
delete from note
> ERROR 55000
alter table note replica identity full
> ALTER TABLE
delete from note
> DELETE 0
alter publication store set table item where (price > 0)
> ALTER PUBLICATION
alter publication store set (publish = 'update')
> ALTER PUBLICATION
insert into item values (1, 1)
> INSERT 0 1
update item set price = 2
> ERROR 42P10
insert into item values (1, 1) on conflict (code) do update set price = 2
> ERROR 42P10
merge into item using (select 1) s on true when matched then update set price = 2
> ERROR 42P10
create unique index by_price on item (price)
> CREATE INDEX
alter table item replica identity using index by_price
> ALTER TABLE
select pg_get_replica_identity_index('item'), pg_get_replica_identity_index('copied'), pg_get_replica_identity_index('note')
> by_price|copied_pkey|NULL
update item set price = 2
> UPDATE 1
alter table item alter price drop not null
> ERROR 42P16
alter publication store set table item (code)
> ALTER PUBLICATION
update item set price = 2
> ERROR 42P10
alter publication store set table item
> ALTER PUBLICATION
drop index by_price
> DROP INDEX
update item set price = 2
> ERROR 55000
drop table item, copied
> DROP TABLE
select count(*) from pg_publication_rel
> 0

-- Partitions.
create table visit (id int, place text) partition by range (id)
> CREATE TABLE
create table visit_low partition of visit for values from (0) to (10)
> CREATE TABLE
alter publication store set table visit where (id > 0)
> ERROR 22023
alter publication store set table visit
> ALTER PUBLICATION
select tablename from pg_publication_tables
> visit_low
insert into visit values (1, 'a')
> INSERT 0 1
update visit set place = 'b'
> ERROR 55000
alter table visit_low replica identity full
> ALTER TABLE
update visit set place = 'b'
> UPDATE 1
alter publication store set (publish_via_partition_root)
> ALTER PUBLICATION
alter publication store set table visit where (id > 0), visit_low
> ALTER PUBLICATION
select tablename, rowfilter from pg_publication_tables
> visit|(id > 0)
alter publication store set (publish_via_partition_root = false)
> ERROR 22023

-- Schemas, and all tables.
create schema pub_other
> CREATE SCHEMA
create table pub_other.far (n int)
> CREATE TABLE
alter publication store set tables in schema current_schema, pub_other, table note where (body <> '')
> ALTER PUBLICATION
select schemaname, tablename, rowfilter from pg_publication_tables order by 2
> pub_other|far|NULL
> script|note|NULL
> script|visit|NULL
drop schema pub_other cascade
> DROP SCHEMA
select pnnspid::regnamespace from pg_publication_namespace
> script
create publication whole for all tables
> CREATE PUBLICATION
select tablename from pg_publication_tables where pubname = 'whole' and schemaname = 'script' order by 1
> note
> visit_low
alter publication whole add table note
> ERROR 55000
drop publication whole, missing
> ERROR 42704
drop publication if exists whole, missing
> DROP PUBLICATION

-- Owners.
create role pub_ann
> CREATE ROLE
grant all on schema script to pub_ann
> GRANT
set role pub_ann
> SET
create publication own
> ERROR 42501
drop publication store
> ERROR 42501
reset role
> RESET
alter publication store set table visit
> ALTER PUBLICATION
alter publication store owner to pub_ann
> ALTER PUBLICATION
set role pub_ann
> SET
alter publication store add table note
> ERROR 42501
alter publication store add tables in schema script
> ERROR 42501
alter publication store drop table visit
> ALTER PUBLICATION
reset role
> RESET
revoke all on schema script from pub_ann
> REVOKE
drop role pub_ann
> ERROR 2BP01
reassign owned by pub_ann to current_user
> REASSIGN OWNED
select pubowner::regrole from pg_publication
> admin
alter publication store owner to pub_ann
> ALTER PUBLICATION
drop owned by pub_ann
> DROP OWNED
drop role pub_ann
> DROP ROLE
select count(*) from pg_publication
> 0
-- Only the execution of a statement needs a replica identity.
create table keyless (a int)
> CREATE TABLE
create publication of_keyless for table keyless
> CREATE PUBLICATION
prepare empty_keyless as delete from keyless
> PREPARE
execute empty_keyless
> ERROR 55000
create function empty_keyless() returns void language sql as 'delete from keyless'
> CREATE FUNCTION
alter table keyless replica identity full
> ALTER TABLE
execute empty_keyless
> DELETE 0
deallocate empty_keyless
> DEALLOCATE
drop publication of_keyless
> DROP PUBLICATION
