-- Two explicit collations cannot meet
select 'a' collate "C" < 'b' collate "POSIX"
> ERROR 42P21
select 'a' collate "C" < 'b' collate "C", 'a' collate "C" < 'b'
> t|t
select lower('a' collate "C") || ('b' collate "POSIX")
> ERROR 42P21
select ('a' collate "C") collate "POSIX" < 'b' collate "POSIX"
> t
select length('a' collate "C") < length('b' collate "POSIX")
> f
select coalesce('a' collate "C", 'b' collate "POSIX")
> ERROR 42P21
select case when 'a' collate "C" = 'a' then 'b' collate "POSIX" end
> b
select 'a' collate "C" in ('b' collate "POSIX", 'c')
> ERROR 42P21
select row('a' collate "C", 'b' collate "POSIX") < row('c', 'd')
> t
select row('a' collate "C", 'b') < row('c' collate "POSIX", 'd')
> ERROR 42P21
select string_agg('a' collate "C", ',' collate "POSIX")
> ERROR 42P21
select string_agg(x collate "C", ',' order by x collate "POSIX") from (values ('a')) v(x)
> a
select 'a' collate "C" union select 'b' collate "POSIX"
> ERROR 42P21
select x < 'b' collate "POSIX" from (select 'a' collate "C" as x) s
> t
-- Only text has a collation
select 1 collate "C"
> ERROR 42804
select array['a'] collate "C"
> {a}
select array[1] collate "C"
> ERROR 42804
