create extension earthdistance
> ERROR 42704
create extension earthdistance cascade
> CREATE EXTENSION
select extname, extversion from pg_extension where extname in ('cube', 'earthdistance') order by 1
> cube|1.5
> earthdistance|1.1
select requires from pg_available_extension_versions where name = 'earthdistance' and version = '1.1'
> {cube}

-- Input and output
select v::cube from unnest(array['1', ' 1, 2 ', '(1,-0)', '(2,1),(1,2)', '[ (1), (1) ]', '()', '(),()', '-inf,+Infinity,nan,.5e1', '(nan),(nan)']) v
> (1)
> (1, 2)
> (1, -0)
> (2, 1),(1, 2)
> (1)
> ()
> ()
> (-Infinity, Infinity, NaN, 5)
> (NaN),(NaN)
select ''::cube
> ERROR 22P02
select '(1,2),(3)'::cube
> ERROR 22P02
select '[(1)]'::cube
> ERROR 22P02
select '1,(2)'::cube
> ERROR 22P02
select '(1),(2),(3)'::cube
> ERROR 22P02
select '0x10'::cube
> ERROR 22P02
select '-nan'::cube
> ERROR 22P02
select '1e400'::cube
> ERROR 22003
select (repeat('1,', 100) || '1')::cube
> ERROR 22P02
select cube_send('(1)'), cube_send('(2),(1)'), cube_send(cube_subset('(1,2),(1,3)', '{1}')), to_json('1,2'::cube), array['(1),(2)'::cube]
> \x800000013ff0000000000000|\x0000000140000000000000003ff0000000000000|\x000000013ff00000000000003ff0000000000000|"(1, 2)"|{"(1),(2)"}

-- Functions
select cube(1), cube(1, 2), cube(1, 1), cube(array[1, 2]), cube(array[1, 2], array[3, 4]), cube(cube(1), 2), cube(cube(1, 2), 3), cube(cube(1), 2, 3), cube('1,2')
> (1)|(1),(2)|(1)|(1, 2)|(1, 2),(3, 4)|(1, 2)|(1, 3),(2, 3)|(1, 2),(1, 3)|(1, 2)
select cube(array[1, null])
> ERROR 2202E
select cube(array[1], array[1, 2])
> ERROR 2202E
select cube(array_fill(1, '{101}'))
> ERROR 54000
select cube(cube(array_fill(1, '{100}')), 1)
> ERROR 54000
select cube_dim(c), cube_is_point(c), cube_size(c), cube_ll_coord(c, 1), cube_ur_coord(c, 1), cube_ll_coord(c, 0), cube_ur_coord(c, 9) from unnest('{"(3,1),(1,5)","(inf)","()"}'::cube[]) c
> 2|f|8|1|3|0|0
> 1|t|0|Infinity|Infinity|0|0
> 0|t|0|0|0|0|0
select c -> 1, c -> 4, c ~> 1, c ~> 2, c ~> -4, c ~> -9, cube_subset(c, '{2,1,1}') from (select '(3,1),(1,5)'::cube) a (c)
> 3|5|1|3|-5|-0|(1, 3, 3),(5, 1, 1)
select '(1)'::cube -> 3
> ERROR 2202E
select '(1)'::cube ~> 0
> ERROR 2202E
select cube_subset('(1)', '{2}')
> ERROR 2202E
select cube_enlarge('(1,2),(3,2)', 1, 3), cube_enlarge('(1,2),(5,2)', -1, 3), cube_dim(cube_enlarge('(0)', 1, 1000))
> (0, 1, -1),(4, 3, 1)|(2, 2),(4, 2)|100
select a @> b, a <@ b, a && b, a <-> b, a <#> b, a <=> b, cube_union(a, b), cube_inter(a, b) from (select '(0,0),(2,2)'::cube) l (a), unnest('{"(1)","(1,1,0)","(1,1,3)","(5,7),(6,6)","(nan,1)"}'::cube[]) b
> t|f|t|0|0|0|(0, 0),(2, 2)|(1, 0)
> t|f|t|0|0|0|(0, 0, 0),(2, 2, 0)|(1, 1, 0)
> f|f|f|3|3|3|(0, 0, 0),(2, 2, 3)|(1, 1, 3),(1, 1, 0)
> f|f|f|5|7|4|(0, 0),(6, 7)|(5, 6),(2, 2)
> t|f|t|0|0|0|(NaN, 0),(NaN, 2)|(NaN, 1),(NaN, 1)

-- Order
create table box (c cube primary key, note text)
> CREATE TABLE
insert into box values ('(1),(2)'), ('(1)'), ('(1,0)'), ('(1,-1)'), ('(0,0,1)'), ('(0,1,0)'), ('(0,0,-1)'), ('(-inf)'), ('()')
> INSERT 0 9
insert into box values ('(2),(1)')
> ERROR 23505
select c from box order by c
> (-Infinity)
> (0, 0, -1)
> ()
> (0, 0, 1)
> (0, 1, 0)
> (1, -1)
> (1)
> (1, 0)
> (1),(2)
select c from box where c > '(0,0,1)' and c <= '(1,0)' order by c desc
> (1, 0)
> (1)
> (1, -1)
> (0, 1, 0)
select count(distinct c), cube_cmp('(-0)', '(0)'), cube_cmp('(1)', '(5)') from unnest('{"(1),(2)","(2),(1)","(0)","(-0)"}'::cube[]) c
> 2|0|-1
update box set c = '(2),(1)' where c = '(1),(2)' returning c
> (2),(1)
> UPDATE 1
create index on box using hash (c)
> ERROR 42704

