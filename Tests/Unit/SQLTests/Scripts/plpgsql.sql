-- Declarations and names
create table stock (id integer primary key, name varchar(5), price numeric(6,2))
> CREATE TABLE
insert into stock values (1, 'fig', 1.5), (2, 'pear', 2), (3, 'plum', null)
> INSERT 0 3
create type pair as (x integer, tags text[])
> CREATE TYPE
create domain positive as integer not null check (value > 0)
> CREATE DOMAIN
create function scopes(n integer) returns text language plpgsql as $$ <<top>> declare m alias for $1; n integer := n + 1; k constant integer default n * 2; begin declare n text = 'inner'; begin m := m + 10; return concat_ws(' ', n, top.n, scopes.n, k, $1); end; end top $$
> CREATE FUNCTION
select scopes(1)
> inner 2 11 4 11
create function copied() returns text language plpgsql as $$ declare p stock.price%type := 1.005; q p%type := '2'; r stock%rowtype; "Mixed" date := '2020-01-02'::text; next integer := 2.5; begin r.price := 3; next := next + 1; return concat_ws(' ', p, q, r, "Mixed", next); end $$
> CREATE FUNCTION
select copied()
> 1.01 2.00 (,,3.00) 2020-01-02 4
do $$ declare v stock.name%type; begin v := 'too long'; end $$
> ERROR 22001
do $$ declare k constant integer := 1; begin k := 2; end $$
> ERROR 22005
do $$ declare k integer not null := 1; begin k := null; end $$
> ERROR 22004
do $$ declare k integer not null; begin end $$
> ERROR 22004
do $$ declare k integer; k text; begin end $$
> ERROR 42601
do $$ declare k missing; begin end $$
> ERROR 42704
do $$ declare k missing%rowtype; begin end $$
> ERROR 42P01
do $$ declare k anyelement; begin end $$
> ERROR 0A000
do $$ declare k positive; begin end $$
> ERROR 23502
do $$ declare k positive := 1; begin k := k - 1; end $$
> ERROR 23514
do $$ begin k := 1; end $$
> ERROR 42601
do $$ declare id integer; begin perform id from stock; end $$
> ERROR 42702
create function prefers_variable(id integer) returns bigint language plpgsql as $$ #variable_conflict use_variable begin return sum(id) from stock; end $$
> CREATE FUNCTION
create function prefers_column(id integer) returns bigint language plpgsql as $$ #variable_conflict use_column begin return sum(id) from stock; end $$
> CREATE FUNCTION
select prefers_variable(10), prefers_column(10)
> 30|6

-- CREATE checks the syntax, but not the tables
create function bad() returns void language plpgsql as $$ begin if true then null; end; $$
> ERROR 42601
create function bad() returns void language plpgsql as $$ begin selec 1; end $$
> ERROR 42601
create function bad() returns void language plpgsql as $$ begin perform 'open; end $$
> ERROR 42601
create function bad() returns void language plpgsql as $$ begin return 1; end $$
> ERROR 42804
create function bad() returns integer language plpgsql as $$ begin return next 1; end $$
> ERROR 42804
create function bad() returns void language plpgsql as $$ begin exit; end $$
> ERROR 42601
create function bad() returns void language plpgsql as $$ <<b>> begin continue b; end $$
> ERROR 42601
create function bad() returns void language plpgsql as $$ <<a>> begin end b $$
> ERROR 42601
create function bad() returns void language plpgsql as $$ begin raise '% %', 1; end $$
> ERROR 42601
create function bad() returns void language plpgsql as $$ begin exception when no_such_thing then end $$
> ERROR 42704
create function bad(n integer) returns trigger language plpgsql as $$ begin end $$
> ERROR 42P13
create function late(n integer) returns integer language plpgsql as $$ begin if n > 0 then return count(*) from absent; end if; end $$
> CREATE FUNCTION
select late(1)
> ERROR 42P01
select late(0)
> ERROR 2F005

