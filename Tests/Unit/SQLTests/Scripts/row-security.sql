-- Row-level security, security barrier and security invoker views.
create role rs_owner
> CREATE ROLE
create role rs_ann
> CREATE ROLE
create role rs_bob
> CREATE ROLE
create role rs_staff role rs_bob
> CREATE ROLE
create role rs_all bypassrls
> CREATE ROLE
grant all on schema script to public
> GRANT
set session authorization rs_owner
> SET
create table docs (id int primary key, tenant text not null default current_user, level int check (level < 100), body text)
> CREATE TABLE
insert into docs values (1, 'rs_ann', 1, '10'), (2, 'rs_ann', 5, '20'), (3, 'rs_bob', 1, 'secret'), (4, 'rs_bob', 0, 'secret')
> INSERT 0 4
create index on docs (level)
> CREATE INDEX
create table clearance (name text primary key, level int)
> CREATE TABLE
insert into clearance values ('rs_ann', 3), ('rs_bob', 9)
> INSERT 0 2
create function spy(text) returns bool language plpgsql stable cost 0.001 as $$begin if $1 = 'secret' then raise 'leak'; end if; return true; end$$
> CREATE FUNCTION
grant all on docs to public
> GRANT
alter table docs enable row level security
> ALTER TABLE
select count(*), row_security_active('docs') from docs
> 4|f
-- Without a policy, nothing is allowed.
set session authorization rs_ann
> SET
select count(*), row_security_active('docs') from docs
> 0|t
insert into docs values (5)
> ERROR 42501
create policy mine on docs using (true)
> ERROR 42501
alter table docs disable row level security
> ERROR 42501
set session authorization rs_owner
> SET
create policy mine on docs using (tenant = current_user)
> CREATE POLICY
create policy mine on docs using (true)
> ERROR 42710
create policy bad on docs for insert using (true)
> ERROR 42601
create policy bad on docs for select with check (true)
> ERROR 42601
create policy bad on docs to rs_nobody using (true)
> ERROR 42704
create policy bad on docs using (level)
> ERROR 42804
create policy bad on docs using (max(level) > 1)
> ERROR 42803
create policy bad on docs using (missing)
> ERROR 42703
alter policy missing on docs using (true)
> ERROR 42704
drop policy missing on docs
> ERROR 42704
drop policy if exists missing on docs
> DROP POLICY
prepare ids as select id from docs order by id
> PREPARE
execute ids
> 1
> 2
> 3
> 4
set session authorization rs_ann
> SET
execute ids
> 1
> 2
select session_user, current_user, current_setting('role'), current_setting('is_superuser')
> rs_ann|rs_ann|none|off
set role rs_bob
> ERROR 42501
reset all
> RESET
set search_path = script
> SET
select session_user
> rs_ann
-- No expression sees a hidden row.
select id from docs where spy(body) and body::int > 0 and 1 / level >= 0 order by id
> 1
> 2
select id from docs where id = 3 and spy(body)
select sum(10 / level), max(body::int) from docs
> 12|20
select a.id, b.id from docs a join docs b on a.body::int = b.body::int and spy(b.body) order by 1
> 1|1
> 2|2
select n, (select count(*) from docs where level = n and spy(body)) from generate_series(0, 2) n
> 0|0
> 1|1
> 2|0
select n from generate_series(1, 4) n where exists (select from docs where id = n and spy(body)) order by n
> 1
> 2
select n, body from generate_series(2, 3) n left join docs on id = n and spy(body) order by n
> 2|20
> 3|NULL
select id from docs tablesample bernoulli (100) where spy(body) order by id
> 1
> 2
select id from (select * from docs) d where spy(body) order by id for update
> 1
> 2
update docs set level = level where spy(body) returning id
> 1
> 2
> UPDATE 2
delete from docs where not spy(body) or id = 3
> DELETE 0
-- A policy is checked before the constraints.
insert into docs values (3, 'rs_bob', 100)
> ERROR 42501
insert into docs values (3)
> ERROR 23505
insert into docs values (5) returning *
> 5|rs_ann|NULL|NULL
> INSERT 0 1
insert into docs select n, case when n < 150 then 'rs_ann' else 'rs_bob' end from generate_series(100, 150) n
> ERROR 42501
update docs set tenant = 'rs_bob' where id = 5
> ERROR 42501
insert into docs values (3) on conflict do nothing
> INSERT 0 0
insert into docs values (3) on conflict (id) do update set tenant = 'rs_ann'
> ERROR 42501
insert into docs values (5) on conflict (id) do update set tenant = 'rs_bob'
> ERROR 42501
insert into docs values (5) on conflict (id) do update set level = 2 returning *
> 5|rs_ann|2|NULL
> INSERT 0 1
merge into docs using (values (3), (5)) v (n) on id = n and spy(body) when matched then update set body = '50'
> MERGE 1
merge into docs using (values (5)) v (n) on id = n when matched then update set tenant = 'rs_bob'
> ERROR 42501
merge into docs using (values (6)) v (n) on id = n when not matched then insert values (n, 'rs_bob')
> ERROR 42501
begin
> BEGIN
declare c cursor for select id from docs where id = 5
> DECLARE CURSOR
fetch c
> 5
> FETCH 1
update docs set level = 3 where current of c returning id, level
> 5|3
> UPDATE 1
commit
> COMMIT
create materialized view copied as select id from docs
set row_security = off
> SET
execute ids
> ERROR 42501
set session authorization rs_all
> SET
execute ids
> 1
> 2
> 3
> 4
> 5
reset row_security
> RESET
reset session authorization
> RESET
refresh materialized view copied
> REFRESH MATERIALIZED VIEW
select * from copied order by id
> 1
> 2
> 5
drop materialized view copied
> DROP MATERIALIZED VIEW
-- Restrictive policies, roles and subqueries.
set session authorization rs_owner
> SET
create policy cleared on docs as restrictive using (level <= (select c.level from clearance c where name = current_user))
> CREATE POLICY
create policy staff on docs for select to rs_staff using (true)
> CREATE POLICY
set session authorization rs_ann
> SET
execute ids
> ERROR 42501
set session authorization rs_owner
> SET
grant select on clearance to public
> GRANT
set session authorization rs_ann
> SET
execute ids
> 1
> 5
update docs set level = 4 where id = 1
> ERROR 42501
insert into docs values (6, default, 3), (7, default, 2)
> INSERT 0 2
set session authorization rs_bob
> SET
execute ids
> 1
> 2
> 3
> 4
> 5
> 6
> 7
select id from docs order by id for share
> 3
> 4
with gone as (delete from docs where id in (4, 7) returning id) select * from gone
> 4
merge into docs using (values (1)) v (n) on id = n when matched then delete
> ERROR 42501
set session authorization rs_owner
> SET
alter policy staff on docs rename to readers
> ALTER POLICY
comment on policy readers on docs is 'all rows'
> COMMENT
alter table docs rename level to grade
> ALTER TABLE
select policyname, permissive, roles, cmd, qual, with_check from pg_policies where schemaname = 'script' order by 1
> cleared|RESTRICTIVE|{public}|ALL|(grade <= ( SELECT c.level\n   FROM clearance c\n  WHERE (c.name = CURRENT_USER)))|NULL
> mine|PERMISSIVE|{public}|ALL|(tenant = CURRENT_USER)|NULL
> readers|PERMISSIVE|{rs_staff}|SELECT|true|NULL
select polname, polcmd, pg_get_expr(polqual, polrelid), obj_description(oid, 'pg_policy') from pg_policy where polrelid = 'docs'::regclass and polpermissive order by 1
> mine|*|(tenant = CURRENT_USER)|NULL
> readers|r|true|all rows
alter table docs drop grade
> ERROR 2BP01
alter table docs alter grade type bigint
> ERROR 0A000
drop table clearance
> ERROR 2BP01
alter table clearance enable row level security
> ALTER TABLE
create policy circle on clearance using (exists (select from docs))
> CREATE POLICY
set session authorization rs_ann
> SET
execute ids
> ERROR 42P17
set session authorization rs_owner
> SET
drop table clearance cascade
> DROP TABLE
select policyname from pg_policies where schemaname = 'script' order by 1
> mine
> readers
-- Views.
create view as_owner as select * from docs
> CREATE VIEW
create view as_invoker with (security_invoker) as select * from docs
> CREATE VIEW
create view nested as select * from as_invoker
> CREATE VIEW
create view guarded with (security_barrier) as select id, body from docs where (select tenant) = 'rs_ann'
> CREATE VIEW
grant all on as_owner, as_invoker, nested, guarded to public
> GRANT
set session authorization rs_ann
> SET
select (select count(*) from as_owner), (select count(*) from as_invoker), (select count(*) from nested)
> 6|5|5
select id from guarded where spy(body) order by id
> 1
> 2
> 5
> 6
> 7
update guarded set body = body where spy(body) and id < 4 returning id
> 1
> 2
> UPDATE 2
delete from guarded where not spy(body)
> DELETE 0
update as_invoker set tenant = 'rs_bob'
> ERROR 42501
delete from as_invoker where id = 3
> DELETE 0
set session authorization rs_owner
> SET
alter table docs force row level security
> ALTER TABLE
select count(*) from as_owner
> 0
select relrowsecurity, relforcerowsecurity from pg_class where oid = 'docs'::regclass
> t|t
-- Foreign keys see all rows.
create table notes (doc int references docs on delete cascade, other int references docs)
> CREATE TABLE
insert into notes values (6, null), (3, 7)
> INSERT 0 2
alter table notes enable row level security, force row level security
> ALTER TABLE
set session authorization rs_ann
> SET
delete from docs where id = 6
> DELETE 1
delete from docs where id = 7
> ERROR 23503
reset session authorization
> RESET
select * from notes
> 3|7
analyze docs
> ANALYZE
-- A trigger's row is the one that is checked.
create function give() returns trigger language plpgsql as $$begin new.tenant = new.body; return new; end$$
> CREATE FUNCTION
create trigger give before insert or update on docs for each row execute function give()
> CREATE TRIGGER
set session authorization rs_ann
> SET
select count(*) from pg_stats where tablename = 'docs'
> 0
insert into docs values (8, 'rs_ann', 1, 'rs_bob')
> ERROR 42501
insert into docs values (8, 'rs_bob', 1, 'rs_ann')
> INSERT 0 1
update docs set body = 'rs_bob' where id = 8
> ERROR 42501
-- Only the policies of the named table apply to partitions.
set session authorization rs_owner
> SET
create table events (id int primary key, body text) partition by range (id)
> CREATE TABLE
create table early partition of events for values from (0) to (10)
> CREATE TABLE
create table late (body text, id int not null)
> CREATE TABLE
alter table events attach partition late default
> ALTER TABLE
insert into events values (1, 'a'), (2, 'secret'), (11, 'b'), (12, 'secret')
> INSERT 0 4
alter table events enable row level security
> ALTER TABLE
alter table early enable row level security
> ALTER TABLE
grant all on events, early to public
> GRANT
create policy open on events using ((select body) <> 'secret')
> CREATE POLICY
set session authorization rs_ann
> SET
select * from events where spy(body) order by id
> 1|a
> 11|b
select * from events where spy(body) and id = 10 + length(current_user) - 4
select count(*) from early
> 0
insert into events values (13, 'secret')
> ERROR 42501
insert into events values (12, 'c') on conflict (id) do update set body = 'c'
> ERROR 42501
insert into events values (11, 'c') on conflict (id) do update set body = 'secret'
> ERROR 42501
insert into events values (11, 'c') on conflict (id) do update set body = 'c' returning *
> 11|c
> INSERT 0 1
update events set id = 14, body = 'secret' where id = 1
> ERROR 42501
update events set id = id + 20 where spy(body) and id < 10 returning *
> 21|a
> UPDATE 1
delete from events
> DELETE 2
reset session authorization
> RESET
select * from events order by id
> 2|secret
> 12|secret
drop role rs_staff
> ERROR 2BP01
drop owned by rs_staff
> DROP OWNED
select policyname from pg_policies where tablename = 'docs'
> mine
deallocate ids
> DEALLOCATE
drop owned by rs_owner, rs_ann cascade
> DROP OWNED
drop role rs_owner, rs_ann, rs_bob, rs_staff, rs_all
> DROP ROLE
-- Without a permissive policy, the restrictive ones can neither recurse nor need a privilege.
create role rs_nobody
> CREATE ROLE
create table barred (a int)
> CREATE TABLE
create table unreadable (a int)
> CREATE TABLE
insert into barred values (1)
> INSERT 0 1
grant all on barred to rs_nobody
> GRANT
alter table barred enable row level security
> ALTER TABLE
create policy recursing on barred as restrictive using (a in (select a from barred))
> CREATE POLICY
create policy reading on barred as restrictive using (a in (select a from unreadable))
> CREATE POLICY
set role rs_nobody
> SET
select count(*) from barred
> 0
update barred set a = 2 where a = 1
> UPDATE 0
insert into barred values (1)
> ERROR 42501
reset role
> RESET
create policy everything on barred using (true)
> CREATE POLICY
set role rs_nobody
> SET
select count(*) from barred
> ERROR 42P17
reset role
> RESET
drop table barred, unreadable
> DROP TABLE
drop role rs_nobody
> DROP ROLE
