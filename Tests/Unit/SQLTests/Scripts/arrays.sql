-- Arrays with several dimensions.
select '{{1,2},{3,null}}'::int[], '[0:1][-1:-1]={{a},{"b c"}}'::text[], ' { { 1 } , { 2 } } '::int[], '{{{1},{2}},{{3},{4}}}'::int[]
> {{1,2},{3,NULL}}|[0:1][-1:-1]={{a},{"b c"}}|{{1},{2}}|{{{1},{2}},{{3},{4}}}
select '{{1,2},{3}}'::int[]
> ERROR 22P02
select '{1,{2}}'::int[]
> ERROR 22P02
select '{{1},2}'::int[]
> ERROR 22P02
select '{1,}'::int[]
> ERROR 22P02
select '{{}}'::int[]
> ERROR 22P02
select '[1:2][1:1]={1,2}'::int[]
> ERROR 22P02
select '[2:1]={1}'::int[]
> ERROR 2202E
select '{{{{{{{1}}}}}}}'::int[]
> ERROR 54000
select array[[1,2],[3,4.5]], array[array[1],'{2}'], array[['1'],['2']]::int[], array[null::int[]], array[[]]::int[], array['[0:0]={1}'::int[]]
> {{1,2},{3,4.5}}|{{1},{2}}|{{1},{2}}|{}|{}|[1:1][0:0]={{1}}
select array[[1,2],[3]]
> ERROR 2202E
select array[array[1],null]
> ERROR 2202E
select array_dims(a), array_ndims(a), array_length(a, 2), array_lower(a, 1), array_upper(a, 2), array_length(a, 0), array_length(a, 3), cardinality(a) from (select '[0:1][2:4]={{1,2,3},{4,5,6}}'::int[]) s (a)
> [0:1][2:4]|2|3|0|4|NULL|NULL|6
select a[1][3], a[1], a[2][2], a[0][null], a[1:1], a[:][3:], a[0:9][3], a[5:6], a[:][:][:], (a[1:1])[1][1] from (select '[0:1][2:4]={{1,2,3},{4,5,6}}'::int[]) s (a)
> 5|NULL|NULL|NULL|{{4,5,6}}|{{2,3},{5,6}}|{{1,2},{4,5}}|{}|{}|4
select array[[1,2]] || array[[3,4]], array[[1,2]] || array[3,4], array[0,1] || array[[2,3]], array[[1]] || '{}'::int[], null::int[] || array[[1]]
> {{1,2},{3,4}}|{{1,2},{3,4}}|{{0,1},{2,3}}|{{1}}|{{1}}
select array[[1,2]] || array[3]
> ERROR 2202E
select array[[1,2]] || 3
> ERROR 22000
select array_remove(array[[1]], 1)
> ERROR 0A000
select array_position(array[[1]], 1)
> ERROR 0A000
select array_replace(array[[1,2],[2,1]], 1, 0), trim_array(array[[1,2],[3,4]], 1), trim_array('{}'::int[], 0), array_to_string(array[[1],[2]], '-'), array[[1],[2]]::text[]
> {{0,2},{2,0}}|{{1,2}}|{}|1-2|{{1},{2}}
select array_fill(7, '{2,1}', '{0,5}'), array_fill(null::int, '{2,0}'), 2 = any (array[[1],[2]]), array[[1],[2]] @> array[2]
> [0:1][5:5]={{7},{7}}|{}|t|t
select array_fill(1, '{1,1}', '{1}')
> ERROR 2202E
select array_fill(1, '{2147483647,2147483647,2147483647}')
> ERROR 54000
select generate_subscripts(array[[1,2,3]], 2, true), unnest(array[[7],[8]])
> 3|7
> 2|8
> 1|NULL
select array_agg(array[n, -n] order by n), array(select array[1,2] union all select array[3,4]) from generate_series(1, 2) n
> {{1,-1},{2,-2}}|{{1,2},{3,4}}
select array_agg(a) from (values (array[1]), (null)) v (a)
> ERROR 22004
select array_agg(a) from (values (array[1]), (array[1,2])) v (a)
> ERROR 2202E
select to_json(array[[1,2],[3,4]]), array_to_json(array[[1,2],[3,4]], true), json_object('{{a,1},{b,2}}')
> [[1,2],[3,4]]|[[1,2],\n [3,4]]|{"a" : "1", "b" : "2"}
-- The dimensions are part of a key.
create table grid (a int[] primary key, n int)
> CREATE TABLE
insert into grid values ('{{1},{2}}', 1), ('{1,2}', 2), ('{{1,2}}', 3), ('[1:1][0:1]={{1,2}}', 4)
> INSERT 0 4
insert into grid values ('{{1,2}}')
> ERROR 23505
select * from grid order by a
> {1,2}|2
> [1:1][0:1]={{1,2}}|4
> {{1,2}}|3
> {{1},{2}}|1
select count(distinct a), max(a) from grid
> 4|{{1},{2}}
select n from grid where a = '{{1,2}}' and n = any (array[[3],[n]])
> 3
-- Assignments.
create table parts (m int[], v varchar(2)[], j jsonb)
> CREATE TABLE
insert into parts (m[1:2][0:1], v[2], v[4], j['a'][1]) values ('{1,2,3,4}', 'b', 'd', '5') returning *
> [1:2][0:1]={{1,2},{3,4}}|[2:4]={b,NULL,d}|{"a": [null, 5]}
> INSERT 0 1
update parts set m[2][0] = 30, m[1:1] = '{{10,20}}', v[0:1] = '{y,z}', j['a'][-2] = '0', j['b'] = null returning *
> [1:2][0:1]={{10,20},{30,4}}|[0:4]={y,z,b,NULL,d}|{"a": [0, 5], "b": null}
> UPDATE 1
update parts set (m[:][1:1], v[:0]) = (select '{7,8}'::int[], '{x}'::text[]) returning m, v
> [1:2][0:1]={{10,7},{30,8}}|[0:4]={x,z,b,NULL,d}
> UPDATE 1
update parts set m[3][0] = 1
> ERROR 2202E
update parts set m[1] = 1
> ERROR 2202E
update parts set v[1:3] = '{a}'
> ERROR 2202E
update parts set v[null] = 'a'
> ERROR 22004
update parts set v[1] = 'long'
> ERROR 22001
update parts set v[1] = default
> ERROR 0A000
update parts set v[2147483647] = 'a'
> ERROR 54000
update parts set j['a'][0]['x'] = '1'
> ERROR 22023
insert into parts (v[:1]) values ('{a}')
> ERROR 2202E
insert into parts (v, v[1]) values ('{a}', 'b')
> ERROR 42701
insert into parts (m[1], m[2]) select 1, 2 returning m
> {1,2}
> INSERT 0 1
alter table parts add check (m[1][0] <> 99 and m[:1] <> array[[0]])
> ALTER TABLE
select pg_get_constraintdef(oid) from pg_constraint where conrelid = 'parts'::regclass
> CHECK (((m[1][0] <> 99) AND (m[:1] <> ARRAY[ARRAY[0]])))
insert into parts (m[1][0]) values (99)
> ERROR 23514

-- Unusual subscripts in an assignment that creates the container
create table blank as select null::int[] as a, null::jsonb as j
update blank set a[5:3] = '{1}'
> ERROR 54000
update blank set a[1:0] = '{}' returning a
> {}
> UPDATE 1
update blank set j[-1] = '7'
> ERROR 22023
update blank set j['a'][-2][1] = '7' returning j
> {"a": [[null, 7]]}
> UPDATE 1
update blank set j['a'][-2] = '7'
> ERROR 22023

-- The text ends within an escape
select '{"a\'::text[]
> ERROR 22P02
select '{a\'::text[]
> ERROR 22P02
