create extension citext
create extension hstore
create extension pg_trgm
create extension btree_gin
create extension btree_gist
create text search dictionary stops (template = simple, stopwords = english, accept = false)
create text search dictionary stems (template = snowball, language = english)
create text search configuration plain (parser = default)
alter text search configuration plain add mapping for asciiword with stops, stems
create table t (k int primary key, s text, c citext unique, a int[], j jsonb, h hstore unique, r int4range, exclude using gist (k with =, r with &&))
create index hashed on t using hash (s)
create index summarized on t using brin (k)
create index elements on t using gin (a)
create index members on t using gin (j)
create index paths on t using gin (j jsonb_path_ops)
create index pairs on t using gin (h)
create index trigrams on t using gin (s gin_trgm_ops)
create index lexemes on t using gin (to_tsvector('plain', s))
create index mixed on t using gin (k, a)
create index extents on t using gist (r)
insert into t values (1, 'the cats', 'Ab', '{7,8}', '{"a": [1, "b"]}', 'bb=>1,c=>null', '[3,70)'), (2, '', '', '{}', 'null', '', 'empty')