-- Arithmetic agrees with SQL at its limits
create function compute(a anyelement, symbol text, b anyelement) returns anyelement language plpgsql as $$ begin case symbol when '+', 'plus' then $0 := a + b; when '-' then $0 := a - b; when '*' then $0 := a * b; when '/' then $0 := a / b; when '%' then $0 := a % b; end case; return $0; end $$
> CREATE FUNCTION
select compute(-7, s, 2), compute(-7.50, s, 0.4), compute(999999999999999999.0, s, 0.007), compute(null, s, 1) from unnest('{plus,-,*,/,%}'::text[]) s
> -5|-7.10|999999999999999999.007|NULL
> -9|-7.90|999999999999999998.993|NULL
> -14|-3.000|6999999999999999.9930|NULL
> -3|-18.7500000000000000|142857142857142857000.000|NULL
> -1|-0.30|0.000|NULL
select compute(-2147483647, '-', 1), compute(-9223372036854775807 - 1, '%', -1::bigint), compute(1::float8, '/', 8::float8), compute('NaN', '+', 1.0)
> -2147483648|0|0.125|NaN
select compute(2147483647, '+', 1)
> ERROR 22003
select compute(-9223372036854775807 - 1, '/', -1::bigint)
> ERROR 22003
select compute(1e300::float8, '*', 1e300::float8)
> ERROR 22003
select compute(1e-300::float8, '*', 1e-300::float8)
> ERROR 22003
select compute(1.0, '%', 0.0)
> ERROR 22012
select compute(1, '?', 1)
> ERROR 20000
create function logic(a boolean, n integer) returns text language plpgsql as $$ begin return row(a and n > 0, n)::text || coalesce((not a or n > 0)::text, '?') || case when n = 0 then 'z' when 4 / n = 2 then 'two' else 'more' end || (n is distinct from 2) || (a is null); end $$
> CREATE FUNCTION
select logic(null, 0), logic(true, 2), logic(false, 4)
> (f,0)?ztruetrue|(t,2)truetwofalsefalse|(f,4)truemoretruefalse
do $$ declare n integer; begin n := id from stock; end $$
> ERROR 21000
do $$ declare n integer; begin n := 1, 2; end $$
> ERROR 42601

-- Loops
create function loops() returns text language plpgsql as $$ declare t text := ''; n integer := 0; begin <<rows>> for i in 1..4 loop for j in reverse 5..1 by 2 loop continue rows when j < i; exit rows when i = 4; t := t || i || j || ' '; end loop; end loop rows; while n < 3 loop declare fresh integer; begin n := n + coalesce(fresh, 1); fresh := 100; end; end loop; <<b>> begin loop exit b; end loop; n := 0; end; for i in 2147483646..2147483647 loop n := n + 1; end loop; for i in 1..0 loop end loop; return t || n || found; end $$
> CREATE FUNCTION
select loops()
> 15 13 11 25 23 35 33 5false
do $$ begin for i in 1..2 by 0 loop end loop; end $$
> ERROR 22023
do $$ begin for i in 1..null loop end loop; end $$
> ERROR 22004
create function slices(a integer[]) returns setof text language plpgsql as $$ declare n integer; part integer[]; t text[]; begin foreach n in array a loop return next n; end loop; foreach part slice 1 in array a loop return next part; end loop; foreach n, t in array array[(7, '{a}')::pair] loop return next n || t[1]; end loop; end $$
> CREATE FUNCTION
select slices('{{1,2},{3,null}}')
> 1
> 2
> 3
> NULL
> {1,2}
> {3,NULL}
> 7a
select slices('{}')
> ERROR 2202E
select slices(null)
> ERROR 22004
create function depth(n integer) returns integer language plpgsql as $$ begin if n < 2 then return n; elsif n = 2 then return 1; else return greatest(depth(n - 1), 0) + abs(depth(n - 2)); end if; end $$
> CREATE FUNCTION
select depth(10)
> 55

-- Records, fields and elements
create function shapes() returns setof text language plpgsql as $$ declare r record; begin for r in select 'x' as b loop return next r; end loop; select * into r from stock where false; return next r::text; r := row(1, '{b}')::pair; r.tags[2] := 'c'; return next pg_typeof(r) || r::text; for i in 1..2 loop execute (array['select 1 a, 2 b', 'select 3 b'])[i] into r; return next r.b + 0; end loop; end $$
> CREATE FUNCTION
select shapes()
> x
> (,,)
> pair(1,"{b,c}")
> 2
> 3
do $$ declare r record; begin r.a := 1; end $$
> ERROR 55000
do $$ declare r record; begin select 1 as a into r; perform r.b; end $$
> ERROR 42703
create function parts() returns text language plpgsql as $$ declare a integer[]; m integer[] := '{{1,2},{3,4}}'; p pair[]; j jsonb; begin a[3] := 1; a[1] := '5'; a[4:5] := array[8, 9]; m[2][1] := 0; p[1].tags[2] := 'z'; p[1].x := 4; j['a'][1] := '7'; return concat_ws(' ', a, m, p, j, m[1][2], a[9]); end $$
> CREATE FUNCTION
select parts()
> {5,NULL,1,8,9} {{1,2},{0,4}} {"(4,[2:2]={z})"} {"a": [null, 7]} 2
create function filled() returns text language plpgsql as $$ declare a integer[] := '{}'; b integer[]; begin for i in 1..40 loop a := a || i; end loop; b := a; a[2] := 0; a[41] := 1; a[43] := 2; a := array_append(a, a[40]); return concat_ws(' ', a[1:3], a[40:], b[1:3], cardinality(b)); end $$
> CREATE FUNCTION
select filled()
> {1,0,3} {40,1,NULL,2,40} {1,2,3} 40
do $$ declare a integer[]; begin a[null] := 1; end $$
> ERROR 22004
do $$ declare a integer; begin a[1] := 1; end $$
> ERROR 42804
do $$ declare a positive[]; begin a[1] := 0; end $$
> ERROR 23514

