-- Rounding far from the decimal point
select round(1e-3000, 3000) = 1e-3000, round(6e2500, -2501) = 1e2501, trunc(1e-3000, 3000) = 1e-3000, trunc(6e2500, -2501)
> t|t|t|0
select scale(round(1.5, 20000)), scale(trunc(1.5, 20000)), round(1.5, -200000), round(1.5, -2147483648)
> 16383|16383|0|0
select round(6e131071, -131072)
> ERROR 22003
-- Only the result of an aggregate has to fit
select variance(n), stddev_pop(n) from (values (9e131071), (9e131071 + 2)) v(n)
> 2.0000000000000000|1.00000000000000000000
select sum(n) = 8e131071 from (values (8e131071), (8e131071), (-8e131071)) v(n)
> t
select sum(n) from (values (8e131071), (8e131071)) v(n)
> ERROR 22003
-- Divisors and multiples
select gcd(4.5, -1.50), lcm(-4.5, 1.00), gcd(0, 0.0), lcm(0, 2.0), gcd('infinity'::numeric, 1), lcm(2, 'nan'::numeric)
> 1.50|9.00|0.0|0.0|NaN|NaN
select width_bucket(n, array[1, 3, 3, 7]) from generate_series(0, 8, 3) n
> 0
> 3
> 3
select width_bucket(1, array[1, null])
> ERROR 22004
-- "char"
select '\102'::"char", '\1022'::"char", '\000'::"char" = '', '\351'::"char", '\351'::"char"::text, '\351'::"char"::int, 'é'::"char", '\351'::"char" > 'z'
> B|\|t|\351|\351|-23|\303|t
select 66::"char", (-2)::"char", '\351'::text::"char"::text || 'x', to_json('\351'::"char")
> B|\376|\351x|"\\351"
select 128::"char"
> ERROR 22003
create table letters (c "char" primary key)
> CREATE TABLE
insert into letters values ('\351'), ('z'), ('')
> INSERT 0 3
select c, c::text = 'z' from letters order by c
> |f
> z|t
> \351|f
-- Bits
select get_bit(b, 0), get_bit(b, 14), get_bit(b, 15), set_bit(b, 9, 1), set_bit(b, 0, 0), bit_count(b) from (values ('\x0180'::bytea)) v(b)
> 1|0|1|\x0182|\x0080|2
select get_bit('\x01'::bytea, 8)
> ERROR 2202E
select set_bit('\x01'::bytea, 0, 2)
> ERROR 22023
-- format
select format('[%*s] [%*s] [%-*s] [%*s]', 3, 'x', -3, 'y', 2, 'z', null, 'w'), format('[%2$*1$s] [%1$3s] %s', 4, 'x')
> [  x] [y  ] [z ] [w]|[   x] [  4] x
select format('%0$s', 1)
> ERROR 22023
select format('%*s', 'wide', 1)
> ERROR 22P02
select format('%*1s', 1, 1)
> ERROR 22023
select format('%99999999999s', 1)
> ERROR 22003
-- JSON
select json_object('{k,1,l,NULL}'), jsonb_object('{k,l}', '{1,"x y"}'), json_object('{}')
> {"k" : "1", "l" : null}|{"k": "1", "l": "x y"}|{}
select json_object('{k}')
> ERROR 2202E
select jsonb_object('{k,l}', '{1}')
> ERROR 2202E
select json_object('{NULL,1}')
> ERROR 22004
select json_build_object(null, 1)
> ERROR 22023
select json_object_agg(null::text, 1)
> ERROR 22023
select jsonb_set_lax('{"k": 1}', '{k}', null), jsonb_set_lax('{"k": 1}', '{l}', '2'), jsonb_set_lax('{"k": 1}', '{k}', null, true, 'delete_key'), jsonb_set_lax('{"k": 1}', '{k}', null, true, 'return_target')
> {"k": null}|{"k": 1, "l": 2}|{}|{"k": 1}
select jsonb_set_lax('{"k": 1}', '{k}', null, true, 'raise_exception')
> ERROR 22004
select jsonb_set_lax('{"k": 1}', '{k}', null, true, 'other')
> ERROR 22023
select jsonb_contains('[1, 2]', '[1]'), jsonb_contained('[1, 2]', '[1]'), jsonb_exists_any('{"k": 1}', '{k,l}'), jsonb_exists_all('{"k": 1}', '{k,l}'), jsonb_concat('[1]', '[2]'), jsonb_delete('[1, 2]', 0), jsonb_delete_path('{"k": [1]}', '{k,0}')
> t|f|t|f|[1, 2]|[2]|{"k": []}
select json_strip_nulls('[{"k": null, "l": [null, {}], "m": {"n": null, "o": 1}}, []]')
> [{"l":[null,{}],"m":{"o":1}},[]]
-- Escapes and binary forms
select unistr('\00e9\+01F600\u0078\U00000079\\ \d83d\de00')
> é😀xy\ 😀
select unistr('\d83dx')
> ERROR 42601
select unistr('\de00')
> ERROR 42601
select unistr('\12')
> ERROR 42601
select unistr('\+110000')
> ERROR 22023
select 'x%'::bytea like 'x#%'::bytea escape '#'::bytea, 'xy'::bytea like 'x#%'::bytea escape '#'::bytea
> t|f
select float4send(1.5), float8send(-2), int2send(1::int2), int4send(-2), int8send(3), boolsend(true)
> \x3fc00000|\xc000000000000000|\x0001|\xfffffffe|\x0000000000000003|\x01
