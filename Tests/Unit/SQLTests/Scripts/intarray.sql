create table post (id int primary key, tags int[] constraint before check (tags @> '{}'))
> CREATE TABLE
create view before as select id from post where tags @> '{1}'
> CREATE VIEW
select '{1}'::int[] + 2
> ERROR 42883
create extension intarray
> CREATE EXTENSION
select '{3,1}'::int[] + 1, '{3,1}'::int[] | 2, '{3,1,3}'::int[] - 3, '{3,1}'::int[] & '{3}', #'{3,1}'::int[], '{3,1}'::int[] # 1
> {3,1,1}|{1,2,3}|{1}|{3}|2|2
select sort('[2:3]={3,1}'), sort('{1,3}', 'desc'), uniq('{{1,1},{2,2}}'), subarray('{1,2,3,4}', 2, -1), intset(1)
> [2:3]={1,3}|{3,1}|{{1},{2}}|{2,3}|{1}
select sort('{1,3}', 'down')
> ERROR 22023
select v::query_int from unnest(array['1|2|3', '!(1&-2)', '010', '!!1']) v
> ( 1 | 2 ) | 3
> !( 1 & -2 )
> 8
> !( !1 )
select '2147483648'::query_int
> ERROR 42601
select '1' & '2'
> ERROR 42725

-- Its operators hide the built-in ones, except in earlier definitions
select '{1,NULL}'::int[] @> '{1}'
> ERROR 22004
select '{1,NULL}'::int[] operator(pg_catalog.@>) '{1}', '{1,NULL}'::bigint[] @> '{1}'
> t|t
create view after as select id from post where tags @> '{1}'
> CREATE VIEW
insert into post values (0, '{1,NULL}')
> INSERT 0 1
select * from before
> 0
select * from after
> ERROR 22004
create index on post using gin (tags gin__int_ops)
> CREATE INDEX
create index on post using gist (tags)
> ERROR 22004
delete from post
> DELETE 1
alter table post add constraint after check (tags <@ '{1,2,3,4}')
> ALTER TABLE
insert into post values (0, '{1,NULL}')
> ERROR 22004
set search_path = pg_catalog
> SET
select '{1,NULL}'::int[] @> '{1}'
> t
select '{1,NULL}'::int[] operator(script.@>) '{1}'
> ERROR 22004
select pg_get_constraintdef(oid) from pg_constraint where conrelid = 'script.post'::regclass and contype = 'c' order by conname
> CHECK ((tags OPERATOR(script.<@) '{1,2,3,4}'::integer[]))
> CHECK ((tags @> '{}'::integer[]))
select pg_get_viewdef('script.after')
>  SELECT post.id\n   FROM script.post\n  WHERE (post.tags OPERATOR(script.@>) '{1}'::integer[]);
set search_path = script
> SET

-- Indexes
insert into post values (1, '{}'), (2, '{1}'), (3, '{2,1,2}'), (4, '{3,4}'), (5, null)
> INSERT 0 5
create index by_gin on post using gin (tags gin__int_ops)
> CREATE INDEX
create index by_gist on post using gist (tags)
> CREATE INDEX
create index by_signature on post using gist (tags gist__intbig_ops)
> CREATE INDEX
create index by_ranges on post using gist (tags gist__int_ops (numranges = 10))
> CREATE INDEX
create index on post using gist (id gist__int_ops)
> ERROR 42804
select indexdef from pg_indexes where indexname in ('by_gin', 'by_gist', 'by_signature') order by 1
> CREATE INDEX by_gin ON script.post USING gin (tags gin__int_ops)
> CREATE INDEX by_gist ON script.post USING gist (tags)
> CREATE INDEX by_signature ON script.post USING gist (tags gist__intbig_ops)
drop index by_ranges
> DROP INDEX
set enable_seqscan = off
> SET
select id from post where tags @> '{1}' order by 1
> 2
> 3
select id from post where tags @> '{}' order by 1
> 1
> 2
> 3
> 4
select id from post where tags <@ '{1,3}' order by 1
> 1
> 2
select id from post where tags && '{2,4}' order by 1
> 3
> 4
select id from post where tags = '{}'
> 1
select id from post where tags @@ '1 & !2 | 4' order by 1
> 2
> 4
select id from post where '!1' ~~ tags order by 1
> 1
> 4
reset enable_seqscan
> RESET
drop extension intarray
> ERROR 2BP01
drop extension intarray cascade
> DROP EXTENSION
select indexname from pg_indexes where tablename = 'post'
> post_pkey
select conname from pg_constraint where conrelid = 'post'::regclass order by 1
> before
> post_pkey
create index on post using gist (tags)
> ERROR 42704
