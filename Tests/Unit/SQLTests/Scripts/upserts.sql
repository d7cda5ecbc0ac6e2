-- The rows of one statement see each other's changes, although they are written together
create table u (id int primary key, code int unique, other int unique, n int check (n < 100))
> CREATE TABLE
create index on u (n)
> CREATE INDEX
insert into u select g, g, g, 0 from generate_series(1, 5) g
> INSERT 0 5
insert into u values (6, 6, 6, 0), (7, 6, 7, 0), (8, 7, 7, 0), (1, 9, 9, 0), (9, 9, 9, 0) on conflict do nothing returning id
> 6
> 8
> 9
> INSERT 0 3
-- The first row frees a key, and the second one takes it
insert into u values (20, 1, 20, 0), (21, 1, 21, 0) on conflict (code) do update set code = 50 returning id, code
> 1|50
> 21|1
> INSERT 0 2
-- The second row meets the key that the first one has moved
insert into u values (22, 2, 22, 0), (23, 60, 23, 0) on conflict (code) do update set code = 60
> ERROR 21000
insert into u values (24, 24, 24, 0), (3, 3, 3, 0), (24, 25, 25, 0) on conflict (id) do update set n = 1
> ERROR 21000
insert into u values (3, 0, 0, 0), (4, 0, 0, 0), (3, 0, 0, 0) on conflict (id) do update set n = 1
> ERROR 21000
insert into u values (3, 0, 0, 0), (4, 0, 0, 0), (3, 0, 0, 0) on conflict (id) do update set n = 1 where u.id = 4 returning id
> 4
> INSERT 0 1
insert into u values (3, 0, 0, 0), (3, 30, 30, 0) on conflict (id) do update set id = 31 returning id, code
> 31|3
> 3|30
> INSERT 0 2
-- The error of the first row wins
insert into u values (40, 40, 4, 0), (5, 0, 0, 0) on conflict (id) do update set n = 1 / u.n
> ERROR 23505
insert into u values (40, 40, 4, 0), (5, 0, 0, 0) on conflict (id) do update set n = 100
> ERROR 23505
insert into u values (5, 0, 0, 0), (40, 40, 4, 0) on conflict (id) do update set n = 100
> ERROR 23514
select * from u order by id
> 1|50|1|0
> 2|2|2|0
> 3|30|30|0
> 4|4|4|1
> 5|5|5|0
> 6|6|6|0
> 8|7|7|0
> 9|9|9|0
> 21|1|21|0
> 31|3|3|0
select id from u where n = 1
> 4
-- Several batches, and a table without a primary key
create table w (code int unique, n int)
> CREATE TABLE
insert into w select g, 0 from generate_series(1, 2400, 2) g
> INSERT 0 1200
insert into w select g, 5 from generate_series(2400, 1, -1) g on conflict (code) do update set n = w.n + excluded.n + 1
> INSERT 0 2400
select n, count(*) from w group by 1 order by 1
> 5|1200
> 6|1200
insert into w values (3000, 0), (3001, 0), (3000, 0) on conflict (code) do update set n = 1
> ERROR 21000
with changed as (insert into w values (1, 2) on conflict (code) do update set n = excluded.n where w.code = excluded.code returning n) select n from changed
> 2