-- The earth
select earth(), ll_to_earth(52.52, 13.405), pg_typeof(ll_to_earth(0, 0)), latitude(ll_to_earth(52.52, 13.405)), longitude(ll_to_earth(52.52, 13.405))
> 6378168|(3775280.348718427, 899746.8050665664, 5061495.926263003)|earth|52.52|13.404999999999998
select earth_distance(ll_to_earth(52.52, 13.405), ll_to_earth(-33.87, 151.21)), earth_box(ll_to_earth(0, 0), 25000), point(13.405, 52.52) <@> point(-170, -33.87)
> 16112747.989104688|(6353168.016003567, -24999.983996433, -24999.983996433),(6403167.983996433, 24999.983996433, 24999.983996433)|11137.188942580013
select sec_to_gc(v), gc_to_sec(v) from unnest('{-1,1000,3e7,NaN}'::float8[]) v
> 0|0
> 1000.0000010242285|999.9999989757716
> 20037605.732161503|12756336
> 20037605.732161503|12756336
select ll_to_earth('NaN', 0)
> ERROR 23514
select ll_to_earth(0, 'inf')
> ERROR 22003
select '(1,2,3)'::earth
> ERROR 23514
select earth_distance('(6378168),(6378169)'::cube, '(6378168)')
> ERROR 23514
select '(6378168,0,0,0)'::earth
> ERROR 23514
select oid::regprocedure, prorettype::regtype from pg_proc where proname in ('ll_to_earth', 'earth_box') order by proname
> earth_box(earth,double precision)|cube
> ll_to_earth(double precision,double precision)|earth

-- Indexes
create table town (name text, lat float8, lon numeric, area cube)
> CREATE TABLE
create index on town using gist (ll_to_earth(lat, lon))
> CREATE INDEX
create index on town using gist (area)
> CREATE INDEX
insert into town values ('Berlin', 52.52, 13.405, '(0,0),(2,2)'), ('Potsdam', 52.4, 13.06, '(1,1)'), ('Suva', -18.14, 179.99, '(1)'), ('Taveuni', -18.1, -179.95, '(-inf,0),(inf,1)'), ('Nowhere', null, null, null)
> INSERT 0 5
set enable_seqscan = off
> SET
prepare near (float8, float8, float8) as select name from town where earth_box(ll_to_earth($1, $2), $3) @> ll_to_earth(lat, lon) order by earth_distance(ll_to_earth($1, $2), ll_to_earth(lat, lon))
> PREPARE
execute near (52.5, 13.4, 30000)
> Berlin
> Potsdam
execute near (-18.1, 180, 10000)
> Suva
> Taveuni
execute near (0, 0, 1000)
execute near (0, 0, null)
select name from town where area <@ '(0,0,5),(1,1,6)' order by 1
> Potsdam
> Suva
select name from town where area @> '(1)' order by 1
> Berlin
> Potsdam
> Suva
> Taveuni
select name from town where area && '(2,1),(9,9)' order by 1
> Berlin
> Taveuni
select name from town where area = '(2,2),(0,0)'
> Berlin
reset enable_seqscan
> RESET
analyze town
> ANALYZE

-- Dependencies
create view apart as select name, point(lon, lat) <@> '(0,0)' as miles, area <-> '(0)' as gap, ll_to_earth(lat, lon) as at from town
> CREATE VIEW
select pg_get_viewdef('apart')
>  SELECT town.name,\n    (point((town.lon)::double precision, town.lat) <@> '(0,0)'::point) AS miles,\n    (town.area <-> '(0)'::cube) AS gap,\n    ll_to_earth(town.lat, (town.lon)::double precision) AS at\n   FROM town;
select deptype, refobjid = (select oid from pg_extension where extname = 'earthdistance') from pg_depend where objid = 'earth'::regtype and classid = 'pg_type'::regclass and refclassid = 'pg_extension'::regclass
> e|t
drop domain earth cascade
> ERROR 2BP01
drop extension earthdistance
> ERROR 2BP01
create schema script_moved
> CREATE SCHEMA
alter extension earthdistance set schema script_moved
> ALTER EXTENSION
select pg_typeof(null::script_moved.earth), script_moved.earth(), point(0, 0) operator(script_moved.<@>) point(1, 1)
> script_moved.earth|6378168|97.71003436708858
alter extension earthdistance set schema script
> ALTER EXTENSION
drop schema script_moved
> DROP SCHEMA
drop view apart
> DROP VIEW
drop table town, box
> DROP TABLE
drop extension cube
> ERROR 2BP01
drop extension earthdistance
> DROP EXTENSION
select to_regtype('earth')
> NULL
create table earth (k int)
> CREATE TABLE
create extension earthdistance
> ERROR 42710
drop table earth
> DROP TABLE
create extension earthdistance
> CREATE EXTENSION
drop extension cube cascade
> DROP EXTENSION
select count(*) from pg_extension where extname in ('cube', 'earthdistance')
> 0
