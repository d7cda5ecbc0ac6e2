-- PostgreSQL 18. With pgvector 0.8.1. Every sum is exact, so its order does not matter.
select '[1]'::vector
> ERROR 42704
create extension vector
> CREATE EXTENSION
-- Text
select ' [ 1 , +2.5e0,.5, 0x10, -0, 1e-46 ] '::vector, '[1e6,999999,0.0001,0.00001,1e-45,3.4028235e38,16777216]'::vector
> [1,2.5,0.5,16,-0,0]|[1e+06,999999,0.0001,1e-05,1e-45,3.4028235e+38,1.6777216e+07]
select '[0.1,65519,-65504,1e-8,-1e-8,6e-8,0.00006103,2049,2051]'::halfvec
> [0.099975586,65504,-65504,0,-0,5.9604645e-08,6.1035156e-05,2048,2052]
select ' { 3 : 1.5, +1:-2,7:0 } / 3 '::sparsevec, '{}/1000000000'::sparsevec
> {1:-2,3:1.5}/3|{}/1000000000
select '[]'::vector
> ERROR 22000
select '[1,]'::vector
> ERROR 22P02
select '[1] x'::vector
> ERROR 22P02
select '1,2'::halfvec
> ERROR 22P02
select '[NaN]'::vector
> ERROR 22000
select '[-Infinity]'::halfvec
> ERROR 22000
select '[4e38]'::vector
> ERROR 22003
select '[65520]'::halfvec
> ERROR 22003
select '{1:1e-46}/1'::sparsevec
> ERROR 22003
select '{0:1}/3'::sparsevec
> ERROR 22000
select '{4:1}/3'::sparsevec
> ERROR 22000
select '{1:1,1:2}/3'::sparsevec
> ERROR 22000
select '{1:1}'::sparsevec
> ERROR 22P02
select '{}/0'::sparsevec
> ERROR 22000
select '{}/1000000001'::sparsevec
> ERROR 54000
select vector_dims(('[' || repeat('1,', 15999) || '1]')::vector)
> 16000
select ('[' || repeat('1,', 16000) || '1]')::vector
> ERROR 54000
select vector_send('[1,-0]'), halfvec_send('[1,-2]'), sparsevec_send('{2:1}/3'), to_json('[1,2]'::vector)
> \x000200003f80000080000000|\x000200003c00c000|\x000000030000000100000000000000013f800000|"[1,2]"
-- Modifiers
select '[1,2]'::vector(2), '{"[1,2]",NULL}'::halfvec(2)[], '{}/20000'::sparsevec(20000)
> [1,2]|{"[1,2]",NULL}|{}/20000
select '[1,2]'::vector(3)
> ERROR 22000
select '{"[1,2]","[1]"}'::vector(2)[]
> ERROR 22000
select null::vector(0)
> ERROR 22023
select null::halfvec(16001)
> ERROR 22023
select null::sparsevec(1, 2)
> ERROR 22023
-- Casts
select array[1,2]::vector, array[1.5,0]::halfvec, array[0,2]::float8[]::sparsevec, '{1,2}'::real[]::vector(2), '[0.1]'::vector::real[]
> [1,2]|[1.5,0]|{2:2}/2|[1,2]|{0.1}
select '[0.1,0]'::vector::halfvec::sparsevec, '{2:3}/3'::sparsevec::vector, '{2:3}/3'::sparsevec::halfvec::real[], vector('[1]')
> {1:0.099975586}/2|[0,3,0]|{0,3,0}|[1]
select array[1::int8]::vector
> ERROR 42846
select '{1:1}/1'::sparsevec::real[]
> ERROR 42846
select '{1,NULL}'::int[]::vector
> ERROR 22004
select '{{1},{2}}'::int[]::vector
> ERROR 22000
select '{}'::int[]::vector
> ERROR 22000
select '{1e39}'::float8[]::vector
> ERROR 22000
select '{1e39}'::numeric[]::vector
> ERROR 22003
select '[70000]'::vector::halfvec
> ERROR 22003
select '{}/16001'::sparsevec::vector
> ERROR 54000
select '[0.1]'::vector union all select '[1]'::halfvec
> [0.099975586]
> [1]
select '[1]'::vector <-> array[1]::float8[]
> ERROR 42883
select array_to_vector(array[1,2], 2, false), vector_to_float4('[1]', -1, true), sparsevec_to_halfvec('{1:1}/2', -1, true)
> [1,2]|{1}|[1,0]
-- Distances
select a <-> b, a <#> b, a <+> b, a <=> a, a <=> b, inner_product(a, b), vector_l2_squared_distance(a, b) from (values ('[3,0]'::vector, '[0,4]'::vector)) t (a, b)
> 5|-0|7|0|1|0|25
select a <-> b, a <#> b, a <+> b, a::halfvec <-> b, a::halfvec <+> b, a::sparsevec <-> b, a::sparsevec <#> b from (select array_agg(g - 9)::vector a, array_agg(g % 3)::vector b from generate_series(1, 37) g) t
> 85.22323626805074|-358|423|85.22323626805074|423|85.22323626805074|-358
select '[0,0]'::vector <=> '[1,1]', '[1,1]'::vector <=> '[-2,-2]', '[3e38]'::vector <-> '[-3e38]', '[3e38]'::vector <=> '[3e38]', '[1]'::vector <-> null
> NaN|2|Infinity|NaN|NULL
select l2_distance('{1:3}/9'::sparsevec, '{9:4}/9'), l1_distance('{1:3}/9'::sparsevec, '{1:1,9:4}/9'), vector_spherical_distance('[1,0]', '[0,1]')
> 5|6|0.5
select '[1]'::vector <-> '[1,2]'
> ERROR 22000
select cosine_distance('{}/1'::sparsevec, '{}/2')
> ERROR 22000
select l2_distance('[1]', '[2]')
> ERROR 42725
select '111' <~> '010', B'1100' <%> B'1010', jaccard_distance('00', '00'), hamming_distance('1'::varbit, '0')
> 2|0.6666666666666667|1|1
select B'1' <~> B'11'
> ERROR 22000
-- Arithmetic
select '[1,2]'::vector + '[3,4]', '[1,2]'::halfvec - '[3,4]', '[-1,2]'::vector * '[0,4]', '[1]'::vector || '[2,3]', '[0.1]'::vector + '[0]'::halfvec
> [4,6]|[-2,-2]|[-0,8]|[1,2,3]|[0.099975586]
select '[3e38]'::vector + '[3e38]'
> ERROR 22003
select '[300]'::halfvec * '[300]'
> ERROR 22003
select '[1e-30]'::vector * '[1e-30]'
> ERROR 22003
select '[1]'::vector - '[1,2]'
> ERROR 22000
select vector_norm('[3,4]'), l2_norm('{9:2}/9'::sparsevec), l2_normalize('[3,4]'::halfvec), l2_normalize('[0,-0]'::vector), l2_normalize('{1:1e-37,2:3e38}/2'::sparsevec)
> 5|2|[0.60009766,0.7998047]|[0,0]|{2:1}/2
select binary_quantize('[1,0,-1,0.1]'::vector), subvector('[1,2,3]'::vector, -1, 3), subvector('[1,2,3]'::halfvec, 2, 2147483647)
> 1001|[1]|[2,3]
select subvector('[1,2,3]'::vector, 4, 1)
> ERROR 22000
select subvector('[1,2,3]'::vector, 1, 0)
> ERROR 22000
select avg(v), sum(v), avg(v::halfvec), sum(v) filter (where false) from unnest('{"[1,2]",NULL,"[2,5]"}'::vector[]) v
> [1.5,3.5]|[3,7]|[1.5,3.5]|NULL
select sum('[1]'::halfvec) from generate_series(1, 2100)
> [2048]
select avg(v) from unnest('{"[1,2]","[2]"}'::vector[]) v
> ERROR 22000
select sum(array[g]::vector) over (order by g rows 1 preceding) from generate_series(1, 3) g
> [1]
> [3]
> [5]
select vector_avg(vector_combine(vector_accum('{0}', '[1,2]'), '{1,3,4}')), halfvec_avg('{0}')
> [2,3]|NULL
select min('[1]'::vector)
> ERROR 42883
-- Order
select '[0]'::vector = '[-0]', '[1]'::vector < '[1,-1]', '[2]'::halfvec > '[1,9]', vector_cmp('[1]', '[3]'), sparsevec_cmp('{1:1}/1', '{2:5}/2')
> t|t|t|-1|1
create table s (v sparsevec primary key)
> CREATE TABLE
insert into s select unnest('{"{}/1","{}/2","{}/3","{1:1}/1","{1:-1}/3","{2:1}/2","{2:-1}/2","{3:-1}/3","{3:1}/3","{1:1,3:-1}/3","{1:1}/3","{1:-2}/1"}'::sparsevec[])
> INSERT 0 12
select string_agg(v::text, ' ') from (select v from s order by v) s
> {1:-2}/1 {1:-1}/3 {}/1 {2:-1}/2 {}/2 {3:-1}/3 {}/3 {3:1}/3 {2:1}/2 {1:1}/1 {1:1,3:-1}/3 {1:1}/3
select string_agg(v::text, ' ' order by v::text::sparsevec) from s
> {1:-2}/1 {1:-1}/3 {}/1 {2:-1}/2 {}/2 {3:-1}/3 {}/3 {3:1}/3 {2:1}/2 {1:1}/1 {1:1,3:-1}/3 {1:1}/3
create table t (k int primary key, v vector(2) default '[1,1]', h halfvec[], unique (v))
> CREATE TABLE
insert into t values (1, '[0,1]', '{"[1]"}'), (2, array[-1.5,2], null), (3, default, '{}'), (4, null, null)
> INSERT 0 4
insert into t values (5, '[-0,1]')
> ERROR 23505
insert into t values (5, '[1]')
> ERROR 22000
select k, v, h from t where v >= '[-0,1]' order by v desc
> 3|[1,1]|{}
> 1|[0,1]|{[1]}
select count(distinct v) from unnest('{"[0]","[-0]","[0,0]"}'::vector[]) v
> 2
create index on t using hash (v)
> ERROR 42704
create table p (v vector) partition by hash (v)
> ERROR 42704
-- Definitions
alter table t add w halfvec(2) generated always as (v::halfvec(2)) stored, add check (v::sparsevec(2) <+> '{}/2' < 9)
> ALTER TABLE
create index e on t ((binary_quantize(v)::bit(2)), (v::halfvec(2)) halfvec_ops)
> CREATE INDEX
create view near as select k, v::halfvec(2) as h, v <-> '[0,0]' as distance from t
> CREATE VIEW
select k, h, distance from near order by distance limit 2
> 1|[0,1]|1
> 3|[1,1]|1.4142135623730951
select attname, atttypmod, format_type(atttypid, atttypmod) from pg_attribute where attrelid in ('t'::regclass, 'near'::regclass) and attnum > 1 order by attrelid, attnum
> v|2|vector(2)
> h|-1|halfvec[]
> w|2|halfvec(2)
> h|2|halfvec(2)
> distance|-1|double precision
select pg_get_indexdef('e'::regclass), pg_get_constraintdef(oid) from pg_constraint where conrelid = 't'::regclass and contype = 'c'
> CREATE INDEX e ON script.t USING btree (((binary_quantize(v))::bit(2)), ((v)::halfvec(2)))|CHECK ((((v)::sparsevec(2) <+> '{}/2'::sparsevec) < (9)::double precision))
create domain point2 as vector(2)
> CREATE DOMAIN
select '[1,2,3]'::point2
> ERROR 22000
select '[3,4]'::point2 <-> '[0,0]', array[1,2]::point2
> 5|[1,2]
create table u (v vector)
> CREATE TABLE
insert into u values ('[1]'), ('[1,2]')
> INSERT 0 2
alter table u alter v type vector(2)
> ERROR 22000
select v from u order by v <-> '[1]' limit 1
> ERROR 22000
drop extension vector
> ERROR 2BP01
