create role staff createdb createrole noinherit
create role ann login replication bypassrls connection limit 3 valid until '2040-01-01 00:00+00' password 'SCRAM-SHA-256$4096:c2FsdA==$AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=:AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA='
grant staff to ann with admin option
comment on role ann is 'role'
alter role ann in database filestore set work_mem = '8MB'
comment on database filestore is 'database'
create table t (k int primary key, owner name)
create table members (member name)
create function f() returns int return 1
grant select, update (owner) on t to staff with grant option
grant delete, truncate on members to public
grant execute on function f to ann
grant create on schema public to staff
grant create on database filestore to staff
alter default privileges in schema public grant insert, references, trigger on tables to ann
alter default privileges grant usage on sequences to ann
alter default privileges grant execute on functions to ann
alter default privileges grant usage on schemas to ann
-- Row-level security
alter table t enable row level security, force row level security
create policy a on t to staff using (owner = current_user) with check (k > f())
create policy b on t as restrictive for select using (owner in (select member from members))
create policy c on t for insert with check (true)
create policy d on t for update using (true)
create policy e on t for delete using (false)
comment on policy a on t is 'policy'
