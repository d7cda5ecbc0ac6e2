-- Joins whose conditions have a partition key that the index lacks. The statistics favor index joins.
create table probe (k int, x int, tag text)
> CREATE TABLE
insert into probe values (1, 2, 'a'), (2, 2, 'b'), (2, 7, 'b'), (null, 4, 'a'), (3, 5, null)
> INSERT 0 5
create table listed (k int, x int, tag text) partition by list (k)
> CREATE TABLE
create table listed_1 partition of listed for values in (1) partition by list (tag)
> CREATE TABLE
create table listed_1a partition of listed_1 for values in ('a')
> CREATE TABLE
create table listed_1b partition of listed_1 default
> CREATE TABLE
create table listed_2 partition of listed for values in (2)
> CREATE TABLE
insert into listed select 1 + g % 2, g, chr(97 + g % 3 % 2) from generate_series(1, 2000) g
> INSERT 0 2000
create index on listed (x)
> CREATE INDEX
create table ranged (k bigint, x int) partition by range (k)
> CREATE TABLE
create table ranged_low partition of ranged for values from (minvalue) to (2)
> CREATE TABLE
create table ranged_high partition of ranged default
> CREATE TABLE
insert into ranged select k, x from listed
> INSERT 0 2000
create index on ranged (x)
> CREATE INDEX
create table hashed (k int, x int) partition by hash ((k + 1))
> CREATE TABLE
create table hashed_0 partition of hashed for values with (modulus 2, remainder 0)
> CREATE TABLE
create table hashed_1 partition of hashed for values with (modulus 2, remainder 1)
> CREATE TABLE
insert into hashed select k, x from listed
> INSERT 0 2000
create index on hashed (x)
> CREATE INDEX
analyze probe, listed, ranged, hashed
> ANALYZE
select k, x from probe join listed using (k, x) order by 1, 2
> 1|2
> 2|7
select k, x, listed.tag from probe left join listed using (k, x) order by 1, 2
> 1|2|a
> 2|2|NULL
> 2|7|b
> 3|5|NULL
> NULL|4|NULL
select k, x from probe p where not exists (select from listed l where l.k = p.k and l.x = p.x) order by 1, 2
> 2|2
> 3|5
> NULL|4
select k, x from probe p where exists (select from listed l where l.k = p.k and l.x = p.x) order by 1, 2
> 1|2
> 2|7
select k, x from probe where (k, x) in (select k, x from listed) order by 1, 2
> 1|2
> 2|7
select k, x, (select count(*) from listed l where l.k = p.k and l.x = p.x) from probe p order by 1, 2
> 1|2|1
> 2|2|0
> 2|7|1
> 3|5|0
> NULL|4|0
-- The key of a lower level.
select x, tag from probe join listed using (x, tag) order by 1, 2
> 2|a
> 7|b
select k, x, tag from probe join listed using (k, x, tag) order by 1, 2
> 1|2|a
> 2|7|b
select k, x from probe join ranged using (k, x) order by 1, 2
> 1|2
> 2|7
select p.k, p.x from probe p join hashed h on h.k + 1 = p.k + 1 and h.x = p.x order by 1, 2
> 1|2
> 2|7
update listed l set tag = 'z' from probe p where l.k = p.k and l.x = p.x
> UPDATE 2
delete from ranged r using probe p where r.k = p.k and r.x = p.x
> DELETE 2
-- A new index adopts a partition's invalid one, and is valid once that is.
create table events (k int, x int) partition by list (k)
> CREATE TABLE
create table events_1 partition of events for values in (1) partition by list (x)
> CREATE TABLE
create table events_11 partition of events_1 for values in (1) partition by list (x)
> CREATE TABLE
create table events_111 partition of events_11 for values in (1)
> CREATE TABLE
create table events_2 partition of events for values in (2)
> CREATE TABLE
insert into events values (1, 1), (2, 1)
> INSERT 0 2
create view event_indexes as select c.relname, i.indisvalid, p.inhparent::regclass from pg_index i join pg_class c on c.oid = i.indexrelid left join pg_inherits p on p.inhrelid = c.oid where i.indrelid::regclass::text like 'events%' order by c.relname
> CREATE VIEW
create index unfinished on only events_11 (x)
> CREATE INDEX
create index whole on events (x)
> CREATE INDEX
table event_indexes
> events_1_x_idx|f|whole
> events_2_x_idx|t|whole
> unfinished|f|events_1_x_idx
> whole|f|NULL
select * from events where x = 1 order by k
> 1|1
> 2|1
create index leaf on events_111 (x)
> CREATE INDEX
alter index unfinished attach partition leaf
> ALTER INDEX
table event_indexes
> events_1_x_idx|t|whole
> events_2_x_idx|t|whole
> leaf|t|unfinished
> unfinished|t|events_1_x_idx
> whole|t|NULL
-- A new partition's invalid index is not adopted, because the parent's must stay valid.
create table events_3 (k int, x int) partition by list (x)
> CREATE TABLE
create table events_31 partition of events_3 for values in (1)
> CREATE TABLE
create index left_alone on only events_3 (x)
> CREATE INDEX
alter table events attach partition events_3 for values in (3)
> ALTER TABLE
table event_indexes
> events_1_x_idx|t|whole
> events_2_x_idx|t|whole
> events_31_x_idx|t|events_3_x_idx
> events_3_x_idx|t|whole
> leaf|t|unfinished
> left_alone|f|NULL
> unfinished|t|events_1_x_idx
> whole|t|NULL
