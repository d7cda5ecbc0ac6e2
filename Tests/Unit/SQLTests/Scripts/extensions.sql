-- Members exist only while their extension does
select similarity('a', 'b')
> ERROR 42883
select 'a'::citext
> ERROR 42704
select 'a'::text % 'b'
> ERROR 42883
create extension if not exists plpgsql with schema pg_catalog
> CREATE EXTENSION
create extension nothing
> ERROR 0A000
create extension pg_trgm version '9'
> ERROR 22023
create extension pg_trgm version '1.5'
> CREATE EXTENSION
create extension pg_trgm
> ERROR 42710
alter extension pg_trgm update
> ALTER EXTENSION
select extversion, extnamespace::regnamespace, installed_version from pg_extension join pg_available_extensions on name = extname where name = 'pg_trgm'
> 1.6|script|1.6
drop function similarity(text, text)
> ERROR 2BP01

-- pg_trgm
select show_trgm('Añb, c'), similarity('harbour', 'Harbor'), 'harbour' <-> 'harbor', 'harbour' % 'harbor', show_limit()
> {0xc6c3cf,"  a","  c"," c ",0x65afca,szn}|0.5|0.5|t|0.3
select word_similarity(a, b), strict_word_similarity(a, b), a <% b, b %>> a, b <->> a from (values ('sail', 'the sailing ships sailed'), ('old ship', 'ships of old shipyards'), ('', 'a')) v(a, b)
> 0.8|0.5|t|t|0.19999999
> 0.8888889|0.61538464|t|t|0.111111104
> 0|0|f|f|1
create table port (id integer primary key, size integer, name varchar(40), tags text[])
> CREATE TABLE
insert into port select g, g % 4, (array['Hamburg', 'New Hampton', 'Ham_let', null])[g % 4 + 1] || ' ' || g, array['t' || g % 3] from generate_series(1, 40) g
> INSERT 0 40
create index by_name on port using gin (name gin_trgm_ops)
> CREATE INDEX
set enable_seqscan = off
> SET
select p, (select count(*) from port where name like p), (select count(*) from port where name ilike p) from unnest(array['%ham%', 'Ham%', '%m\_l%', '%b_rg 1_', '%', '%ton 1']) p
> %ham%|0|30
> Ham%|20|20
> %m\_l%|10|10
> %b_rg 1_|2|2
> %|30|30
> %ton 1|1|1
select p, (select count(*) from port where name ~* p) from unnest(array['^hamb', 'hamx?burg', 'burg|let', 'new.*ton']) p
> ^hamb|10
> hamx?burg|10
> burg|let|20
> new.*ton|10
select (select count(*) from port where name % 'hamborg'), (select count(*) from port where 'hampten' <% name)
> 10|10
set pg_trgm.similarity_threshold = 0.1
> SET
select count(*) from port where name % 'ham'
> 30
select set_limit(0.3)
> 0.3
drop extension pg_trgm
> ERROR 2BP01
drop extension pg_trgm cascade
> DROP EXTENSION
create index by_name on port using gin (name gin_trgm_ops)
> ERROR 42704

-- btree_gin
create index by_both on port using gin (size, tags)
> ERROR 42704
create extension btree_gin
> CREATE EXTENSION
create index by_both on port using gin (size, tags)
> CREATE INDEX
select id from port where size = 1 and tags @> '{t1}' order by 1
> 1
> 13
> 25
> 37
drop extension btree_gin
> ERROR 2BP01
reset enable_seqscan
> RESET

