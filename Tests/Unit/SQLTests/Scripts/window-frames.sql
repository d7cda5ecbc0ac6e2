-- An infinite offset from an infinite value
create table f (g double precision, n numeric)
> CREATE TABLE
insert into f values ('-infinity', '-infinity'), (1, 1), ('infinity', 'infinity'), ('nan', 'nan'), (null, null)
> INSERT 0 5
select g, count(*) over (order by g range between 'infinity' preceding and 'infinity' following) from f order by g
> -Infinity|3
> 1|3
> Infinity|3
> NaN|1
> NULL|1
select g, count(*) over (order by g desc range between 'infinity' preceding and 'infinity' following) from f order by g
> -Infinity|3
> 1|3
> Infinity|3
> NaN|1
> NULL|1
select g, count(*) over (order by g range between 'infinity' preceding and 'infinity' preceding) from f order by g
> -Infinity|1
> 1|1
> Infinity|3
> NaN|1
> NULL|1
select g, count(*) over (order by g range between 'infinity' following and 'infinity' following) from f order by g
> -Infinity|3
> 1|1
> Infinity|1
> NaN|1
> NULL|1
select n, count(*) over (order by n range between 'infinity' preceding and 'infinity' following) from f order by n
> -Infinity|3
> 1|3
> Infinity|3
> NaN|1
> NULL|1
select n, count(*) over (order by n desc range between 'infinity' following and 'infinity' following) from f order by n
> -Infinity|1
> 1|1
> Infinity|3
> NaN|1
> NULL|1
