-- PostgreSQL 17. SQL/JSON: constructors, IS JSON, the query functions, JSON_TABLE, and the methods of jsonpath.
create table orders (id int primary key, doc jsonb)
> CREATE TABLE
insert into orders values (1, '{"who": "Ann", "total": 12.5, "paid": true, "at": "2024-02-29T10:30:00Z", "items": [{"sku": "a", "n": 2}, {"sku": "b", "n": "many"}], "notes": ["urgent"]}'), (2, '{"who": null, "total": "x", "items": []}'), (3, null)
> INSERT 0 3
-- Constructors.
select json_object(), json_array(), json_object('a': 1, 'b' value null), json_object('a': null, 2: 'x' absent on null), json_array(1, null, 'a'), json_array(1, null null on null)
> {}|[]|{"a" : 1, "b" : null}|{"2" : "x"}|[1, "a"]|[1, null]
select json_object('b': 1, 'a': '[1,2]'::jsonb), pg_typeof(json_array('1'::jsonb)), json_object('a': '[1,  2]' format json returning text), json_array(1 returning bytea)
> {"a": [1, 2], "b": 1}|jsonb|{"a" : [1,  2]}|\x5b315d
select json_object('a': 1, 'a': null absent on null with unique keys)
> ERROR 22030
select json_object('a': 'null'::jsonb, 'b': ' null' format json, 'c': '{"x": null}'::json absent on null), json_object('a': 'null'::json absent on null), json_array('null'::jsonb)
> {"c": {"x": null}}|{"a" : null}|[null]
select json_object(null: 1)
> ERROR 22004
select json_object(null: 1 returning jsonb)
> ERROR 22023
select json_object(array[1]: 1)
> ERROR 22023
select json_array(1 format json)
> ERROR 42804
select json_array('{' format json)
> ERROR 22P02
select json_array(12345 returning varchar(4))
> ERROR 22001
select json_array(1 returning int)
> ERROR 42846
select json('{"a": 1,"a": 2}'), json('[1]'::bytea), json_scalar(1.50), json_scalar('a'), json_scalar(date '2024-02-29'), json_scalar(null), json_serialize('{"a":  1}' returning bytea)
> {"a": 1,"a": 2}|[1]|1.50|"a"|"2024-02-29"|NULL|\x7b2261223a2020317d
select json('[{"a": 1,"a": 2}]' with unique keys)
> ERROR 22030
select json_serialize('1' returning jsonb)
> ERROR 42804
select json_array(select id from orders order by id desc), json_array(select id from orders where false)
> [3, 2, 1]|NULL
select json_array(select 1, 2)
> ERROR 42601
select json_arrayagg(doc -> 'paid' order by id), json_arrayagg(doc ->> 'who' order by id desc null on null) filter (where id < 3), json_objectagg(id: doc ->> 'who' absent on null) from orders
> [true]|[null, "Ann"]|{ "1" : "Ann" }
select id, json_arrayagg(id returning jsonb) over (order by id rows 1 preceding) from orders order by id
> 1|[1]
> 2|[1, 2]
> 3|[2, 3]
select json_objectagg(id % 2: id with unique keys) from orders
> ERROR 22030
select json_agg_strict(doc ->> 'who'), jsonb_agg_strict(null::int), json_object_agg_strict(id, doc -> 'paid'), jsonb_object_agg_unique(id, null::int), jsonb_object_agg_unique_strict(id, doc -> 'paid') from orders
> ["Ann"]|[]|{ "1" : true }|{"1": null, "2": null, "3": null}|{"1": true}
select t, t is json, t is json scalar, t is not json array, t is json object with unique keys from unnest(array['1', ' [] ', '{"a": {"b": 1, "b": 2}}', '{"a": 1}', '{', '', null]) t
> 1|t|t|t|f
>  [] |t|f|f|f
> {"a": {"b": 1, "b": 2}}|t|f|t|f
> {"a": 1}|t|f|t|t
> {|f|f|t|f
> |f|f|t|f
> NULL|NULL|NULL|NULL|NULL
select 1 is json
> ERROR 42804
-- Query functions.
select id, json_exists(doc, '$.paid'), json_exists(doc, 'strict $.paid' unknown on error), json_exists(doc, '$.items[*] ? (@.n > $n)' passing id as n) from orders order by id
> 1|t|t|t
> 2|f|NULL|f
> 3|NULL|NULL|NULL
select id, json_value(doc, '$.who'), json_value(doc, '$.paid'), json_value(doc, '$.total' returning numeric(4,2) default -1 on error), json_value(doc, '$.at.timestamp_tz()' returning timestamptz) from orders where id < 3 order by id
> 1|Ann|t|12.50|2024-02-29 10:30:00+00
> 2|NULL|NULL|-1.00|NULL
select json_value(doc, '$.total' returning int), json_value(doc, '$.who' returning varchar(2)), json_value(doc, '$.items.sku'), json_value(doc, '$.items[1].sku'), json_value(doc, '$.who[0]'), json_value(doc, '$.none' default 'empty' on empty default 'error' on error), json_value(doc, 'strict $.none' default 'empty' on empty default 'error' on error) from orders where id = 1
> NULL|NULL|NULL|b|Ann|empty|error
select json_value(doc, '$.none' error on empty) from orders
> ERROR 22035
select json_value(doc, '$.items' error on error) from orders
> ERROR 2203F
select json_value(doc, '$.items.sku' error on error) from orders
> ERROR 22034
select json_value('{', '$' null on error)
> ERROR 22P02
select json_value('1', '$x')
> ERROR 42704
select json_value('1', '$' empty array on error)
> ERROR 42601
select json_value(doc, '$' default id on error) from orders
> ERROR 42804
select json_query(doc, '$.who'), json_query(doc, '$.who' returning text omit quotes), json_query(doc, '$.items.sku' with wrapper), json_query(doc, '$.notes' with conditional wrapper), json_query(doc, '$.notes' returning text[]), json_query(doc, '$.none' empty object on empty) from orders where id = 1
> "Ann"|Ann|["a", "b"]|["urgent"]|{urgent}|{}
select json_query('1', '$' with wrapper omit quotes)
> ERROR 42601
select json_query('null', '$a' passing date '2024-02-29' as a), json_query('null', '$a' passing array[1, 2] as a), json_query('null', '$"A"' passing '[1]' format json as "A"), json_value('[1, 2]', path) from (values ('$[0]'), ('$[1]'), (null)) v (path)
> "2024-02-29"|[1, 2]|[1]|1
> "2024-02-29"|[1, 2]|[1]|2
> "2024-02-29"|[1, 2]|[1]|NULL
create type item as (sku text, n int)
> CREATE TYPE
create domain positive as int not null check (value > 0)
> CREATE DOMAIN
select json_query(doc, '$.items[0]' returning item), json_query(doc, '$.items' returning item[]), json_value(doc, '-$.items[0].n' returning positive default 9 on error) from orders where id = 1
> (a,2)|NULL|9
select json_value('-1', '$' returning positive)
> ERROR 42804
select json_value('-1', '$' returning positive error on error)
> ERROR 23514
select jsonb_populate_record_valid(null::item, doc) from unnest(array['{"n": 1}', '{"n": "x"}', '[]', null]::jsonb[]) doc
> t
> f
> f
> NULL
select json_value('{}', '$.a' returning varchar(2) default 'long' on empty)
> ERROR 22001
select json_value('{}', '$.a' returning positive default (-1)::positive on empty)
> ERROR 42804
select json_value('{}', '$.a' returning int default (select '1')::int on empty)
> ERROR 42804
create domain inverse as int check (1 / value >= 0)
> CREATE DOMAIN
select json_value('0', '$' returning inverse)
> ERROR 22012
-- A default is evaluated each time that it is needed, and only then.
create sequence numbers
> CREATE SEQUENCE
select json_value(doc, '$.a' returning int default nextval('numbers') on empty) from unnest(array['{}', '{"a": 70}', '{}']::jsonb[]) doc
> 1
> 70
> 2
select * from json_table('[{}, {"a": 70}, {}]', '$[*]' columns (a int default nextval('numbers') on empty))
> 3
> 70
> 4
-- Paths that only select: unwrapping in lax mode, errors in strict mode, and unknown tests.
select path, json_query('{"a": [{"b": 1}, {"b": [2, "x"]}, [{"b": 3}], null], "c": 2}', path passing 2 as x, '[1, 3]'::jsonb as list with wrapper default '"error"' on error) from unnest(array['$.a.b', 'strict $.a.b', '$.a[*].b', '$.a.*', 'strict $.*', '$.c[*]', 'strict $.c[*]', '$.c[last]', '$.a[2 to 9]', 'strict $.a[2 to 9]', '$.a[-1]', '$.a ? (@.b == $x)', 'strict $.a[*] ? (@.b == $x)', '$.a ? (@.b == $list)', '$.a ? (!(@.b > $.c))', '$.a ? (@ == null || exists (@.b[1]))', 'strict $.a[*] ? (!(exists (@.b)))', 'strict $.a[1] ? (!(@.b[*] == 3))', 'strict $.a[0] ? (!(@.b ? (@ > 5) == @.none))', '$.a ? (@ != null && @.b < 2)']::jsonpath[]) path
> $."a"."b"|[1, [2, "x"]]
> strict $."a"."b"|"error"
> $."a"[*]."b"|[1, [2, "x"], 3]
> $."a".*|[1, [2, "x"]]
> strict $.*|[[{"b": 1}, {"b": [2, "x"]}, [{"b": 3}], null], 2]
> $."c"[*]|[2]
> strict $."c"[*]|"error"
> $."c"[last]|[2]
> $."a"[2 to 9]|[[{"b": 3}], null]
> strict $."a"[2 to 9]|"error"
> $."a"[-1]|NULL
> $."a"?(@."b" == $"x")|[{"b": [2, "x"]}]
> strict $."a"[*]?(@."b" == $"x")|NULL
> $."a"?(@."b" == $"list")|[{"b": 1}, [{"b": 3}]]
> $."a"?(!(@."b" > $."c"))|[{"b": 1}, null]
> $."a"?(@ == null || exists (@."b"[1]))|[{"b": [2, "x"]}, null]
> strict $."a"[*]?(!(exists (@."b")))|NULL
> strict $."a"[1]?(!(@."b"[*] == 3))|NULL
> strict $."a"[0]?(!(@."b"?(@ > 5) == @."none"))|NULL
> $."a"?(@ != null && @."b" < 2)|[{"b": 1}]
-- JSON_TABLE.
select id, j.* from orders left join json_table(doc, '$' columns (nested '$.items[*]' columns (line for ordinality, sku text, n int default 0 on error), who text, paid int exists, nested '$.notes[*]' columns (note jsonb path '$'))) j on true order by id, line
> 1|Ann|1|1|a|2|NULL
> 1|Ann|1|2|b|0|NULL
> 1|Ann|1|NULL|NULL|NULL|"urgent"
> 2|NULL|0|NULL|NULL|NULL|NULL
> 3|NULL|NULL|NULL|NULL|NULL|NULL
select * from json_table('[[1, 2], [], [3]]', '$[*]' passing 1 as least columns (n for ordinality, every int[] path '$', nested '$[*] ? (@ > $least)' columns (v int path '$'))) t (row)
> 1|{1,2}|2
> 2|{}|NULL
> 3|{3}|3
select count(*) from json_table('1', 'strict $.a' columns (a int))
> 0
select count(*) from json_table('1', 'strict $.a' columns (a int) error on error)
> ERROR 2203A
select count(*) from json_table('"x"', '$' columns (a int path '$' error on error))
> ERROR 22P02
select * from json_table('"x"', '$' columns (a int path '$') error on error)
> NULL
select * from json_table('1', '$' as a columns (a int))
> ERROR 42712
select * from json_table('1', '$' || '' columns (a int))
> ERROR 0A000
-- Stored definitions.
create table events (body text check (body is json object), kind text generated always as (json_value(body, '$.kind' default 'other' on empty)) stored, extra jsonb default json_object('v': 1 returning jsonb))
> CREATE TABLE
create unique index on events (json_value(body, '$.id' returning int)) where json_exists(body, '$.id')
> CREATE INDEX
insert into events (body) values ('{"id": 1, "kind": "login"}'), ('{}') returning kind, extra
> login|{"v": 1}
> other|{"v": 1}
> INSERT 0 2
insert into events (body) values ('{"id": "1"}')
> ERROR 23505
insert into events (body) values ('[]')
> ERROR 23514
select pg_get_constraintdef(oid) from pg_constraint where conrelid = 'events'::regclass
> CHECK ((body IS JSON OBJECT))
select pg_get_expr(adbin, adrelid) from pg_attrdef where adrelid = 'events'::regclass order by adnum
> JSON_VALUE(body, '$."kind"' RETURNING text DEFAULT 'other'::text ON EMPTY)
> JSON_OBJECT('v' : 1 RETURNING jsonb)
select indexname, substring(indexdef from 'USING.*') from pg_indexes where tablename = 'events'
> events_json_value_idx|USING btree (JSON_VALUE(body, '$."id"' RETURNING integer)) WHERE JSON_EXISTS(body, '$."id"')
create index on orders (json_query(doc, '$.at.date()'))
> ERROR 42P17
create index on orders (json_exists(doc, '$.at ? (@.datetime() < $t)' passing timestamp '2024-01-01' as t))
> ERROR 42P17
create view lines as select o.id, json_object('sku': j.sku, 'n': j.n absent on null) as line from orders o, json_table(o.doc, '$.items[*]' as item passing 1 as x columns (sku varchar(3), n int default 0 on error, raw text format json path '$' with wrapper, nested '$.tags[*]' columns (t for ordinality, has bool exists path '$.a' true on error)) error on error) j
> CREATE VIEW
select * from lines
> 1|{"sku" : "a", "n" : 2}
> 1|{"sku" : "b", "n" : 0}
select pg_get_viewdef('lines', true)
>  SELECT o.id,\n    JSON_OBJECT('sku' : j.sku, 'n' : j.n ABSENT ON NULL RETURNING json) AS line\n   FROM orders o,\n    LATERAL JSON_TABLE(\n            o.doc, '$."items"[*]' AS item\n            PASSING\n                1 AS x\n            COLUMNS (\n                sku character varying(3) PATH '$."sku"',\n                n integer PATH '$."n"' DEFAULT 0 ON ERROR,\n                raw text FORMAT JSON PATH '$' WITH UNCONDITIONAL WRAPPER KEEP QUOTES,\n                NESTED PATH '$."tags"[*]' AS json_table_path_0\n                COLUMNS (\n                    t FOR ORDINALITY,\n                    has boolean EXISTS PATH '$."a"' TRUE ON ERROR\n                )\n            ) ERROR ON ERROR\n        ) j;
create view totals as select json_arrayagg(o.id order by o.id desc returning text) filter (where o.doc is json array) as ids, json_objectagg(o.id: p.doc with unique keys) as docs from orders o, orders p
> CREATE VIEW
select pg_get_viewdef('totals')
>  SELECT JSON_ARRAYAGG(o.id ORDER BY o.id DESC RETURNING text) FILTER (WHERE (o.doc IS JSON ARRAY)) AS ids,\n    JSON_OBJECTAGG(o.id : p.doc WITH UNIQUE KEYS RETURNING jsonb) AS docs\n   FROM orders o,\n    orders p;
create function first_sku(doc jsonb, minimum int) returns text language plpgsql as $$ declare found text; begin found := json_value(doc, '$.items[*] ? (@.n >= $m).sku' passing minimum as m returning text default 'none' || 1 / minimum on empty); return found; end $$
> CREATE FUNCTION
select first_sku(doc, 0), first_sku(doc, 3) from orders where id = 1
> a|none0
create function labels(doc jsonb, fallback text) returns setof text language sql stable as $$ select a from json_table(doc, '$[*]' columns (a text default upper(fallback) on empty)) $$
> CREATE FUNCTION
select id, label from orders, labels('[{}, {"a": "given"}]', 'order ' || id) label order by 1, 2
> 1|ORDER 1
> 1|given
> 2|ORDER 2
> 2|given
> 3|ORDER 3
> 3|given
create function label(doc jsonb, fallback text) returns text return json_value(doc, '$.a' default trim(fallback) on empty)
> CREATE FUNCTION
select label('{}', ' x '), pg_get_function_sqlbody('label'::regproc)
> x|RETURN JSON_VALUE(doc, '$."a"' RETURNING text DEFAULT TRIM(BOTH FROM fallback) ON EMPTY)
-- Methods and literals of jsonpath.
select '$.a[0x1F, 0o17, 0b11, 1_000] ? (@ > 1_0.0_1e1_0).decimal(+6, -2).time_tz(3).date.date()'::jsonpath
> $."a"[31,15,3,1000]?(@ > 100100000000).decimal(6,-2).time_tz(3)."date".date()
select '1__0'::jsonpath
> ERROR 42601
select '$.date(1)'::jsonpath
> ERROR 42601
select jsonb_path_query_array('[1.5, "12"]', '$.integer()'), jsonb_path_query_array('[0, "on", true]', '$.boolean()'), jsonb_path_query_array('[1.25, "3"]', '$.decimal(3, 1)'), jsonb_path_query_array('[1.0, false]', '$.string()')
> [2, 12]|[false, true, true]|[1.3, 3.0]|["1.0", "false"]
select jsonb_path_query('"1.5"', '$.bigint()')
> ERROR 22036
select jsonb_path_query('1', '$.decimal(0)', silent => true)
> ERROR 22023
select jsonb_path_query('"2024-02-29 23:30:00.678"', '$.time(1)'), jsonb_path_query('"2024-02-29T23:30:00 EST"', '$.timestamp_tz()', silent => true), jsonb_path_query_tz('"2024-02-29T23:30:00-08"', '$.date()')
> "23:30:00.7"|NULL|"2024-03-01"
select jsonb_path_query('"2024-02-29"', '$.timestamp_tz()')
> ERROR 0A000
select jsonb_path_query('"2024-02-29"', '$.time()')
> ERROR 22031
