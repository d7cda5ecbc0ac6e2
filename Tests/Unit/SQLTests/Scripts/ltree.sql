create extension ltree
> CREATE EXTENSION
select 'Top.été_1'::ltree, ''::ltree, nlevel('a.b.c'), nlevel(''), ltree_send('a.b'), lquery_send('a.*'), ltxtq_send('a&b'), to_json('a.b'::ltree)
> Top.été_1||3|0|\x01612e62|\x01612e2a|\x016120262062|"a.b"
select 'a..b'::ltree
> ERROR 42601
select 'a b'::ltree
> ERROR 42601
select '€'::ltree
> ERROR 42601
select repeat('a', 1001)::ltree
> ERROR 42622
select (repeat('a.', 65535) || 'a')::ltree
> ERROR 54000
select (repeat('a.', 65534) || 'a')::ltree || 'b'
> ERROR 54000
select v::lquery from unnest(array['*{,}', '*{1,65535}', '*{0,3}', 'a{0,}', '!a|b*@%{2,2}.c']) v
> *
> *{1,}
> *{,3}
> a{,}
> !a|b%@*{2}.c
select '*{3,2}'::lquery
> ERROR 42601
select '*{65536}'::lquery
> ERROR 54000
select v::ltxtquery from unnest(array['a|b|c', '(a|b)&c*@', '!!a', ' a & !(b&c)']) v
> ( a | b ) | c
> ( a | b ) & c@*
> !( !a )
> a & !( b & c )
select 'a b'::ltxtquery
> ERROR 42601
select 'a'::lquery = 'a'
> ERROR 42883
select '{a,NULL}'::ltree[] @> 'a'::ltree
> ERROR 22004
select 'a'::ltree ? '{{a}}'::lquery[]
> ERROR 2202E

-- Indexes
create table topic (path ltree primary key, tags ltree[])
> CREATE TABLE
insert into topic select p, array[p, subpath(p || 'x', -1)] from unnest('{"",Top,Top.Science,Top.Science.Astronomy,Top.Science_fiction,Top.Hobbies.Amateurs_Astronomy,Top0,a.b,a0,a.b.a}'::ltree[]) p
> INSERT 0 10
select path from topic order by path
> 
> Top
> Top.Hobbies.Amateurs_Astronomy
> Top.Science
> Top.Science.Astronomy
> Top.Science_fiction
> Top0
> a.b
> a.b.a
> a0
create index on topic using gist (path gist_ltree_ops (siglen = 100))
> CREATE INDEX
create index on topic using gist (tags)
> CREATE INDEX
create index on topic using gin (tags)
> CREATE INDEX
select indexdef from pg_indexes where indexname = 'topic_tags_idx'
> CREATE INDEX topic_tags_idx ON script.topic USING gist (tags)
set enable_seqscan = off
> SET
select path from topic where path <@ 'Top.Science' order by 1
> Top.Science
> Top.Science.Astronomy
select path from topic where path @> 'Top.Science.Physics' order by 1
> 
> Top
> Top.Science
select count(*) from topic where path <@ ''
> 10
select path from topic where path <@ array['a', 'Top0']::ltree[] order by 1
> Top0
> a.b
> a.b.a
select path from topic where path ~ '*.astronomy%@.*' order by 1
> Top.Hobbies.Amateurs_Astronomy
> Top.Science.Astronomy
select path from topic where 'Top.!Hobbies{1,}'::lquery ~ path and path ~ '*.Sci*.*' order by 1
> Top.Science
> Top.Science.Astronomy
> Top.Science_fiction
select path from topic where path ? array['a.*{1}', 'Top0']::lquery[] order by 1
> Top0
> a.b
select path from topic where path @ 'Astro*% & !Hobbies | b' order by 1
> Top.Science.Astronomy
> a.b
> a.b.a
select path from topic where tags @> 'a.b.c'::ltree order by 1
> 
> a.b
select path from topic where tags @> '{a.b}'::ltree[] order by 1
> a.b
select tags ?~ 'Top.*', tags ?@ 'x', tags ?<@ 'a', tags ?@> 'x.y' from topic where tags ~ '*.Science'
> Top.Science|x|NULL|x
select a.path, count(*) from topic a join topic b on b.path <@ a.path group by 1 having count(*) > 1 order by 1
> |10
> Top|5
> Top.Science|2
> a.b|2
update topic set path = 'Old' || subpath(path, 1) where path <@ 'Top.Science'
> UPDATE 2
select path from topic where path ~ 'Old.*' order by 1
> Old.Science
> Old.Science.Astronomy
reset enable_seqscan
> RESET

-- The time of a match grows with the product of the lengths
select (repeat('a.', 200) || 'a')::ltree ~ (repeat('*.a.', 4) || 'a')::lquery
> t

-- Definitions
create view roots as select path, 'x' || path as longer from topic where path ~ '*{1}' and not path @ 'a0'
> CREATE VIEW
select pg_get_viewdef('roots')
>  SELECT topic.path,\n    ('x'::ltree || topic.path) AS longer\n   FROM topic\n  WHERE ((topic.path ~ '*{1}'::lquery) AND (NOT (topic.path @ 'a0'::ltxtquery)));
alter table topic add check (path ^<@ '')
> ALTER TABLE
create table rule (pattern lquery default 'a.*', patterns lquery[] default '{*}', words ltxtquery default 'a|b' check ('b'::ltree @ words and 'b'::ltree ? patterns))
> CREATE TABLE
insert into rule default values returning *
> a.*|{*}|a | b
> INSERT 0 1
create view typed as select '*'::lquery as a, '{a}'::_lquery as b, '{a&b}'::ltxtquery[] as c, 'lquery[]'::regtype as d, f from unnest(array['!a'::lquery]) f
> CREATE VIEW
select *, pg_typeof(a), pg_typeof(b), pg_typeof(c), pg_typeof(f) from typed
> *|{a}|{"a & b"}|lquery[]|!a|lquery|lquery[]|ltxtquery[]|lquery
select pg_get_expr(adbin, adrelid) from pg_attrdef where adrelid = 'rule'::regclass order by adnum
> 'a.*'::lquery
> '{*}'::lquery[]
> 'a | b'::ltxtquery
create domain pattern as lquery check ('a'::ltree ~ value)
> CREATE DOMAIN
select 'b'::pattern
> ERROR 23514
create function below(ltree) returns lquery return ($1::text || '.*')::lquery
> CREATE FUNCTION
select below('a'), 'a.b'::ltree ~ below('a')
> a.*|t
select * from roots order by 1
> Top|x.Top
> Top0|x.Top0
drop extension ltree
> ERROR 2BP01
drop extension ltree cascade
> DROP EXTENSION
