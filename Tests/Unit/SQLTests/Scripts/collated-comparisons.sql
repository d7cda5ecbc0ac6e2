-- A limit does not change the order, also where ICU's comparison disagrees with its sort keys
create collation digits_last (provider = icu, locale = 'en-u-kr-latn-digit')
> CREATE COLLATION
create table code as select g id, (case when g < 1200 then g::text else 'a' end) collate digits_last s from generate_series(1, 1200) g
select (select s from code order by s limit 1) = min(s), (select s from code order by s desc limit 1) = max(s) from code
> t|t
-- A literal with a COLLATE clause gets the type of the other operand
create extension citext
> CREATE EXTENSION
create table word (id int primary key, w citext, c char(3))
> CREATE TABLE
insert into word values (1, 'a', 'a'), (2, 'B', 'B')
> INSERT 0 2
select w = 'A' collate "C", 'b' collate "C" = w, w > 'a' collate "C", w <> 'A' collate "POSIX" from word order by id
> t|f|f|f
> f|t|t|t
select w in ('A' collate "C", 'x'), w not in ('b' collate "C"), w between 'A' and 'A' collate "C" from word order by id
> t|t|t
> f|f|f
select w is distinct from 'A' collate "C", nullif(w, 'A' collate "C"), w = 'A'::text collate "C" from word order by id
> f|NULL|f
> t|B|f
select c = 'a ' collate "C", c like 'a  ' collate "C" from word order by id
> t|t
> f|f
prepare same as select id from word where w = $1 collate "C"
> PREPARE
execute same('b')
> 2
create view matching as select id from word where w = 'A' collate "C"
> CREATE VIEW
select * from matching
> 1
select w = 'a' collate missing from word
> ERROR 42704
