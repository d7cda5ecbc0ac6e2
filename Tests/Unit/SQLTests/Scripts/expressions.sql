-- One statement for each expression template of Tests/sql/grammar.py, and the literals of each type
select 'off'::boolean and null::boolean
> f
select 't'::boolean or null::boolean
> t
select not 'f'::boolean
> t
select '0'::integer is null
> f
select '1.0'::jsonb is not null
> t
select 'off'::boolean is true
> f
select 't'::boolean is not false
> t
select 'f'::boolean is unknown
> f
select '0.1'::double precision > '-123456789012345678901234.5678'::numeric
> t
select '9999-12-31'::date >= '2024-01-31 08:00'::timestamp
> t
select 'infinity'::timestamp < '1900-06-01 12:00Z'::timestamptz
> f
select 'a'::char(4) >= '日本語'::text
> f
select '12'::varchar(8) <= ''::char(4)
> f
select 'Hello World'::text like 'h_llo%'
> f
select 'a\b'::text not ilike 'a%'
> f
select ' x'::char(4) like 'h_llo%'
> f
select 'line break'::text ~ '\d+'
> f
select null::text !~* 'a'
> NULL
select 'a'::text similar to '(a|b)%'
> t
select starts_with('日本語'::text, 'it''s'::text)
> f
select null::jsonb @> '{"a": 1}'::jsonb
> NULL
select '1.0'::jsonb <@ '1.0'::jsonb
> t
select '[1, "a", null, [2.50]]'::jsonb ? 'a'
> t
select '["a", "b"]'::jsonb ?| '{a,0}'::text[]
> t
select '[]'::jsonb ?& '{a}'::text[]
> f
select '{1}'::integer[] @> null::integer[]
> NULL
select '{}'::integer[] && '{1,2,3}'::integer[]
> f
select '{abc,"x\"y"}'::text[] <@ '{abc,"x\"y"}'::text[]
> t
select '-4'::integer = any('{}'::integer[])
> f
select null::integer <> all('{1,2,3}'::integer[])
> NULL
select '{1,2}'::text = any('{a,b}'::text[])
> f
select (null::integer, 'abc'::text) >= ('65536'::integer, 'b'::text)
> NULL
select isfinite('0044-03-15 BC'::date)
> t
select '1'::integer::boolean
> t
select '5'::integer between '-Infinity'::numeric and '0'::numeric
> f
select '1000'::integer not in ('0'::bigint, 'NaN'::double precision)
> t
select '7'::smallint * '2'::smallint
> 14
select '2'::smallint % '2'::smallint
> 0
select - '-13'::smallint
> 13
select abs('7'::smallint)
> 7
select '-13'::smallint & '-13'::smallint
> -13
select '1'::bigint::smallint
> 1
select '5'::integer - '65536'::integer
> -65531
select '2147483647'::integer * '1'::smallint
> 2147483647
select '2'::integer % '-4'::integer
> 2
select - '-2147483648'::integer
> ERROR 22003
select abs('-2147483648'::integer)
> ERROR 22003
select '-1'::integer | null::integer
> NULL
select '-1'::integer # '5'::integer
> -6
select ~ '-1'::integer
> 0
select null::integer << 2
> NULL
select '-1'::integer >> 3
> -1
select gcd('2'::integer, null::integer)
> NULL
select lcm('2'::integer, '-4'::integer)
> 4
select null::integer::integer
> NULL
select '{1,2}'::text::integer
> ERROR 22P02
select 'f'::boolean::integer
> 0
select length(''::text)
> 0
select length(' x'::char(4))
> 2
select octet_length('abc'::text)
> 3
select length('\xdeadbeef'::bytea)
> 4
select position('42'::text in 'b'::text)
> 0
select ascii('héllo'::text)
> 104
select '9999-12-31'::date - '1999-12-31'::date
> 2921940
select cardinality('{2,2}'::integer[])
> 2
select array_length('{a,0}'::text[], 1)
> 2
select array_position('{1}'::integer[], '2'::integer)
> NULL
select ('{}'::integer[])[(3)]
> NULL
select jsonb_array_length('{"abc": 1e2, "a": {"a": [1, 2], "b": null}, "b": "x"}'::jsonb)
> ERROR 22023
select json_array_length('[]'::json)
> 0
select scale('Infinity'::numeric)
> NULL
select get_byte('a\\b\001'::bytea, (-1))
> ERROR 2202E
select '1'::jsonb::integer
> 1
select num_nulls('2000-01-01 00:00+00'::timestamptz, '12:34:56.789'::time)
> 0
select '9223372036854775807'::bigint / '4294967296'::bigint
> 2147483647
select '5'::integer + '-9223372036854775808'::bigint
> -9223372036854775803
select '99'::bigint % '2'::integer
> 1
select - '99'::bigint
> -99
select abs('-1'::bigint)
> 1
select '9223372036854775807'::bigint::bigint
> 9223372036854775807
select '-9223372036854775808'::bigint & '0'::bigint
> 0
select '-0'::real * '0.1'::real
> -0
select - '-2.25'::real
> 2.25
select abs('-0'::real)
> 0
select null::real::real
> NULL
select '0.1'::double precision - '2'::smallint
> -1.9
select '0.1'::real + '3'::integer
> 3.100000001490116
select 'Infinity'::numeric::float8
> Infinity
select 'true'::text::float8
> ERROR 22P02
select sqrt('0'::double precision)
> 0
select round(null::double precision)
> NULL
select floor('1e300'::double precision)
> 1e+300
select ceil('-3.5'::double precision)
> -3
select trunc('NaN'::double precision)
> NaN
select sign('1e300'::double precision)
> 1
select exp('0.1'::double precision)
> 1.1051709180756477
select ln('42'::double precision)
> 3.7376696182833684
select power('Infinity'::double precision, (-1))
> 0
select '5'::integer ^ 2
> 25
select sin('0'::double precision)
> 0
select atan2('0.1'::double precision, '0.5'::double precision)
> 0.19739555984988078
select degrees('NaN'::double precision)
> NaN
select date_part('dow', '2000-01-01 00:00'::timestamp)
> 6
select round('3'::integer)
> 3
select null::numeric * '99999.99999'::numeric
> NULL
select '-2.5'::numeric - '4294967296'::bigint
> -4294967298.5
select '-2.5'::numeric % 'Infinity'::numeric
> -2.5
select - '-Infinity'::numeric
> Infinity
select abs('-123456789012345678901234.5678'::numeric)
> 123456789012345678901234.5678
select round('-2.5'::numeric)
> -3
select round('0.00'::numeric, (5))
> 0.00000
select trunc('NaN'::numeric, (-2))
> NaN
select floor('NaN'::numeric)
> NaN
select ceil('NaN'::numeric)
> NaN
select sign(null::numeric)
> NULL
select div('Infinity'::numeric, 'Infinity'::numeric)
> NaN
select sqrt('-123456789012345678901234.5678'::numeric)
> ERROR 2201F
select ln('0'::numeric)
> ERROR 2201E
select log('0.00'::numeric)
> ERROR 2201E
select power('99999.99999'::numeric, (0))
> 1.0000000000000000
select exp((-1)::numeric / 3)
> 0.71653131057378925043
select trim_scale('1e-20'::numeric)
> 0.00000000000000000001
select '0'::integer::numeric
> 0
select '-Infinity'::real::numeric(10, 2)
> ERROR 22003
select 'a'::text::numeric
> ERROR 22P02
select extract(century from '2021-03-14 02:30'::timestamp)
> 21
select extract(microseconds from 'infinity'::timestamptz)
> NULL
select extract(decade from '1999-12-31'::date)
> 199
select extract(century from 'P1Y2M3DT4H'::interval)
> 0
select extract(milliseconds from '23:59:59.999999'::time)
> 59999.999
select '日本語'::text || null::text
> NULL
select 'b'::text || '42'::numeric
> b42
select 'abc'::char(4) || ''::varchar(8)
> abc
select '1'::json::text
> 1
select upper(null::text)
> NULL
select lower(null::text)
> NULL
select initcap('it''s'::text)
> It'S
select reverse('  padded  '::text)
>   deddap  
select md5('abc'::text)
> 900150983cd24fb0d6963f7d28e17f72
select substr('abc'::text, (5))
> 
select substring('-1.5'::text from (1) for (3))
> -1.
select substring('Hello World'::text from 'a')
> NULL
select left('it''s'::text, (2))
> it
select right('it''s'::text, (2))
> 's
select lpad(''::text, (2), 'b'::text)
> bb
select rpad('日本語'::text, 8)
> 日本語     
select trim('it''s'::text)
> it's
select trim(leading '{1,2}'::text from 'a\b'::text)
> a\b
select rtrim('héllo'::text, null::text)
> NULL
select repeat('abc'::text, (1))
> abc
select replace('42'::text, 'a\b'::text, '"q"'::text)
> 42
select translate('[1, 2]'::text, ' '::text, 'abc'::text)
> [1,a2]
select split_part('[1, 2]'::text, ',', (1))
> [1
select overlay('42'::text placing '"q"'::text from (2))
> 4"q"
select concat('23:59:59.999999'::time, '1 year 2 mons 3 days 04:05:06.789'::interval)
> 23:59:59.9999991 year 2 mons 3 days 04:05:06.789
select concat_ws('Hello World'::text, '42'::integer, '[1, "a",null, [2.50]]'::json)
> 42Hello World[1, "a",null, [2.50]]
select format('%s %L %I', '2021-03-28 01:00 Europe/Berlin'::timestamptz, '1'::numeric, '42'::text)
> 2021-03-28 00:00:00+00 '1' "42"
select quote_ident('{1,2}'::text)
> "{1,2}"
select quote_literal('a\b'::text)
> E'a\\b'
select quote_nullable('true'::text)
> 'true'
select regexp_replace('42'::text, '[,.]', '<\&>', 'g')
> 42
select encode('\xdeadbeef'::bytea, 'base64')
> 3q2+7w==
select to_hex('1000'::integer)
> 3e8
select to_char('2024-01-31 08:00'::timestamp, 'IYYY-IW Q MS US')
> 2024-05 1 000 000000
select to_char('-4'::integer, '0000')
> -0004
select to_char('100'::smallint / 7.0, 'FM9999.99')
> 14.29
select '{"abc": "\u00e9\n"}'::json ->> 'a'
> NULL
select '["a", "b"]'::jsonb ->> (-2)
> a
select '1.0'::jsonb #>> '{a}'::text[]
> NULL
select jsonb_typeof('{"abc": 1e2, "a": {"a": [1, 2], "b": null}, "b": "x"}'::jsonb)
> object
select json_typeof('null'::json)
> null
select jsonb_pretty('1.0'::jsonb)
> 1.0
select array_to_string('{a,b}'::text[], 'true'::text)
> atrueb
select array_to_string('{}'::integer[], ',', '*')
> 
select (null::text[])[(5)]
> NULL
select pg_typeof('"a"'::jsonb)::text
> jsonb
select row(''::text, 'off'::boolean)::text
> ("",f)
select '12'::varchar(8)::varchar(3)
> 12
select 'a,b,,c'::text::varchar
> a,b,,c
select null::text::char(5)
> NULL
select '0.1'::real::char(2)
> 0.
select null::bytea || 'a\\b\001'::bytea
> NULL
select substr('\x00'::bytea, (-1), 2)
> \x
select sha256('\x00'::bytea)
> \x6e340b9cffb37a989ca544e6bb780a2c78901d3fb33738768511a30617afa01d
select convert_to(null::text, 'UTF8')
> NULL
select '-1.5'::text::bytea
> \x2d312e35
select decode(encode('\x00ff'::bytea, 'base64'), 'base64')
> \x00ff
select '2021-01-03'::date + '2'::smallint
> 2021-01-05
select '2024-03-31'::date - (-2)
> 2024-04-02
select '-infinity'::timestamp::date
> -infinity
select '1900-06-01 12:00Z'::timestamptz::date
> 1900-06-01
select '2000-01-01'::date::text::date
> 2000-01-01
select make_date(2020, (5), 28)
> 2020-05-28
select '00:00'::time + null::interval
> NULL
select '00:00'::time - '100 years ago'::interval
> 00:00:00
select '2020-02-29 12:34:56.789'::timestamp::time
> 12:34:56.789
select '12:34:56.789'::time::time(2)
> 12:34:56.79
select make_time((-1), 30, 1.5)
> ERROR 22008
select null::timestamp + '-1 year 2 mons'::interval
> NULL
select '2000-01-01 00:00'::timestamp - '-1 year 2 mons'::interval
> 2000-11-01 00:00:00
select '1999-12-31'::date + '30 days'::interval
> 2000-01-30 00:00:00
select '0044-03-15 BC'::date + '24:00:00'::time
> 0044-03-16 00:00:00 BC
select date_trunc('week', '-infinity'::timestamp)
> -infinity
select '2020-02-29 12:34:56.789+05:30'::timestamptz at time zone 'Europe/Berlin'
> 2020-02-29 08:04:56.789
select '0044-03-15 BC'::date::timestamp
> 0044-03-15 00:00:00 BC
select '2000-01-01 00:00+00'::timestamptz::timestamp
> 2000-01-01 00:00:00
select '2020-02-29 12:34:56.789'::timestamp::timestamp(1)
> 2020-02-29 12:34:56.8
select '0001-01-01 00:00 BC'::timestamp::text::timestamp
> 0001-01-01 00:00:00 BC
select 'infinity'::timestamptz + '30 days'::interval
> infinity
select '2021-03-28 01:00 Europe/Berlin'::timestamptz - null::interval
> NULL
select '-infinity'::timestamp at time zone 'Europe/Berlin'
> -infinity
select to_timestamp('42'::integer)
> 1970-01-01 00:00:42+00
select date_trunc('month', '-infinity'::timestamptz)
> -infinity
select '2020-02-29'::date::timestamptz
> 2020-02-29 00:00:00+00
select '2021-11-07 01:30-08'::timestamptz::text::timestamptz
> 2021-11-07 09:30:00+00
select 'P1Y2M3DT4H'::interval + '1 year 2 mons 3 days 04:05:06.789'::interval
> 2 years 4 mons 6 days 08:05:06.789
select '1 day'::interval - '1 day -1 hour'::interval
> 01:00:00
select - '1 year 2 mons 3 days 04:05:06.789'::interval
> -1 years -2 mons -3 days -04:05:06.789
select '30 days'::interval * (5)
> 150 days
select '1 year 2 mons 3 days 04:05:06.789'::interval * 1.5
> 1 year 9 mons 4 days 18:07:40.1835
select '-00:00:01.5'::interval / 7
> -00:00:00.214286
select 'infinity'::timestamp - 'infinity'::timestamp
> ERROR 22008
select '23:59:59.999999'::time - '23:59:59.999999'::time
> 00:00:00
select justify_days('30 days'::interval)
> 1 mon
select justify_hours('24 hours'::interval)
> 1 day
select justify_interval('30 days'::interval)
> 1 mon
select date_trunc('century', '1 year 2 mons 3 days 04:05:06.789'::interval)
> 00:00:00
select '1 day -1 hour'::interval::text::interval
> 1 day -01:00:00
select age(date '2020-03-31' + '1'::smallint, timestamp '2000-02-29 12:00')
> 20 years 1 mon 12:00:00
select make_interval((-1), (3), 0, (0))
> -9 mons
select md5(null::text)::uuid
> NULL
select 'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11'::uuid::text::uuid
> a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11
select to_json('2'::smallint)
> 2
select null::json -> 'abc'
> NULL
select '[1, "a",null, [2.50]]'::json -> (5)
> NULL
select '{}'::json #> '{"a b",NULL,"","NULL"}'::text[]
> NULL
select json_build_array('{}'::integer[], '2000-01-01'::date)
> [[], "2000-01-01"]
select json_build_object('a', null::varchar(8))
> {"a" : null}
select '[]'::jsonb::json
> []
select row_to_json(row('1969-12-31 23:59:59.999999'::timestamp, '{1}'::integer[]))
> {"f1":"1969-12-31T23:59:59.999999","f2":[1]}
select json_strip_nulls('{"abc": "\u00e9\n"}'::json)
> {"abc":"é\n"}
select to_jsonb('-4'::integer)
> -4
select 'true'::jsonb -> 'abc'
> NULL
select '"a"'::jsonb -> (3)
> NULL
select '{}'::jsonb #> '{"a b",NULL,"","NULL"}'::text[]
> NULL
select 'null'::jsonb || '{}'::jsonb
> [null, {}]
select 'null'::jsonb - 'b'::text
> ERROR 22023
select 'true'::jsonb - (3)
> ERROR 22023
select '1'::jsonb #- null::text[]
> NULL
select jsonb_set('{}'::jsonb, '{a,b}'::text[], '"a"'::jsonb)
> {}
select jsonb_build_object('a', '00000000-0000-0000-0000-000000000000'::uuid, 'a', '12:34:56.789'::time)
> {"a": "12:34:56.789"}
select jsonb_build_array(''::char(4))
> ["    "]
select jsonb_strip_nulls('{"a": 1}'::jsonb)
> {"a": 1}
select '"a"'::json::jsonb
> "a"
select 'line break'::text::jsonb
> ERROR 22P02
select array['-1'::integer, null::integer]
> {-1,NULL}
select '{}'::integer[] || '{1}'::integer[]
> {1}
select '{}'::integer[] || '65536'::integer
> {65536}
select array_prepend('2147483647'::integer, '{1,2,3}'::integer[])
> {2147483647,1,2,3}
select ('{1,2,3}'::integer[])[(3):(5)]
> {3}
select array_remove('{}'::integer[], '42'::integer)
> {}
select array_replace('{3,NULL,1}'::integer[], '-1'::integer, '1'::integer)
> {3,NULL,1}
select array_positions('{abc,"x\"y"}'::text[], null::text)
> {}
select array['NaN'::numeric]::integer[]
> ERROR 0A000
select array(select generate_series((2), (-2)))
> {}
select array[null::text, 'abc'::text]
> {NULL,abc}
select array_cat('{"a b",NULL,"","NULL"}'::text[], '{a,0}'::text[])
> {"a b",NULL,"","NULL",a,0}
select array_append('{a}'::text[], null::text)
> {a,NULL}
select string_to_array('héllo'::text, 'line break'::text)
> {héllo}
select regexp_split_to_array('50%_'::text, '^[a-z]+$')
> {50%_}
select regexp_match('2020-02-29'::text, '^[a-z]+$')
> NULL
select '{1}'::integer[]::text[]
> {1}
select '{a}'::text[]::text::text[]
> {a}
select v, to_json(v) from unnest(array['t', 'f', 'yes', 'off']::text[]) t, cast(t as boolean) v order by v, t
> f|false
> f|false
> t|true
> t|true
select v, to_json(v) from unnest(array['0', '1', '-1', '2', '7', '-13', '100', '32767', '-32768']::text[]) t, cast(t as smallint) v order by v, t
> -32768|-32768
> -13|-13
> -1|-1
> 0|0
> 1|1
> 2|2
> 7|7
> 100|100
> 32767|32767
select v, to_json(v) from unnest(array['0', '1', '-1', '2', '3', '5', '-4', '42', '1000', '65536', '2147483647', '-2147483648']::text[]) t, cast(t as integer) v order by v, t
> -2147483648|-2147483648
> -4|-4
> -1|-1
> 0|0
> 1|1
> 2|2
> 3|3
> 5|5
> 42|42
> 1000|1000
> 65536|65536
> 2147483647|2147483647
select v, to_json(v) from unnest(array['0', '1', '-1', '3', '99', '4294967296', '9223372036854775807', '-9223372036854775808']::text[]) t, cast(t as bigint) v order by v, t
> -9223372036854775808|-9223372036854775808
> -1|-1
> 0|0
> 1|1
> 3|3
> 99|99
> 4294967296|4294967296
> 9223372036854775807|9223372036854775807
select v, to_json(v) from unnest(array['0', '-0', '1.5', '-2.25', '0.1', '100', '1e10', '3.4e38', '1e-30', 'NaN', 'Infinity', '-Infinity']::text[]) t, cast(t as real) v order by v, t
> -Infinity|"-Infinity"
> -2.25|-2.25
> -0|-0
> 0|0
> 1e-30|1e-30
> 0.1|0.1
> 1.5|1.5
> 100|100
> 1e+10|1e+10
> 3.4e+38|3.4e+38
> Infinity|"Infinity"
> NaN|"NaN"
select v, to_json(v) from unnest(array['0', '0.5', '2.5', '-3.5', '0.1', '42', '123456.789', '1e15', '1e300', '1e-300', 'NaN', 'Infinity']::text[]) t, cast(t as double precision) v order by v, t
> -3.5|-3.5
> 0|0
> 1e-300|1e-300
> 0.1|0.1
> 0.5|0.5
> 2.5|2.5
> 42|42
> 123456.789|123456.789
> 1e+15|1e+15
> 1e+300|1e+300
> Infinity|"Infinity"
> NaN|"NaN"
select v, to_json(v) from unnest(array['0', '0.00', '1', '1.50', '-2.5', '0.001', '3.14159', '42', '99999.99999', '-123456789012345678901234.5678', '1e-20', 'NaN', 'Infinity', '-Infinity']::text[]) t, cast(t as numeric) v order by v, t
> -Infinity|"-Infinity"
> -123456789012345678901234.5678|-123456789012345678901234.5678
> -2.5|-2.5
> 0|0
> 0.00|0.00
> 0.00000000000000000001|0.00000000000000000001
> 0.001|0.001
> 1|1
> 1.50|1.50
> 3.14159|3.14159
> 42|42
> 99999.99999|99999.99999
> Infinity|"Infinity"
> NaN|"NaN"
select v, to_json(v) from unnest(array['', ' ', 'a', 'b', 'abc', 'Hello World', '  padded  ', 'a,b,,c', 'héllo', '日本語', '42', '-1.5', 'it''s', 'a\b', '50%_', '2020-02-29', 'true', '[1, 2]', '{1,2}', 'line break', '"q"']::text[]) t, cast(t as text) v order by v, t
> |""
>  |" "
>   padded  |"  padded  "
> "q"|"\"q\""
> -1.5|"-1.5"
> 2020-02-29|"2020-02-29"
> 42|"42"
> 50%_|"50%_"
> Hello World|"Hello World"
> [1, 2]|"[1, 2]"
> a|"a"
> a,b,,c|"a,b,,c"
> a\b|"a\\b"
> abc|"abc"
> b|"b"
> héllo|"héllo"
> it's|"it's"
> line break|"line break"
> true|"true"
> {1,2}|"{1,2}"
> 日本語|"日本語"
select v, to_json(v) from unnest(array['', 'a', 'abc', 'abc ', 'ÄÖ', '12']::text[]) t, cast(t as varchar(8)) v order by v, t
> |""
> 12|"12"
> a|"a"
> abc|"abc"
> abc |"abc "
> ÄÖ|"ÄÖ"
select v, to_json(v) from unnest(array['', 'a', 'abc', 'ab  ', ' x', '12']::text[]) t, cast(t as char(4)) v order by v, t
>     |"    "
>  x  |" x  "
> 12  |"12  "
> a   |"a   "
> ab  |"ab  "
> abc |"abc "
select v, to_json(v) from unnest(array['', '\x00', '\x00ff', 'abc', '\xdeadbeef', 'a\\b\001']::text[]) t, cast(t as bytea) v order by v, t
> \x|"\\x"
> \x00|"\\x00"
> \x00ff|"\\x00ff"
> \x615c6201|"\\x615c6201"
> \x616263|"\\x616263"
> \xdeadbeef|"\\xdeadbeef"
select v, to_json(v) from unnest(array['2000-01-01', '1999-12-31', '2020-02-29', '2021-01-03', '2024-03-31', '1970-01-01', '0001-01-01', '0044-03-15 BC', '9999-12-31', 'infinity', '-infinity']::text[]) t, cast(t as date) v order by v, t
> -infinity|"-infinity"
> 0044-03-15 BC|"0044-03-15 BC"
> 0001-01-01|"0001-01-01"
> 1970-01-01|"1970-01-01"
> 1999-12-31|"1999-12-31"
> 2000-01-01|"2000-01-01"
> 2020-02-29|"2020-02-29"
> 2021-01-03|"2021-01-03"
> 2024-03-31|"2024-03-31"
> 9999-12-31|"9999-12-31"
> infinity|"infinity"
select v, to_json(v) from unnest(array['00:00', '12:34:56.789', '23:59:59.999999', '24:00:00', '01:02:03']::text[]) t, cast(t as time) v order by v, t
> 00:00:00|"00:00:00"
> 01:02:03|"01:02:03"
> 12:34:56.789|"12:34:56.789"
> 23:59:59.999999|"23:59:59.999999"
> 24:00:00|"24:00:00"
select v, to_json(v) from unnest(array['2000-01-01 00:00', '2020-02-29 12:34:56.789', '1969-12-31 23:59:59.999999', '2024-01-31 08:00', '2021-03-14 02:30', '0001-01-01 00:00 BC', 'infinity', '-infinity']::text[]) t, cast(t as timestamp) v order by v, t
> -infinity|"-infinity"
> 0001-01-01 00:00:00 BC|"0001-01-01T00:00:00 BC"
> 1969-12-31 23:59:59.999999|"1969-12-31T23:59:59.999999"
> 2000-01-01 00:00:00|"2000-01-01T00:00:00"
> 2020-02-29 12:34:56.789|"2020-02-29T12:34:56.789"
> 2021-03-14 02:30:00|"2021-03-14T02:30:00"
> 2024-01-31 08:00:00|"2024-01-31T08:00:00"
> infinity|"infinity"
select v, to_json(v) from unnest(array['2000-01-01 00:00+00', '2020-02-29 12:34:56.789+05:30', '2021-11-07 01:30-08', '1900-06-01 12:00Z', '2021-03-28 01:00 Europe/Berlin', 'infinity', '-infinity']::text[]) t, cast(t as timestamptz) v order by v, t
> -infinity|"-infinity"
> 1900-06-01 12:00:00+00|"1900-06-01T12:00:00+00:00"
> 2000-01-01 00:00:00+00|"2000-01-01T00:00:00+00:00"
> 2020-02-29 07:04:56.789+00|"2020-02-29T07:04:56.789+00:00"
> 2021-03-28 00:00:00+00|"2021-03-28T00:00:00+00:00"
> 2021-11-07 09:30:00+00|"2021-11-07T09:30:00+00:00"
> infinity|"infinity"
select v, to_json(v) from unnest(array['0', '1 day', '24 hours', '1 mon', '30 days', '-1 year 2 mons', '1 year 2 mons 3 days 04:05:06.789', '-00:00:01.5', '1 day -1 hour', 'P1Y2M3DT4H', '1.5 weeks', '100 years ago']::text[]) t, cast(t as interval) v order by v, t
> -100 years|"-100 years"
> -10 mons|"-10 mons"
> -00:00:01.5|"-00:00:01.5"
> 00:00:00|"00:00:00"
> 1 day -01:00:00|"1 day -01:00:00"
> 1 day|"1 day"
> 24:00:00|"24:00:00"
> 10 days 12:00:00|"10 days 12:00:00"
> 1 mon|"1 mon"
> 30 days|"30 days"
> 1 year 2 mons 3 days 04:00:00|"1 year 2 mons 3 days 04:00:00"
> 1 year 2 mons 3 days 04:05:06.789|"1 year 2 mons 3 days 04:05:06.789"
select v, to_json(v) from unnest(array['00000000-0000-0000-0000-000000000000', 'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11', '{FFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFF}']::text[]) t, cast(t as uuid) v order by v, t
> 00000000-0000-0000-0000-000000000000|"00000000-0000-0000-0000-000000000000"
> a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11|"a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"
> ffffffff-ffff-ffff-ffff-ffffffffffff|"ffffffff-ffff-ffff-ffff-ffffffffffff"
select v, to_json(v) from unnest(array['null', '1', '"a"', '[]', '{}', '[1, "a",null, [2.50]]', '{"b":1, "a": {"a": [1,2]}, "b": null}', '{"abc": "\u00e9\n"}']::text[]) t, cast(t as json) v
> null|null
> 1|1
> "a"|"a"
> []|[]
> {}|{}
> [1, "a",null, [2.50]]|[1, "a",null, [2.50]]
> {"b":1, "a": {"a": [1,2]}, "b": null}|{"b":1, "a": {"a": [1,2]}, "b": null}
> {"abc": "\u00e9\n"}|{"abc": "\u00e9\n"}
select v, to_json(v) from unnest(array['null', 'true', '1', '1.0', '"a"', '[]', '{}', '[1, "a", null, [2.50]]', '["a", "b"]', '{"a": 1}', '{"abc": 1e2, "a": {"a": [1, 2], "b": null}, "b": "x"}']::text[]) t, cast(t as jsonb) v order by v, t
> []|[]
> null|null
> "a"|"a"
> 1|1
> 1.0|1.0
> true|true
> ["a", "b"]|["a", "b"]
> [1, "a", null, [2.50]]|[1, "a", null, [2.50]]
> {}|{}
> {"a": 1}|{"a": 1}
> {"a": {"a": [1, 2], "b": null}, "b": "x", "abc": 100}|{"a": {"a": [1, 2], "b": null}, "b": "x", "abc": 100}
select v, to_json(v) from unnest(array['{}', '{1}', '{1,2,3}', '{3,NULL,1}', '{2,2}']::text[]) t, cast(t as integer[]) v order by v, t
> {}|[]
> {1}|[1]
> {1,2,3}|[1,2,3]
> {2,2}|[2,2]
> {3,NULL,1}|[3,null,1]
select v, to_json(v) from unnest(array['{}', '{a}', '{a,b}', '{a,0}', '{"a b",NULL,"","NULL"}', '{abc,"x\"y"}']::text[]) t, cast(t as text[]) v order by v, t
> {}|[]
> {a}|["a"]
> {a,0}|["a","0"]
> {a,b}|["a","b"]
> {"a b",NULL,"","NULL"}|["a b",null,"","NULL"]
> {abc,"x\"y"}|["abc","x\"y"]
select (2, 1 / 0) >= (1, 0)
> ERROR 22012
