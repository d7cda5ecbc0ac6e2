-- Words that PostgreSQL 16 and 17 have reserved are ordinary names, also in stored text.
create domain json_table as int
> CREATE DOMAIN
create function json_value(json int) returns json_table language sql immutable as 'select (json + 1)::json_table'
> CREATE FUNCTION
create function merge_action() returns int language sql immutable return json_value(1)
> CREATE FUNCTION
create table logins (id int primary key, system_user int default merge_action() check (json_value(system_user) < 9), without time)
> CREATE TABLE
create index on logins (json_value(system_user)) where system_user > 0
> CREATE INDEX
insert into logins (id) values (1)
> INSERT 0 1
insert into logins (id, SYSTEM_USER) values (2, 8)
> ERROR 23514
create view seen as select system_user, Json_Value(system_user) from logins
> CREATE VIEW
select system_user, json_value from seen
> 2|3
create function json_query(system_user int) returns int language plpgsql as $$ declare json_array json_table; begin execute 'select system_user from seen' into json_array; return json_value(system_user) + json_array; end $$
> CREATE FUNCTION
select json_query(10)
> 13
select json_object('{a,1}'), json '[1]', quote_ident('system_user'), quote_ident('json')
> {"a" : "1"}|[1]|system_user|json
select format json from (select 1 format) source
> 1
-- The scanner is that of 15.
select E'a\vb\\v\\\v' = 'avb\v\v'
> t
select '12:00'::time without /* comment */ time zone
> 12:00:00
select $1a
> ERROR 42601
create table parts (a int) partition by json (a)
> ERROR 22023
alter domain json_table add unique (a)
> ERROR 42601
