-- FileStore only. The differences that Docs/SQL/Geometry.md lists.
select point(1, 2) * point(1, 2)
> ERROR 0A000
select box(point(1, 2), point(3, 4))
> ERROR 0A000
select '(0,0,1,1)'::polygon::point
> ERROR 0A000
select '(0,0,1,1)'::polygon && '(0,0,1,1)'::polygon
> ERROR 0A000
select '(0,0,1,1)'::polygon @> '(0,0)'
> ERROR 0A000
create extension cube
> CREATE EXTENSION
create table shape (p point, g polygon, c cube)
> CREATE TABLE
create index on shape using gist (p)
> ERROR 0A000
create index on shape using spgist (g poly_ops)
> ERROR 0A000
alter table shape add exclude using gist (c with &&)
> ERROR 0A000
select c from unnest('{"(nan)","(0,5),(0.5,5)","(inf)","(0,1),(2,1)","(0),(1)"}'::cube[]) c order by c
> (0),(1)
> (0, 1),(2, 1)
> (0, 5),(0.5, 5)
> (Infinity)
> (NaN)
select '(nan)'::cube = '(1)', '(nan)'::cube = '(nan)'
> f|t
