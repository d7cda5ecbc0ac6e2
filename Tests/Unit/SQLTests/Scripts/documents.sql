-- Reading, building and changing binary jsonb, and the functions that have a short path for common values.
create table d (id integer primary key, doc jsonb)
> CREATE TABLE
insert into d select g, jsonb_build_object('zz', g * 1.50, 'a', repeat('x', g * 13), 'n', null, 'o', jsonb_build_array(g, 'é"', g > 3), 'zz', g) from generate_series(1, 24) g
> INSERT 0 24
select sum((doc ->> 'zz')::integer), sum(length(doc ->> 'a')), count(doc ->> 'n'), count(doc ->> 'none'), min(doc ->> 'o'), max(doc #>> '{o,-1}') from d
> 300|3900|0|0|[1, "é\"", false]|true
select md5(jsonb_agg(d order by id)::text), md5(json_agg(d order by id)::text), md5(jsonb_object_agg(id % 7, doc order by id)::text) from d
> 3c1580c5dee6ca76e3f3c4d4af183994|184d66f7a35d2a353269dc0cf9152264|3163d98d721e3006cdf12f7055764602
select id from d where doc @> '{"o": [7.00, true]}' or doc @? '$.o ? (@ > 23)' order by id
> 7
> 24
select string_agg(v::text, ' ' order by v, v::text) from jsonb_array_elements('[10, 9.99, -1, -1.01, -0.0, 1e1, 10.00, 10.001, -10, 0.5, "a", [], {}, null, true]') v
> [] null "a" -10 -1.01 -1 0.0 0.5 9.99 10 10 10.00 10.001 true {}
select '{"b": 1, "a": 2, "b": {"y": 1, "x": 2, "y": 3}, "": "\u00e9\ud83d\ude00\n"}'::jsonb
> {"": "é😀\n", "a": 2, "b": {"x": 2, "y": 3}}
select '"\u0000"'::jsonb
> ERROR 22P05
select '"\ud83d"'::jsonb
> ERROR 22P02
select '[1,]'::jsonb
> ERROR 22P02
select '1 1'::jsonb
> ERROR 22P02
select jsonb_set('{"b": [1, 2]}', '{a}', '0'), jsonb_set('[1]', '{-5}', '0'), jsonb_insert('{"b": [1, 2]}', '{b,0}', '9', true), '[[1, 2]]'::jsonb #- '{0,-1}'
> {"a": 0, "b": [1, 2]}|[0, 1]|{"b": [1, 9, 2]}|[[1]]
select '{"b": 1, "c": 2}'::jsonb || '{"a": 3, "b": 4}', '{}'::jsonb || '[1]', '["1", 1]'::jsonb - '1', jsonb_strip_nulls('[null, {"a": null}]')
> {"a": 3, "b": 4, "c": 2}|[{}, 1]|[1]|[null, {}]
update d set doc['o'][5]['k'] = '1', doc['b'][1] = '2' where id = 1 returning doc
> {"a": "xxxxxxxxxxxxx", "b": [null, 2], "n": null, "o": [1, "é\"", false, null, null, {"k": 1}], "zz": 1}
> UPDATE 1
select * from jsonb_to_recordset('[{"a": 1, "b": "x", "c": [1], "d": "y", "e": {"k": 1}}, {"a": "2", "b": null}]') r(a integer, b jsonb, c integer[], d json, e text)
> 1|"x"|{1}|"y"|{"k": 1}
> 2|NULL|NULL|NULL|NULL
select '{"a": 1, "a": [ 2 ] }'::json -> 'a', '{"\u0061": "x\n"}'::json ->> 'a', '[1]'::json -> 'a'
> [ 2 ]|x\n|NULL
select to_jsonb(r) from (select 'NaN'::numeric a, 1e30::float8 b, date '0001-01-01 BC' c, '{{1},{2}}'::integer[] d, '{"b":1e2}'::json e, time '01:02' f) r
> {"a": "NaN", "b": 1000000000000000000000000000000, "c": "0001-01-01 BC", "d": [[1], [2]], "e": {"b": 100}, "f": "01:02:00"}
select 2 / 3.0, -1 / 8::numeric, 1e35 / 7, (1e36 - 1) / 0.3, 1 / 3e35, (1e36 - 1) + 1, 1e19 * 1e20, round(1e36 - 0.5), 1e36 % 7, div(-7.9, 2)
> 0.66666666666666666667|-0.12500000000000000000|14285714285714285714285714285714286|3333333333333333333333333333333333330.0|0.0000000000000000000000000000000000033333333333333333|1000000000000000000000000000000000000|1000000000000000000000000000000000000000|1000000000000000000000000000000000000|1|-3
select numeric_send(0.00), numeric_send(-10000.00001), numeric_send(0.00000012), numeric_send(900000000)
> \x0000000000000002|\x000400014000000500010000000003e8|\x0001fffe00000008000c|\x00010002000000000009
select split_part('a,,b', ',', -1), split_part('a', '', 2), replace('aaa', 'aa', 'b'), lpad('é', 4, 'üx'), rpad('éab', 2), btrim('xéx', 'x'), concat_ws(',', null, '', 1)
> b||ba|üxüé|éa|é|,1
select array[1, null] @> array[null::integer], array[1, null] && array[null, 2], '{}' <@ array[1], '[0:1][1:2]={{"",Null},{"null","a b"}}'::text[]
> f|f|t|[0:1][1:2]={{"",NULL},{"null","a b"}}
