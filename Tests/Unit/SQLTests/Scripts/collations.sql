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

-- All collations sort by code point. In "C", "POSIX" and ucs_basic, only ASCII letters have a case.
select upper('éa' collate "C"), lower('ÉA' collate "POSIX"), initcap('éa bé' collate ucs_basic), upper('éa' collate "C.utf8"), upper('éa' collate "default")
> éA|Éa|éA Bé|ÉA|ÉA
select 'é' ilike 'É' collate "C", 'é' ~* 'É' collate "C", 'éa' ~* 'éA' collate "C", 'é' collate "C" ~ '\w', regexp_replace('éa' collate "C", '[[:alpha:]]', '-', 'g')
> f|f|t|f|é-
select 'Bk' ~* '^[a-c]K$' collate "C", 'B' ~* '[^b]' collate "C", 'É' ~* '[éa]' collate "C", 'a' ~ '(?i)[[:upper:]]' collate "C", 'aA' ~* '^(a)\1$' collate "C"
> t|f|f|t|t
select upper('é') collate "C", upper(('é' collate "C") || 'é'), upper(length('é' collate "C") || 'é')
> É|éé|1É

-- Columns
create table word (plain text, c text collate "C", posix varchar(9) collate "POSIX", check (upper(c) <> 'É'), check (upper(plain collate "C") <> 'É'))
> CREATE TABLE
create table wrong (n int collate "C")
> ERROR 42804
insert into word values ('é', 'é', 'é')
> INSERT 0 1
select upper(plain), upper(c), upper(posix), upper(plain || c), upper(c collate "default"), upper(coalesce(c, plain)), c ilike 'É' from word
> É|é|é|éé|É|é|f
select upper(c || posix) from word
> ERROR 42P22
select upper(max(c)), upper((select c from word)) from word
> é|é
select upper(x) from (select c from word union select plain from word) s (x)
> é
with w as (select plain collate "C" as x from word) select upper(x) from w
> é
select pg_get_constraintdef(oid) from pg_constraint where conrelid = 'word'::regclass order by 1
> CHECK ((upper((plain COLLATE "C")) <> 'É'::text))
> CHECK ((upper(c) <> 'É'::text))
create table copied as select c from word
create view viewed as select posix from word
> CREATE VIEW
select upper(c), upper(posix) from copied, viewed
> é|é
select table_name, collation_name from information_schema.columns where table_schema = 'script' and table_name in ('copied', 'viewed') order by 1
> copied|C
> viewed|POSIX
alter table copied alter c type text
> ALTER TABLE
select upper(c) from copied
> É
alter table copied alter c type text collate "C"
> ALTER TABLE
select upper(c) from copied
> é

-- Indexes
create index i1 on word (plain collate "C")
> CREATE INDEX
create index i2 on word ((plain collate "POSIX") desc, c collate "C", c collate "default")
> CREATE INDEX
create index i3 on word (lower(plain) collate "C" text_pattern_ops, lower(c))
> CREATE INDEX
create unique index i4 on word (lower(plain collate "C"))
> CREATE INDEX
create index on word (length(plain) collate "C")
> ERROR 42804
select pg_get_indexdef(indexrelid), indcollation from pg_index where indrelid = 'word'::regclass order by 1
> CREATE INDEX i1 ON script.word USING btree (plain COLLATE "C")|950
> CREATE INDEX i2 ON script.word USING btree (plain COLLATE "POSIX" DESC, c, c COLLATE "default")|951 950 100
> CREATE INDEX i3 ON script.word USING btree (lower(plain) COLLATE "C" text_pattern_ops, lower(c))|950 950
> CREATE UNIQUE INDEX i4 ON script.word USING btree (lower((plain COLLATE "C")))|950
create unique index on copied (lower(c))
> CREATE INDEX
insert into copied values ('É')
> INSERT 0 1
insert into copied values ('Éa'), ('ÉA') on conflict (lower(c)) do nothing
> INSERT 0 1
insert into copied values ('É') on conflict (lower(c)) do update set c = lower(excluded.c) || '!'
> INSERT 0 1
select c from copied where lower(c) = 'É!'
> É!
select c from copied order by c collate "C"
> É!
> Éa
> é
-- A column's checks must hold with its new collation
create table checked (c text check (lower(c) = 'é'), n int)
> CREATE TABLE
insert into checked values ('É', 1)
> INSERT 0 1
alter table checked alter c type text collate "C"
> ERROR 23514
alter table checked alter c type text collate "C", alter n type text
> ERROR 23514
update checked set c = 'é'
> UPDATE 1
alter table checked alter c type text collate "C"
> ALTER TABLE
-- A collation outlasts sorting, grouping, aggregation and recursion
select lower(x), lower(y) from (select c collate "C" as x, c as y from (values ('É')) v(c) order by 1, 2) sorted
> É|é
select lower(x) from (select c collate "C" as x from (values ('É')) v(c) group by 1) grouped
> É
select lower(max(c collate "C")), lower(max(c)) from (values ('É')) v(c)
> É|é
with recursive r(c, n) as (select 'É' collate "C", 1 union all select lower(c), n + 1 from r where n < 2) select c from r order by n
> É
> É
