create table a (id integer primary key)
> CREATE TABLE
create table b (id integer primary key, note text)
> CREATE TABLE
create table n (v integer)
> CREATE TABLE
create table nothing ()
> CREATE TABLE
insert into a values (1), (2)
> INSERT 0 2
insert into b values (2, null)
> INSERT 0 1
insert into n values (null)
> INSERT 0 1
-- The missing side of an outer join is null, and a row of nulls is not
select count(b.*), json_agg(b order by a.id) from a left join b using (id)
> 1|[null, \n {"id":2,"note":null}]
select a.id, to_jsonb(b), row_to_json(b), b, b::text, b is null from a left join b using (id) order by 1
> 1|NULL|NULL|NULL|NULL|t
> 2|{"id": 2, "note": null}|{"id":2,"note":null}|(2,)|(2,)|f
select a.id, b from b right join a using (id) order by 1
> 1|NULL
> 2|(2,)
select a, n from a full join n on a.id = n.v order by a.id
> (1)|NULL
> (2)|NULL
> NULL|()
select a.id, n, n is distinct from null, num_nulls(n) from a left join n on a.id = 1 order by 1
> 1|()|t|0
> 2|NULL|f|1
select a.id, row(b.*), (b).id, (b).* from a left join b using (id) order by 1
> 1|(,)|NULL|NULL|NULL
> 2|(2,)|2|2|NULL
select a.id, s from a left join (select 2 as id, 'constant' as c) s using (id) order by 1
> 1|NULL
> 2|(2,constant)
select a.id, s from a left join lateral (select a.id where a.id > 1) s on true order by 1
> 1|NULL
> 2|(2)
with c as (select * from b) select a.id, c from a left join c using (id) order by 1
> 1|NULL
> 2|(2,)
select a.id, e from a left join json_each_text('{"2": "x"}') e on e.key = a.id::text order by 1
> 1|NULL
> 2|(2,x)
select a.id, b, n from a left join (b left join n on false) on a.id = b.id order by 1
> 1|NULL|NULL
> 2|(2,)|NULL
select a.id, (select to_json(b)) from a left join b using (id) order by 1
> 1|NULL
> 2|{"id":2,"note":null}
select a.id, x.j from a left join b using (id), lateral (select to_json(b) as j) x order by 1
> 1|NULL
> 2|{"id":2,"note":null}
select a.id, coalesce(json_agg(b) filter (where b.* is distinct from null), '[]') from a left join b using (id) group by 1 order by 1
> 1|[]
> 2|[{"id":2,"note":null}]
select b, count(*) from a left join b using (id) group by b order by 1
> (2,)|1
> NULL|1
select b.id, to_json(b) from a left join b using (id) group by b.id order by 1
> 2|{"id":2,"note":null}
> NULL|NULL
select n from a left join n on false group by n.v
> ERROR 42803
select a.id, nothing from a left join nothing on true order by 1
> 1|NULL
> 2|NULL
update a set id = a.id from a other left join b using (id) where a.id = other.id and a.id = 1 returning b
> NULL
> UPDATE 1
create view joined as select a.id, to_jsonb(b) as doc from a left join b using (id)
> CREATE VIEW
select * from joined order by 1
> 1|NULL
> 2|{"id": 2, "note": null}
select j from a x left join (a join b using (id)) j on x.id = j.id order by x.id
> (,)
> (2,)
select to_json(f.*), to_json(f) from a left join generate_series(2, 2) f on f = a.id order by a.id
> NULL|NULL
> 2|2
-- Whole rows are compared as values, in which nulls are equal
select x = y, x.* = y.*, row(x.*) = row(y.*), x is distinct from y, x < y from b x, b y
> t|t|NULL|f|f
select x is distinct from y from n x left join n y on false
> t
-- The fields have the names of the table's columns
select row_to_json(x) from b x(p, q)
> {"id":2,"note":null}
select (x).q, x.p, (x).* from b x(p, q)
> NULL|2|2|NULL
select (x).note from b x(p, q)
> ERROR 42703
select row_to_json(x) from (select * from b) x(p, q)
> {"p":2,"q":null}
-- A whole row in a view has the columns that were added since
create view narrow as select 1 as one
> CREATE VIEW
create view documents as select to_json(narrow) as v, to_json(n) as t from narrow, n
> CREATE VIEW
create or replace view narrow as select 1 as one, 2 as two
> CREATE VIEW
alter table n add column w integer default 5
> ALTER TABLE
alter table n rename column v to u
> ALTER TABLE
select * from documents
> {"one":1,"two":2}|{"u":null,"w":5}
-- A star in VALUES and in the row of SET stands for all columns
select v.* from b, lateral (values (b.*, 7)) v
> 2|NULL|7
select v.* from b, lateral (values ((b).*), (1, 'x')) v
> 2|NULL
> 1|x
select v.* from b, lateral (values (b.*), (1)) v
> ERROR 42601
insert into nothing default values
> INSERT 0 1
select a.id, nothing from a left join nothing on a.id = 1 order by 1
> 1|()
> 2|NULL
select 1, v.* from nothing, lateral (values (nothing.*)) v
> 1
update b set (id, note) = row(v.*) from (values (7, 'k')) v(i, j) returning b.*
> 7|k
> UPDATE 1
update b set (id, note) = row(v.*) from (values (7, 'k', 0)) v(i, j, k)
> ERROR 42601
insert into b values (7, 'new') on conflict (id) do update set (id, note) = row(excluded.*) returning *
> 7|new
> INSERT 0 1
-- Only comparisons apply to row constructors
select row('a', 'b') ~~ row('a', 'b')
> ERROR 0A000
select row(1, 2) ~~ row(1, 2)
> ERROR 42883
select row(1, 2) + row(1, 2)
> ERROR 42804
