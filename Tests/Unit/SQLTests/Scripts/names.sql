-- The functions behind operators
select textcat('a', 'b'), int4pl(1, 2), int48mul(2, 3::int8), booleq(true, false), int4um(3), float8div(1, 4), numeric_add(1, 2.5)
> ab|3|6|f|-3|0.25|3.5
select jsonb_contains('{"a": 1, "b": 2}', '{"a": 1}'), jsonb_exists_any('{"a": 1}', array['a', 'z']), jsonb_exists_all('{"a": 1}', '{a,z}')
> t|t|f
select jsonb_delete('{"a": 1, "b": 2}', 'a'), jsonb_delete('[1, 2]', 0), jsonb_object_field_text('{"a": "x"}', 'a')
> {"b": 2}|[2]|x
select texticlike('ABC', 'a%'), date_mii(date '2024-03-01', 1), arraycontains(array[1, 2], array[2]), anytextcat(1, 'a')
> t|2024-02-29|t|1a
select int4div(1, 0)
> ERROR 22012
select int2pl(1, 2)
> ERROR 42883
select int4pl(1)
> ERROR 42883
select pg_typeof(int24pl(1::int2, 2))
> integer

-- Names that PostgreSQL lacks too
select no_such_function(1)
> ERROR 42883
select pg_no_such_function()
> ERROR 42883
select substring(1)
> ERROR 42883
select to_char(true, 'x')
> ERROR 42883
select daterange(1, 2)
> ERROR 42883
select 1 @@ 2
> ERROR 42883
select null::no_such_type
> ERROR 42704
select null::no_such_schema.t
> ERROR 3F000
select true::date
> ERROR 42846
show enable_nothing
> ERROR 42704
set log_nothing = 1
> ERROR 42704
reset nothing
> ERROR 42704
select current_setting('nothing', true)
> NULL
create table keyless (id int)
> CREATE TABLE
create table referring (id int references keyless)
> ERROR 42704

-- A type or a field as a function
create type mood as enum ('sad', 'happy')
> CREATE TYPE
select mood('happy'), mood('sad'::text) < 'happy'
> happy|t
select amount(v) from (values (7)) v(amount)
> 7
select script.mood('sad')
> sad
select script.nothing(1)
> ERROR 42883
select no_such_schema.abs(1)
> ERROR 3F000
select text(row(1, 2))
> ERROR 42883
select percentile_cont(0.5) within group (order by '2'), percentile_disc(0.5) within group (order by g desc) from generate_series(1, 4) g
> 2|3

-- Binary forms
select int2send(1::int2), int8send(-2), float4send(1.5), boolsend(true), textsend('a'), numeric_send(1.5), date_send('2000-01-02')
> \x0001|\xfffffffffffffffe|\x3fc00000|\x01|\x61|\x000200000000000100011388|\x00000001
select uuid_send('00112233-4455-6677-8899-aabbccddeeff'), timestamptz_send('2000-01-01 00:00:01+00'), interval_send('1 day')
> \x00112233445566778899aabbccddeeff|\x00000000000f4240|\x00000000000000000000000100000000

-- Aliases of oid
select 'now'::regproc::oid, 'pg_catalog.int4in'::regproc, 1397::regproc, 0::regproc, 'now'::regproc::regprocedure
> 1299|int4in|pg_catalog.abs|-|now()
select 'abs'::regproc
> ERROR 42725
select 'nothing'::regproc
> ERROR 42883
select 'array_in(cstring,oid,integer)'::regprocedure::oid, ' round ( numeric(5,2) , int ) '::regprocedure, 'pi()'::regprocedure
> 750|round(numeric,integer)|pi()
select 'abs(text)'::regprocedure
> ERROR 42883
select 'abs'::regprocedure
> ERROR 22P02
select 'abs(int'::regprocedure
> ERROR 22P02
select '||/'::regoper, '+(int,int)'::regoperator::oid, '-(none,int8)'::regoperator, 551::regoper, 0::regoper
> ||/|551|-(NONE,bigint)|pg_catalog.+|0
select '+'::regoper
> ERROR 42725
select '+(int)'::regoperator
> ERROR 42P02
select '+(int,text)'::regoperator
> ERROR 42883
select 'admin'::regrole::oid, 10::regrole, '{admin}'::regrole[]
> 10|admin|{admin}
select 'nobody'::regrole
> ERROR 42704
select to_regproc('nothing'), to_regproc('abs'), to_regprocedure('abs(int)'), to_regoper('+'), to_regoperator('=(text,text)'), to_regrole('nobody')
> NULL|NULL|abs(integer)|NULL|=(text,text)|NULL
select 'anyelement'::regtype::oid, 'trigger'::regtype, 'cstring[]'::regtype, format_type(869, null)
> 2283|trigger|cstring[]|inet
create table defaults (f oid default '1397'::regproc)
> CREATE TABLE
insert into defaults default values returning f
> 1397
> INSERT 0 1

