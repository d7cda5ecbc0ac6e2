select 'a'::information_schema.sql_identifier, pg_typeof('a'::information_schema.sql_identifier), length(repeat('x', 70)::information_schema.sql_identifier)
> a|information_schema.sql_identifier|63
select 0::information_schema.cardinal_number + 1, 'b'::information_schema.character_data, 'YES'::varchar::information_schema.yes_or_no
> 1|b|YES
select '2020-01-01 00:00:00.126+00'::information_schema.time_stamp = '2020-01-01 00:00:00.13+00', '{a,b}'::information_schema.sql_identifier[]
> t|{a,b}
select (-1)::information_schema.cardinal_number
> ERROR 23514
select 'yes'::information_schema.yes_or_no
> ERROR 23514
select '{NO,OK}'::information_schema.yes_or_no[]
> ERROR 23514
select 'a'::sql_identifier
> ERROR 42704
select 'information_schema.yes_or_no'::regtype, 'information_schema.yes_or_no[]'::regtype, collation for ('a'::information_schema.character_data)
> information_schema.yes_or_no|information_schema.yes_or_no[]|"C"
select typname, format_type(typbasetype, typtypmod), typdefault from pg_type where typtype = 'd' and typnamespace = 'information_schema'::regnamespace order by 1
> cardinal_number|integer|NULL
> character_data|character varying|NULL
> sql_identifier|name|NULL
> time_stamp|timestamp(2) with time zone|CURRENT_TIMESTAMP(2)
> yes_or_no|character varying(3)|NULL
select constraint_name, domain_name from information_schema.domain_constraints where domain_schema = 'information_schema' order by 1
> cardinal_number_domain_check|cardinal_number
> yes_or_no_check|yes_or_no
select pg_get_constraintdef(oid) from pg_constraint where contypid = 'information_schema.cardinal_number'::regtype
> CHECK ((VALUE >= 0))
-- Definitions can use them.
create table listed (name information_schema.sql_identifier primary key, n information_schema.cardinal_number, at information_schema.time_stamp, check (n::information_schema.cardinal_number < 9))
> CREATE TABLE
insert into listed (name, n) values ('a', 1) returning at is not null
> t
> INSERT 0 1
insert into listed (name, n) values ('b', -1)
> ERROR 23514
create view answers as select name, 'NO'::information_schema.yes_or_no as answer from listed
> CREATE VIEW
select *, pg_typeof(answer) from answers
> a|NO|information_schema.yes_or_no
create domain small as information_schema.cardinal_number check (value < 5)
> CREATE DOMAIN
select (-1)::small
> ERROR 23514
create function doubled(n information_schema.cardinal_number) returns information_schema.cardinal_number language sql return n * 2
> CREATE FUNCTION
select doubled(2)
> 4
select doubled(-2)
> ERROR 23514
select column_name, data_type, domain_schema, domain_name from information_schema.columns where table_name = 'listed' order by ordinal_position
> name|name|information_schema|sql_identifier
> n|integer|information_schema|cardinal_number
> at|timestamp with time zone|information_schema|time_stamp
drop table listed cascade
> DROP TABLE
create role id_user
> CREATE ROLE
set role id_user
> SET
select 1::information_schema.cardinal_number
> 1
drop domain information_schema.cardinal_number cascade
> ERROR 42501
reset role
> RESET
drop role id_user
> DROP ROLE