-- SQL statements
create function lookup(low integer, out label text, out cost integer) language plpgsql as $$ begin select into strict label, cost name, price from stock where id >= low; end $$
> CREATE FUNCTION
select * from lookup(3)
> plum|NULL
select * from lookup(1)
> ERROR P0003
select * from lookup(4)
> ERROR P0002
create function counts() returns text language plpgsql as $$ declare n bigint; s stock; t text; begin update stock set price = price where id < 3; get diagnostics n = row_count; t := n || ' ' || found; delete from stock where id = 9 returning * into s; t := t || found || s::text; execute 'select 1; select $1 + id from stock order by id' using 10 into n; t := t || n || found; get current diagnostics n := row_count; perform from stock; return t || n || found; end $$
> CREATE FUNCTION
select counts()
> 2 truefalse(,,)11false3true
do $$ begin select 1; end $$
> ERROR 42601
do $$ declare n integer; begin update stock set price = 0 returning id into n; end $$
> ERROR P0003
do $$ declare n integer; begin update stock set price = 0 into n; end $$
> ERROR 42601
do $$ begin execute null; end $$
> ERROR 22004
do $$ begin savepoint s; end $$
> ERROR 0A000
create function listing() returns table (n integer, t text) language plpgsql as $$ begin n := 0; return next; return query select id, name::text from stock order by id; return query execute 'select $1, $2' using 9, found::text; return; return next; end $$
> CREATE FUNCTION
select * from listing()
> 0|NULL
> 1|fig
> 2|pear
> 3|plum
> 9|true
create function mismatched(n integer) returns setof pair language plpgsql as $$ begin if n = 1 then return query select 1, 2 where false; elsif n = 2 then return next row(1); elsif n = 3 then return next 1; end if; return next null; end $$
> CREATE FUNCTION
select * from mismatched(0)
> NULL|NULL
select * from mismatched(1)
> ERROR 42804
select * from mismatched(2)
> ERROR 42804
select * from mismatched(3)
> ERROR 42804
create procedure twice(inout n integer, step integer, out note text) language plpgsql as $$ begin n := 2 * n + step; note := 'done'; end $$
> CREATE PROCEDURE
create function calls() returns text language plpgsql as $$ declare a integer := 1; t text; begin call twice(a, 1, t); call twice(note => t, step => 0, n => a); return t || a; end $$
> CREATE FUNCTION
select calls()
> done6
do $$ declare t text; begin call twice(1, 1, t); end $$
> ERROR 42601

-- Cursors
create function moves() returns text language plpgsql as $$ declare c scroll cursor (low integer, high integer) for select id from stock where id between low and high order by id; d refcursor; n integer; t text := ''; begin for r in c(high := 3, low := 2) loop t := t || r.id; end loop; open c(1, 3); fetch last from c into n; t := t || n; move backward 2 in c; fetch c into n; t := t || n; fetch relative 5 from c into n; t := t || found || c; close c; open d for execute 'select $1' using 8; fetch d into n; return t || n; end $$
> CREATE FUNCTION
select moves()
> 2332falsec8
do $$ declare c refcursor; begin close c; end $$
> ERROR 22004
do $$ declare c cursor for select 1; begin open c; open c; end $$
> ERROR 42P03
do $$ declare c cursor (a integer) for select a; begin open c; end $$
> ERROR 42601
do $$ declare c integer; begin close c; end $$
> ERROR 42804