-- pg_proc, pg_operator, pg_cast and pg_type
select p.proname from pg_type t join pg_proc p on p.oid in (typinput, typoutput, typreceive, typsend) where t.oid = 'numeric'::regtype order by 1
> numeric_in
> numeric_out
> numeric_recv
> numeric_send
select typinput, typreceive, typsubscript, typtype, typcategory, typlen from pg_type where oid in ('mood'::regtype, 'mood[]'::regtype) order by typlen
> array_in|array_recv|array_subscript_handler|b|A|-1
> enum_in|enum_recv|-|e|E|4
select count(*) from pg_type t where not exists (select from pg_proc p where p.oid = t.typinput)
> 0
select count(*) from pg_proc p where not exists (select from pg_type t where t.oid = p.prorettype)
> 0
select count(*) from pg_operator o where not exists (select from pg_proc p where p.oid = o.oprcode)
> 0
select count(*) from pg_cast c where castfunc <> 0 and not exists (select from pg_proc p where p.oid = c.castfunc)
> 0
select oid, proargtypes, prorettype from pg_proc where proname = 'lower' and proargtypes = array['text'::regtype]::oidvector
> 870|25|25
select castcontext, castmethod from pg_cast where castsource = 'varchar'::regtype and casttarget = 'text'::regtype
> i|b
select oprcode, oprcom::regoperator, oprnegate::regoperator from pg_operator where oid = '<(int,int)'::regoperator
> int4lt|>(integer,integer)|>=(integer,integer)
select pg_get_function_arguments(oid), pg_get_function_identity_arguments(oid), pg_get_function_result(oid) from pg_proc where proname in ('jsonb_each', 'jsonb_set', 'concat_ws', 'mode') order by proname
> text, VARIADIC "any"|text, VARIADIC "any"|text
> from_json jsonb, OUT key text, OUT value jsonb|from_json jsonb, OUT key text, OUT value jsonb|SETOF record
> jsonb_in jsonb, path text[], replacement jsonb, create_if_missing boolean DEFAULT true|jsonb_in jsonb, path text[], replacement jsonb, create_if_missing boolean|jsonb
> ORDER BY anyelement|ORDER BY anyelement|anyelement
select pg_get_function_arg_default('jsonb_set'::regproc, 4), pg_get_function_result(0), pg_function_is_visible('now'::regproc), oidvectortypes('23 25')
> true|NULL|t|integer, text

-- Parameters
set app."a-b" = 1
> ERROR 42602
select set_config('app.', '1', false)
> ERROR 42602
select set_config('app.b$1.c', '1', false)
> 1
set default_with_oids = false
> SET
set array_nulls = true
> SET
set lc_messages = 'C'
> SET
show max_function_args
> 100
> SHOW
reset geqo_threshold
> RESET
set wal_level = logical
> ERROR 55P02
reset shared_buffers
> ERROR 55P02
set is_superuser = on
> ERROR 55P02
begin
> BEGIN
set local work_mem = '8MB'
> SET
set local lock_timeout = '2s'
> SET
select name, setting, unit, vartype, context, source, min_val from pg_settings where name in ('work_mem', 'lock_timeout') order by 1
> lock_timeout|2000|ms|integer|user|session|0
> work_mem|8192|kB|integer|user|session|64
select setting, source, boot_val, reset_val, enumvals, sourceline from pg_settings where name = 'client_min_messages'
> notice|default|notice|notice|{debug5,debug4,debug3,debug2,debug1,log,notice,warning,error}|NULL
select count(*) from pg_settings where name in ('role', 'default_with_oids')
> 0
rollback
> ROLLBACK
