-- Mistakes in a declaration.
create function bad() returns int as 'select 1'
> ERROR 42P13
create function bad() returns int language sql
> ERROR 42P13
create function bad() language sql as 'select 1'
> ERROR 42P13
create function bad() returns int language cobol as ''
> ERROR 42704
create function bad(a int, a int) returns int return 1
> ERROR 42P13
create function bad(a int default 1, b int) returns int return 1
> ERROR 42P13
create function bad(out a int default 1) return 1
> ERROR 42P13
create function bad(a int default true) returns int return 1
> ERROR 42804
create function bad(variadic a int) returns int return 1
> ERROR 42P13
create function bad(out a int, out b int) returns int return 1
> ERROR 42P13
create function bad(int) returns anyelement language sql as 'select 1'
> ERROR 42P13
create function bad(anyelement) returns int return 1
> ERROR 42P13
create function bad(record) returns int return 1
> ERROR 42P13
create function bad() returns trigger language sql as ''
> ERROR 42P13
create function bad() returns int stable volatile return 1
> ERROR 42601
create function bad() returns int rows 5 return 1
> ERROR 22023
create function bad() returns int cost 0 return 1
> ERROR 22023
create function bad() returns int set work_mem = 'much' return 1
> ERROR 22023
create procedure bad() strict language sql as ''
> ERROR 42P13
create procedure bad() begin atomic create table t (a int); end
> ERROR 0A000
create function bad() returns int language sql as 'select missing'
> ERROR 42703
set check_function_bodies = off
> SET
create function bad() returns int return missing
> ERROR 42703
create function bad() returns int language sql as 'select missing'
> CREATE FUNCTION
reset check_function_bodies
> RESET
select bad()
> ERROR 42703
drop routine bad
> DROP ROUTINE
-- Replacement and attributes.
create table stock (id int primary key, name varchar(9), spare int)
> CREATE TABLE
create function twice(n stock.id%type, extra int default 0) returns int immutable strict language sql as 'select 2 * n + extra'
> CREATE FUNCTION
create function twice(int, int) returns int return 1
> ERROR 42723
create or replace function twice(n int, extra int default 0) returns bigint return 1
> ERROR 42P13
create or replace function twice(m int, extra int default 0) returns int return 1
> ERROR 42P13
create or replace function twice(n int, extra int) returns int return 1
> ERROR 42P13
create or replace procedure twice(n int, extra int default 0) language sql as ''
> ERROR 42809
alter function twice cost 2.5 parallel safe security definer set search_path = script, "A b" set timezone = 'UTC'
> ALTER FUNCTION
comment on function twice(int, int) is 'doubles'
> COMMENT
select pg_get_functiondef(oid), obj_description(oid, 'pg_proc'), proconfig, proargtypes, proargnames, pronargdefaults, pg_get_expr(proargdefaults, 0), proacl from pg_proc where proname = 'twice'
> CREATE OR REPLACE FUNCTION script.twice(n integer, extra integer DEFAULT 0)\n RETURNS integer\n LANGUAGE sql\n IMMUTABLE PARALLEL SAFE STRICT SECURITY DEFINER COST 2.5\n SET search_path TO 'script', 'A b'\n SET "TimeZone" TO 'UTC'\nAS $function$select 2 * n + extra$function$\n|doubles|{"search_path=script, \"A b\"",TimeZone=UTC}|23 23|{n,extra}|1|0|NULL
alter routine twice(int, int) reset all security invoker
> ALTER ROUTINE
select proconfig, prosecdef, oid::regproc, oid::regprocedure, pg_function_is_visible(oid) from pg_proc where oid = 'twice(int,int)'::regprocedure
> NULL|f|twice|twice(integer,integer)|t
create function listing(a char, variadic b text[] default '{}') returns table (c int, "D" stock) language sql as 'select 1, null::stock'
> CREATE FUNCTION
select pg_get_function_arguments(oid), pg_get_function_identity_arguments(oid), pg_get_function_result(oid), proargmodes, prorows, provariadic from pg_proc where proname = 'listing'
> a character, VARIADIC b text[] DEFAULT '{}'::text[]|a character, VARIADIC b text[]|TABLE(c integer, "D" stock)|{i,v,t,t}|1000|25
select routine_name, routine_type, data_type, is_deterministic, external_language from information_schema.routines where routine_schema = 'script' order by 1
> listing|FUNCTION|record|NO|SQL
> twice|FUNCTION|integer|YES|SQL
select parameter_name, parameter_mode, data_type, udt_name, parameter_default from information_schema.parameters where specific_name like 'listing%' order by ordinal_position
> a|IN|character|bpchar|NULL
> b|IN|ARRAY|_text|'{}'::text[]
> c|OUT|integer|int4|NULL
> D|OUT|USER-DEFINED|stock|NULL
drop procedure listing(char, text[])
> ERROR 42809
drop function listing(int)
> ERROR 42883
drop function if exists listing(int), missing, nowhere.f(), listing(missing)
> DROP FUNCTION
drop table stock
> ERROR 2BP01
drop function listing
> DROP FUNCTION
create function schemas() returns setof pg_namespace language sql as 'select * from pg_namespace'
> CREATE FUNCTION
select nspname from schemas() where nspname = 'script'
> script
-- Stored calls follow their function.
insert into stock values (1, 'a')
> INSERT 0 1
alter table stock add code int default twice(4) check (twice(extra => 1, n => code) < 100)
> ALTER TABLE
create unique index by_twice on stock (twice(id % 5))
> CREATE INDEX
create view doubled as select twice(id) as d from stock
> CREATE VIEW
alter function twice rename to duplicate
> ALTER FUNCTION
create function twice(int) returns int return -1
> CREATE FUNCTION
create index on stock (twice(id)) where twice(id) < random()
> ERROR 42P17
insert into stock values (2, 'b') returning code
> 8
> INSERT 0 1
insert into stock values (7, 'c')
> ERROR 23505
insert into stock values (3, 'c', null, 50)
> ERROR 23514
select * from doubled order by 1
> 2
> 4
select id from stock where duplicate(id % 5) = 4
> 2
select pg_get_indexdef('by_twice'::regclass), pg_get_constraintdef(oid) from pg_constraint where conname = 'stock_code_check'
> CREATE UNIQUE INDEX by_twice ON script.stock USING btree (duplicate((id % 5)))|CHECK ((duplicate(extra => 1, n => code) < 100))
select classid::regclass::text from pg_depend where refobjid = 'duplicate'::regproc order by 1
> pg_attrdef
> pg_class
> pg_constraint
> pg_rewrite
drop function duplicate
> ERROR 2BP01
drop function duplicate cascade
> DROP FUNCTION
insert into stock values (7, 'c') returning code
> NULL
> INSERT 0 1
select * from doubled
> ERROR 42P01
prepare again as select twice(1)
> PREPARE
execute again
> -1
begin
> BEGIN
create or replace function twice(int) returns int return -2
> CREATE FUNCTION
execute again
> -2
rollback
> ROLLBACK
execute again
> -1
-- A view keeps the columns that a function's result had.
create function everything() returns setof stock language sql as 'select * from stock'
> CREATE FUNCTION
create view all_stock as select * from everything()
> CREATE VIEW
alter table stock add later int
> ALTER TABLE
select * from all_stock where id = 1
> 1|a|NULL|8
alter table stock drop spare
> ERROR 2BP01
drop function everything cascade
> DROP FUNCTION
-- The names in a standard body keep their meaning.
create procedure nothing() begin atomic end
> CREATE PROCEDURE
call nothing()
> CALL
create function qualified(n int) returns int return (select qualified.n + n from (select 1 as n) one)
> CREATE FUNCTION
alter function qualified rename to requalified
> ALTER FUNCTION
select requalified(10), pg_get_function_sqlbody('requalified'::regproc) like '%requalified.n + one.n%'
> 11|t
create function misqualified(n int) returns int return qualified.n
> ERROR 42P01
drop function requalified
> DROP FUNCTION
create function restock(key int) returns bigint begin atomic insert into stock (id, name) values (key, 'new'); update stock set code = twice(stock.id) where id = key; return (select count(name) from stock); end
> CREATE FUNCTION
alter table stock rename to goods
> ALTER TABLE
alter function twice rename to minus
> ALTER FUNCTION
set search_path = pg_catalog
> SET
select script.restock(10)
> 4
set search_path = script
> SET
select name, code from goods where id = 10
> new|-1
alter table goods drop spare
> ALTER TABLE
alter table goods drop name
> ERROR 2BP01
alter table goods alter name type text
> ERROR 0A000
drop function minus
> ERROR 2BP01
drop table goods cascade
> DROP TABLE
select restock(1)
> ERROR 42883
-- Privileges.
create role routine_user
> CREATE ROLE
grant usage, create on schema script to routine_user
> GRANT
create view through as select minus(1)
> CREATE VIEW
create table guarded (a int default minus(1))
> CREATE TABLE
grant all on through, guarded to routine_user
> GRANT
revoke execute on all functions in schema script from public
> REVOKE
alter default privileges revoke execute on functions from public
> ALTER DEFAULT PRIVILEGES
create function hidden() returns int immutable return 1
> CREATE FUNCTION
alter default privileges grant execute on functions to public
> ALTER DEFAULT PRIVILEGES
select count(*) from pg_default_acl where defaclobjtype = 'f'
> 0
grant select on function hidden to routine_user
> ERROR 0LP01
set role routine_user
> SET
select has_function_privilege('minus(int)', 'execute'), has_function_privilege('nothing()', 'execute'), has_function_privilege('now()', 'execute')
> f|t|t
select hidden()
> ERROR 42501
select * from through
> ERROR 42501
insert into guarded default values
> ERROR 42501
insert into guarded values (1)
> INSERT 0 1
drop function hidden
> ERROR 42501
create or replace function hidden() returns int return 2
> ERROR 42501
create function mine() returns int leakproof return 1
> ERROR 42501
create function mine() returns name security definer return current_user
> CREATE FUNCTION
reset role
> RESET
grant execute on function minus(int) to routine_user
> GRANT
select mine(), has_function_privilege('routine_user', 'minus(int)', 'execute')
> routine_user|t
select routine_name, is_grantable from information_schema.routine_privileges where grantee = 'routine_user' order by 1
> mine|YES
> minus|NO
reassign owned by routine_user to current_user
> REASSIGN OWNED
select mine() = current_user
> t
alter function mine owner to routine_user
> ALTER FUNCTION
drop role routine_user
> ERROR 2BP01
drop owned by routine_user
> DROP OWNED
drop role routine_user
> DROP ROLE
select mine()
> ERROR 42883