-- Errors
create function caught(code text) returns text language plpgsql as $$ declare n integer := 0; d text; c text; begin begin insert into stock values (8); n := 1; raise 'at 100%% of % and %', n, null using errcode = code, detail = 'more', constraint = 'k'; exception when data_exception or sqlstate 'AB123' then get stacked diagnostics d = pg_exception_detail, c = constraint_name; return concat_ws('/', sqlstate, sqlerrm, n, d, c, (select count(*) from stock)); when unique_violation then raise; end; exception when others then return 'outer ' || sqlstate; end $$
> CREATE FUNCTION
select caught(c) from unnest('{division_by_zero,AB123,23505,40001,nonsense}'::text[]) c
> 22012/at 100% of 1 and <NULL>/1/more/k/3
> AB123/at 100% of 1 and <NULL>/1/more/k/3
> outer 23505
> outer 40001
> outer 42704
select caught('assert_failure')
> ERROR P0004
do $$ begin raise; end $$
> ERROR 0Z002
do $$ begin raise 'a' using message = 'b'; end $$
> ERROR 42601
do $$ begin raise sqlstate '40001'; end $$
> ERROR 40001
do $$ begin raise warning division_by_zero; raise info 'i'; raise debug 'd'; end $$
> DO
do $$ declare n integer := 1 / 0; begin exception when others then end $$
> ERROR 22012
create function inner_call(fails boolean) returns text language plpgsql as $$ declare t text; begin if fails then raise 'x'; end if; get diagnostics t = pg_context; return t; end $$
> CREATE FUNCTION
create function outer_call(fails boolean) returns text language plpgsql as E'declare t text; begin\nt := inner_call(fails); return t; exception when raise_exception then\nget stacked diagnostics t = pg_exception_context; return t; end'
> CREATE FUNCTION
select outer_call(false), outer_call(true)
> PL/pgSQL function inner_call(boolean) line 1 at GET DIAGNOSTICS\nPL/pgSQL function outer_call(boolean) line 2 at assignment|PL/pgSQL function inner_call(boolean) line 1 at RAISE\nPL/pgSQL function outer_call(boolean) line 2 at assignment

-- Settings
do $$ begin assert null, 'why'; end $$
> ERROR P0004
set plpgsql.check_asserts = off
> SET
do $$ begin assert 1 / 0 = 1; end $$
> DO
set plpgsql.extra_errors = 'nonsense'
> ERROR 22023
set plpgsql.extra_errors = 'all'
> SET
do $$ declare n integer; begin select id into n from stock; end $$
> ERROR P0003
do $$ declare n integer; begin select 1, 2 into n; end $$
> ERROR 42804
create function bad(n integer) returns void language plpgsql as $$ declare n integer; begin end $$
> ERROR 42712
reset plpgsql.extra_errors
> RESET
create function shown(k integer, w text) returns text language plpgsql as $$ #print_strict_params on begin select name into strict w from stock where name = w and id = k; exception when no_data_found then get stacked diagnostics w = pg_exception_detail; return w; end $$
> CREATE FUNCTION
select shown(null, 'o''c')
> parameters: k = NULL, w = 'o''c'

-- Triggers and transactions
create table notes (t text)
> CREATE TABLE
create function noted() returns trigger language plpgsql as $$ begin insert into notes values (concat_ws(' ', tg_name, tg_when, tg_level, tg_op, tg_relid::regclass, tg_table_name, tg_nargs, tg_argv[0], old.id, old is null, pg_typeof(new))); new.price := 1.239; return new; end $$
> CREATE FUNCTION
create trigger noting before insert on stock for each row execute function noted('first', 2)
> CREATE TRIGGER
insert into stock values (4) returning *
> 4|NULL|1.24
> INSERT 0 1
delete from notes returning *
> noting BEFORE ROW INSERT stock stock 2 first t stock
> DELETE 1
select noted()
> ERROR 0A000
do $$ declare c cursor for select id from stock order by id for update; begin for r in c loop insert into notes values (r.id); if r.id % 2 = 0 then commit and chain; else rollback; end if; end loop; end $$
> DO
select * from notes order by t
> 2
> 4
do $$ begin commit; exception when division_by_zero then end $$
> ERROR 2D000
-- A query without rows leaves nulls even in a field whose domain allows none.
create domain required_number as int not null
> CREATE DOMAIN
create table with_required (n required_number)
> CREATE TABLE
do $$ declare r with_required%rowtype; begin select * into r from with_required; for r in select * from with_required loop end loop; assert r.n is null; end $$
> DO
