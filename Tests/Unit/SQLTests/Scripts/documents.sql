-- Reading, building and changing binary jsonb, and the functions that have a short path for common values.
create table d (id integer primary key, doc jsonb)
insert into d select g, jsonb_build_object('zz', g * 1.50, 'a', repeat('x', g * 13), 'n', null, 'o', jsonb_build_array(g, 'é"', g > 3), 'zz', g) from generate_series(1, 24) g
select sum((doc ->> 'zz')::integer), sum(length(doc ->> 'a')), count(doc ->> 'n'), count(doc ->> 'none'), min(doc ->> 'o'), max(doc #>> '{o,-1}') from d
select md5(jsonb_agg(d order by id)::text), md5(json_agg(d order by id)::text), md5(jsonb_object_agg(id % 7, doc order by id)::text) from d
select id from d where doc @> '{"o": [7.00, true]}' or doc @? '$.o ? (@ > 23)' order by id
select string_agg(v::text, ' ' order by v, v::text) from jsonb_array_elements('[10, 9.99, -1, -1.01, -0.0, 1e1, 10.00, 10.001, -10, 0.5, "a", [], {}, null, true]') v
select '{"b": 1, "a": 2, "b": {"y": 1, "x": 2, "y": 3}, "": "\u00e9\ud83d\ude00\n"}'::jsonb
select '"\u0000"'::jsonb
select '"\ud83d"'::jsonb
select '[1,]'::jsonb
select '1 1'::jsonb
select jsonb_set('{"b": [1, 2]}', '{a}', '0'), jsonb_set('[1]', '{-5}', '0'), jsonb_insert('{"b": [1, 2]}', '{b,0}', '9', true), '[[1, 2]]'::jsonb #- '{0,-1}'
select '{"b": 1, "c": 2}'::jsonb || '{"a": 3, "b": 4}', '{}'::jsonb || '[1]', '["1", 1]'::jsonb - '1', jsonb_strip_nulls('[null, {"a": null}]')
update d set doc['o'][5]['k'] = '1', doc['b'][1] = '2' where id = 1 returning doc
select * from jsonb_to_recordset('[{"a": 1, "b": "x", "c": [1], "d": "y", "e": {"k": 1}}, {"a": "2", "b": null}]') r(a integer, b jsonb, c integer[], d json, e text)
select '{"a": 1, "a": [ 2 ] }'::json -> 'a', '{"\u0061": "x\n"}'::json ->> 'a', '[1]'::json -> 'a'
select to_jsonb(r) from (select 'NaN'::numeric a, 1e30::float8 b, date '0001-01-01 BC' c, '{{1},{2}}'::integer[] d, '{"b":1e2}'::json e, time '01:02' f) r
select 2 / 3.0, -1 / 8::numeric, 1e35 / 7, (1e36 - 1) / 0.3, 1 / 3e35, (1e36 - 1) + 1, 1e19 * 1e20, round(1e36 - 0.5), 1e36 % 7, div(-7.9, 2)
select numeric_send(0.00), numeric_send(-10000.00001), numeric_send(0.00000012), numeric_send(900000000)
select split_part('a,,b', ',', -1), split_part('a', '', 2), replace('aaa', 'aa', 'b'), lpad('é', 4, 'üx'), rpad('éab', 2), btrim('xéx', 'x'), concat_ws(',', null, '', 1)
select array[1, null] @> array[null::integer], array[1, null] && array[null, 2], '{}' <@ array[1], '[0:1][1:2]={{"",Null},{"null","a b"}}'::text[]