-- citext
create extension citext
> CREATE EXTENSION
select citext('a') = 'A'
> t
drop type citext
> ERROR 2BP01
create table citext ()
> ERROR 42710
create table person (email citext primary key, aliases citext[] default '{X}', team citext check (team <> 'none'))
> CREATE TABLE
insert into person (email, team) values ('Ann@x.org', 'Red'), ('bob@x.org', 'RED'), ('Émile@x.org', 'blue'), ('Cy@x.org', 'red')
> INSERT 0 4
insert into person values ('ANN@X.ORG')
> ERROR 23505
update person set team = 'NONE'
> ERROR 23514
select email, aliases, 'x' = any (aliases) from person where email in ('ann@X.org', 'BOB@x.org', 'cy@x.org', 'émile@x.org') order by 1
> Ann@x.org|{X}|t
> bob@x.org|{X}|t
> Cy@x.org|{X}|t
> Émile@x.org|{X}|t
select count(distinct team), min(team), count(*) filter (where team = 'red'::text), count(*) filter (where email like 'a%') from person
> 2|blue|1|1
select count(*) from person a join person b using (team)
> 10
select replace(c, 'b.', '-'), strpos(c, 'b'), split_part(c, 'b', 2), translate(c, 'ab', 'x'), regexp_match(c, 'b.'), length(c), pg_typeof(c || 'x') from (values ('aB.cAb'::citext)) v(c)
> a-cAb|2|.cA|x.cx|{B.}|6|text
select data_type, udt_schema, udt_name from information_schema.columns where table_name = 'person' order by ordinal_position
> USER-DEFINED|script|citext
> ARRAY|script|_citext
> USER-DEFINED|script|citext
create schema script_extensions
> CREATE SCHEMA
alter extension citext set schema script_extensions
> ALTER EXTENSION
select pg_typeof(aliases), pg_get_constraintdef(oid) from person, pg_constraint where conname = 'person_team_check' limit 1
> script_extensions.citext[]|CHECK ((team OPERATOR(script_extensions.<>) 'none'::script_extensions.citext))
drop schema script_extensions cascade
> DROP SCHEMA
select count(*) from information_schema.columns where table_name = 'person'
> 0

-- uuid-ossp
create extension "uuid-ossp"
> CREATE EXTENSION
select uuid_generate_v3(uuid_ns_dns(), 'a.org'), uuid_generate_v5(uuid_ns_x500(), 'é'), uuid_nil(), substr(uuid_generate_v1()::text, 15, 1)
> 469c90a0-d8fc-39ec-800b-c1fc4a8dc1aa|d13e05fb-cfd5-575b-8154-f5979b02b254|00000000-0000-0000-0000-000000000000|1
create table token (id uuid primary key default uuid_generate_v4(), n integer)
> CREATE TABLE
insert into token (n) select generate_series(1, 20)
> INSERT 0 20
drop extension "uuid-ossp"
> ERROR 2BP01

-- unaccent
create extension unaccent
> CREATE EXTENSION
select unaccent('Ærø Łódź Straße ёж'), unaccent('unaccent', 'é'), ts_lexize('unaccent', 'e')
> AEro Lodz Strasse еж|e|NULL
create text search configuration plain (copy = french)
> CREATE TEXT SEARCH CONFIGURATION
alter text search configuration plain alter mapping for word with unaccent, french_stem
> ALTER TEXT SEARCH CONFIGURATION
select to_tsvector('plain', 'Les forêts')
> 'foret':2 'le':1
drop text search dictionary unaccent
> ERROR 2BP01

-- pgcrypto
create extension pgcrypto
> CREATE EXTENSION
select digest('a', 'SHA1'), hmac('a', 'key', 'md5'), hmac(''::bytea, '', 'sha1'), length(gen_random_bytes(9)), length(script.gen_random_uuid()::text)
> \x86f7e437faa5a7fce15d1ddcb9eaeaea377667b8|\x80ea44ccea14cc2263889567cfacccd7|\xfbdb1d1b18aa6c08324b7d64b71fb76370690e1d|9|36
select digest('a', 'none')
> ERROR 22023
select gen_random_bytes(1025)
> ERROR 39000
select crypt('sécret', s) from unnest(array['ab', '_J9..salt', '$1$saltsalt', '$2a$04$abcdefghijklmnopqrstuu']) s
> ab3TLBXmeOVag
> _J9..saltLMafxJ15wdQ
> $1$saltsalt$JuLe1nEZL3b8Xr5YCXO7u1
> $2a$04$abcdefghijklmnopqrstuuxgaAVrATsv2cxAkEB3ENsaS.NPyRuGO
select length(h), crypt('a', h) = h, crypt('b', h) = h from unnest(array['des', 'xdes', 'md5', 'bf']) a, crypt('a', gen_salt(a)) h
> 13|t|f
> 20|t|f
> 34|t|f
> 60|t|f
select gen_salt('bf', 3)
> ERROR 22023
select crypt('a', '')
> ERROR 22023
