-- Points
select v::point from unnest(array['(1,2)', ' 1.5 , -0 ', '( 1e300,-inf)', '(NaN,0x10)']) v
> (1,2)
> (1.5,-0)
> (1e+300,-Infinity)
> (NaN,16)
select '(1,2'::point
> ERROR 22P02
select '1,2)'::point
> ERROR 22P02
select '(1 2)'::point
> ERROR 22P02
select '(1,2,3)'::point
> ERROR 22P02
select ''::point
> ERROR 22P02
select '(1e400,0)'::point
> ERROR 22003
select point(1, 2.5), point('3,4'), point(null, 1), point_send('(1,-2)'), to_json(point(1, 2)), array[point(1, 2), null], '{"(1,2)"}'::point[]
> (1,2.5)|(3,4)|NULL|\x3ff0000000000000c000000000000000|"(1,2)"|{"(1,2)",NULL}|{"(1,2)"}
select point(1, 2) + '(3,4)', point(1, 2) - '(3,4)', point(0, 0) <-> '(3,4)', point(0.1, 0.2) <-> '(0.7,1e-3)', point_distance('(1e300,0)', '(0,1e300)')
> (4,6)|(-2,-2)|5|0.632140016135666|1.4142135623730952e+300
select point(0, 0) <-> '(inf,NaN)', point(0, 0) <-> '(1,NaN)', point(1, 1) <-> '(1,1)'
> Infinity|NaN|0
select point(1e308, 0) + '(1e308,0)'
> ERROR 22003
select point(0, 0) <-> '(1.5e308,1.5e308)'
> ERROR 22003
select p ~= q, p <> q, p << q, p >> q, p <<| q, p |>> q, p ?| q, p ?- q from (select point(1, 1)) a (p), unnest('{"(1,1.0000005)","(1.00001,0)","(0,2)","(NaN,1)"}'::point[]) q
> t|f|f|f|f|f|t|t
> f|t|t|f|f|t|f|f
> f|t|f|t|t|f|f|f
> f|t|f|f|f|f|f|t
select point('NaN', 1) ~= '(NaN,1)', point('NaN', 1) ~= '(NaN,1.0000001)', not point(0, 0) <> '(0,1e-7)', point(1, 1) not in ('(1,1.0000001)', '(2,2)')
> t|f|t|f
select point(1, 2) = point(1, 2)
> ERROR 42883
select point(1, 2) order by 1
> ERROR 42883
select distinct array[point(1, 2)]
> ERROR 42883
select point(1, 2)::polygon
> ERROR 42846
select point(1, 2)::int[]
> ERROR 42846
set extra_float_digits = -13
> SET
select point(1.2345, 2), '((1.2345,2))'::polygon, point(1.2345, 2)::text
> (1.2,2)|((1.2,2))|(1.2,2)
reset extra_float_digits
> RESET

-- Subscripts
create domain spot as point check (value[0] >= 0)
> CREATE DOMAIN
create table place (k int primary key, at point default '(0,0)', s spot, x float8 generated always as (at[0]) stored)
> CREATE TABLE
insert into place values (1, '(1,2)', '(3,4)'), (2, null, null), (3, default, '(0,0)')
> INSERT 0 3
select at[0], at[1], at[2], at[0][0], at[null], s[1], x from place order by k
> 1|2|NULL|NULL|NULL|4|1
> NULL|NULL|NULL|NULL|NULL|NULL|NULL
> 0|0|NULL|NULL|NULL|0|0
update place set at[0] = 7, s[1] = null returning at, s, x
> (7,2)|(3,4)|7
> NULL|NULL|NULL
> (7,0)|(0,0)|7
> UPDATE 3
update place set at[2] = 1
> ERROR 2202E
update place set s[0] = -1
> ERROR 23514
select at[0:1] from place
> ERROR 0A000
create index on place ((at[1]))
> CREATE INDEX
select pg_get_indexdef('place_at_idx'::regclass, 1, false), (select k from place where at[1] = 2)
> (at[1])|1
create index on place (at)
> ERROR 42704
create function mirrored(p point) returns point language plpgsql as 'declare x float8 := p[0]; begin p[0] := p[1]; p[1] := x; return p; end'
> CREATE FUNCTION
select mirrored('(1,2)'), mirrored(null)
> (2,1)|NULL

-- Polygons
select v::polygon from unnest(array['((0,0),(1,1),(2,0))', ' (0,0) , (1,1) ', '(0,0,1,1)', '0,0,1,1', '(1,2)', '( (1,2), 3,4 )']) v
> ((0,0),(1,1),(2,0))
> ((0,0),(1,1))
> ((0,0),(1,1))
> ((0,0),(1,1))
> ((1,2))
> ((1,2),(3,4))
select '()'::polygon
> ERROR 22P02
select '(0,0,1)'::polygon
> ERROR 22P02
select '((0,0),(1,1)'::polygon
> ERROR 22P02
select '((0,0),(1,1),)'::polygon
> ERROR 22P02
select '[(0,0),(1,1)]'::polygon
> ERROR 22P02
select npoints(p), # p, poly_send(p), array[p], p ~= '((3,4),(1,2))' from (select polygon('(1,2,3,4)')) a (p)
> 2|2|\x000000023ff0000000000000400000000000000040080000000000004010000000000000|{"((1,2),(3,4))"}|t
select '(0,0,1,0,1,1,0,1)'::polygon ~= v::polygon from unnest(array['1,1,0,1,0,0,1,0', '1,0,0,0,0,1,1,1', '0,0,1,1,1,0,0,1', '0,0,1,0,1,1']) v
> t
> t
> f
> f
create table land (name text, border polygon)
> CREATE TABLE
insert into land values ('notched', '((0,0),(4,0),(4,4),(2,2),(0,4))'), ('crossed', '((0,0),(4,4),(4,0),(0,4))'), ('dot', '((2,2))'), ('none', null)
> INSERT 0 4
select p, array(select name from land where border @> p order by 1) from unnest('{"(1,1)","(2,3)","(2,2)","(4.0000005,1)","(4.00001,1)","(2,1)","(-1,0)","(-1,4)"}'::point[]) p
> (1,1)|{crossed,notched}
> (2,3)|{}
> (2,2)|{crossed,dot,notched}
> (4.0000005,1)|{}
> (4.00001,1)|{}
> (2,1)|{notched}
> (-1,0)|{}
> (-1,4)|{}
create view inland as select k, name from place, land where at - '(5,0)' <@ border and at[0] >= 0
> CREATE VIEW
select pg_get_viewdef('inland')
>  SELECT place.k,\n    land.name\n   FROM place,\n    land\n  WHERE (((place.at - '(5,0)'::point) <@ land.border) AND (place.at[0] >= (0)::double precision));
select * from inland order by 1, 2
> 1|crossed
> 1|dot
> 1|notched
> 3|notched
analyze land, place
> ANALYZE
