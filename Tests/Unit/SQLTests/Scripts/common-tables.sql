create table later (n integer)
> CREATE TABLE
insert into later values (100)
> INSERT 0 1
-- With RECURSIVE, a query can use a later one, which hides a table of the same name
with recursive early as (select n + 1 from later), later(n) as (values (1)) select * from early
> 2
with early as (select n + 1 from later), later(n) as (values (1)) select * from early
> 101
with recursive a(n) as (select n from c union all select a.n + step from a, b where a.n < 5), b(step) as (select 2 * n from c), c(n) as (values (1)) select * from a
> 1
> 3
> 5
with recursive a as (select (select max(n) from b) as m), b(n) as (select 1 union all select n + 1 from b where n < 3) select * from a, b
> 3|1
> 3|2
> 3|3
with recursive a as (select * from w), w as (insert into later values (7) returning n) select * from a
> 7
select count(*) from later
> 2
with recursive a(n) as (select 1 union all select n from b), b(n) as (select 1 union all select n from a) select * from a
> ERROR 0A000
with recursive a as (select * from b), b as (select * from a) select * from a
> ERROR 0A000
with recursive a as (select 1), a as (select 2) select * from a
> ERROR 42712
