-- The detail of an error shows a row only if the current role can read the table that the statement names.
create role ed_client
> CREATE ROLE
create role ed_definer
> CREATE ROLE
grant usage, create on schema script to ed_client, ed_definer
> GRANT
create function shown(statement text) returns text language plpgsql as $$ declare detail text; begin execute statement; return 'no error'; exception when others then get stacked diagnostics detail = pg_exception_detail; return sqlstate || ' ' || (detail like '%secret%'); end $$
> CREATE FUNCTION
create function detail(statement text) returns text language plpgsql as $$ declare detail text; begin execute statement; return 'no error'; exception when others then get stacked diagnostics detail = pg_exception_detail; return detail; end $$
> CREATE FUNCTION
create table parts (k int, n int, v text) partition by list (k)
> CREATE TABLE
create table one partition of parts for values in (1)
> CREATE TABLE
create table two (v text, n int not null check (n > 0), k int)
> CREATE TABLE
alter table parts attach partition two for values in (2)
> ALTER TABLE
insert into parts values (1, 0, 'secret')
> INSERT 0 1
grant update (k, n) on parts to ed_client
> GRANT
grant select on two to ed_client
> GRANT
set role ed_client
> SET
select shown('update parts set k = 2')
> 23514 false
select shown('update parts set k = 2, n = null')
> 23502 false
reset role
> RESET
revoke select on two from ed_client
> REVOKE
grant select, insert on parts to ed_client
> GRANT
set role ed_client
> SET
select detail('update parts set k = 2')
> Failing row contains (2, 0, secret).
select detail('insert into parts values (2, null, ''new'')')
> Failing row contains (2, null, new).
reset role
> RESET
-- The policies of a partitioned table protect the rows in its partitions.
alter table parts enable row level security
> ALTER TABLE
create policy anything on parts using (true)
> CREATE POLICY
grant select on two to ed_client
> GRANT
set role ed_client
> SET
select shown('update parts set k = 2')
> 23514 false
reset role
> RESET
-- In a function with SECURITY DEFINER, the current role is its owner.
create table t (id int primary key, n int check (n > 0), v text unique, exclude (lower(v) with =))
> CREATE TABLE
create table referring (v text references t (v))
> CREATE TABLE
insert into t values (1, 1, 'secret'), (2, 2, 'other')
> INSERT 0 2
insert into referring values ('secret')
> INSERT 0 1
create view positive as select id, n from t where n < 10 with check option
> CREATE VIEW
create function defined(statement text) returns text security definer language sql as 'select shown(statement)'
> CREATE FUNCTION
alter function defined owner to ed_definer
> ALTER FUNCTION
grant update, delete on t, positive to ed_definer
> GRANT
select defined('update t set n = 0'), defined('update positive set n = 10'), defined('delete from t')
> 23514 false|44000 false|23503 false
select defined('update t set v = ''secret'''), defined('update t set v = case when random() < 2 then ''secret'' end')
> 23505 false|23505 false
grant select on t to ed_definer
> GRANT
set role ed_client
> SET
select defined('update t set n = 0 where id = 1'), defined('update positive set n = 10'), defined('delete from t')
> 23514 true|44000 true|23503 true
select defined('update t set v = ''secret'' where id = 2'), defined('update t set v = ''SECRET'' where id = 2')
> 23505 true|23P01 true
reset role
> RESET
drop owned by ed_client, ed_definer cascade
> DROP OWNED
drop role ed_client, ed_definer
> DROP ROLE
