-- Privileges on columns, and the attributes of roles.
create role cp_owner
> CREATE ROLE
create role cp_ann createrole
> CREATE ROLE
create role cp_bob replication connection limit 2
> CREATE ROLE
select rolreplication, rolbypassrls, rolconnlimit from pg_roles where rolname = 'cp_bob'
> t|f|2
alter role cp_bob connection limit -2
> ERROR 22023
grant all on schema script to public
> GRANT
set role cp_owner
> SET
create table staff (id int primary key, name text, pay int unique check (pay > 0), tags int[], twice int generated always as (pay * 2) stored)
> CREATE TABLE
insert into staff values (1, 'a', 10), (2, 'b', 20)
> INSERT 0 2
analyze staff
> ANALYZE
create view shown as select id, name as label, pay, pay + 1 as more from staff
> CREATE VIEW
grant select (id, name), insert (id, name), update (name, tags), references (id) on staff to cp_ann with grant option
> GRANT
grant select (id, more), update (label) on shown to cp_ann granted by current_user
> GRANT
grant delete (id) on staff to cp_ann
> ERROR 0LP01
grant select (missing) on staff to cp_ann
> ERROR 42703
grant usage (id) on schema script to cp_ann
> ERROR 0LP01
alter default privileges grant select (id) on tables to cp_ann
> ERROR 0LP01
set role cp_ann
> SET
create role cp_other bypassrls
> ERROR 42501
alter role cp_ann bypassrls
> ERROR 42501
alter role cp_bob login
> ERROR 42501
select id, name from staff order by id
> 1|a
> 2|b
select count(*) from staff
> 2
select id from staff where id = 1 for update
> 1
select * from staff
> ERROR 42501
select s from staff s
> ERROR 42501
select s.* from staff s
> ERROR 42501
select (s).pay from staff s
> ERROR 42501
select c from staff s (a, b, c)
> ERROR 42501
select id from staff where pay > 10
> ERROR 42501
select id from staff order by pay
> ERROR 42501
select count(*) from staff group by rollup (pay)
> ERROR 42501
select sum(id) over (order by pay) from staff
> ERROR 42501
select 1 from (select pay from staff) s
> ERROR 42501
select (select s.pay) from staff s
> ERROR 42501
select 1 from staff natural join (select 10 as pay) p
> ERROR 42501
select j from (staff join (select 1 as id) p using (id)) j
> ERROR 42501
select name from staff join (select 1 as id) p using (id)
> a
table staff
> ERROR 42501
insert into staff values (3, 'c') returning id
> 3
> INSERT 0 1
insert into staff values (4, 'd', 40)
> ERROR 42501
insert into staff (id) values (4) returning pay
> ERROR 42501
update staff set name = name || '!', tags[1] = 1 where id = 1
> UPDATE 1
update staff set pay = 1
> ERROR 42501
update staff set name = pay
> ERROR 42501
update staff set tags = tags
> ERROR 42501
delete from staff
> ERROR 42501
insert into staff values (1, 'x') on conflict (id) do update set name = excluded.name
> INSERT 0 1
insert into staff values (1, 'x') on conflict (id) do update set name = staff.pay
> ERROR 42501
insert into staff values (1, 'x') on conflict (id) do update set pay = 1
> ERROR 42501
insert into staff values (1, 'x') on conflict (pay) do nothing
> ERROR 42501
insert into staff values (1, 'x') on conflict on constraint staff_pay_key do nothing
> ERROR 42501
merge into staff using (values (1), (5)) v (n) on id = n when matched then update set name = 'm' when not matched then insert values (n)
> MERGE 2
merge into staff using (values (1)) v (n) on id = n when matched and pay > 1 then update set name = 'm'
> ERROR 42501
merge into staff using (values (1)) v (n) on id = n when matched then update set pay = 1
> ERROR 42501
merge into staff using (values (6)) v (n) on id = n when not matched then insert (id, pay) values (n, n)
> ERROR 42501
select id, more from shown where id = 1
> 1|11
select pay from shown
> ERROR 42501
update shown set label = more where id = 1 returning more
> 11
> UPDATE 1
update shown set label = pay
> ERROR 42501
update shown set pay = 1
> ERROR 42501
create view own as select pay from staff
> CREATE VIEW
select * from own
> ERROR 42501
create table refers (id int references staff)
> CREATE TABLE
alter table refers add pay int references staff (pay)
> ERROR 42501
select attname from pg_stats where tablename = 'staff' order by 1
> id
> name
select column_name from information_schema.columns where table_name = 'staff' order by 1
> id
> name
> tags
select has_table_privilege('staff', 'select'), has_any_column_privilege('staff', 'select'), has_column_privilege('staff', 'pay', 'select'), has_column_privilege('staff', 2::int2, 'update with grant option'), has_column_privilege('staff', 9::int2, 'select')
> f|t|f|t|NULL
select has_column_privilege('staff', 'missing', 'select')
> ERROR 42703
select has_column_privilege('staff', 'id', 'delete')
> ERROR 22023
grant select (name) on staff to cp_bob
> GRANT
grant select (pay) on staff to cp_bob
> ERROR 42501
grant select on staff to cp_bob
> ERROR 42501
set role cp_owner
> SET
select attname, attacl::text from pg_attribute where attrelid = 'staff'::regclass and attnum > 0 order by attnum
> id|{cp_ann=a*r*x*/cp_owner}
> name|{cp_ann=a*r*w*/cp_owner,cp_bob=r/cp_ann}
> pay|NULL
> tags|{cp_ann=w*/cp_owner}
> twice|NULL
select grantor, column_name, privilege_type, is_grantable from information_schema.column_privileges where table_name = 'staff' and grantee = 'cp_ann' order by 2, 3
> cp_owner|id|INSERT|YES
> cp_owner|id|REFERENCES|YES
> cp_owner|id|SELECT|YES
> cp_owner|name|INSERT|YES
> cp_owner|name|SELECT|YES
> cp_owner|name|UPDATE|YES
> cp_owner|tags|UPDATE|YES
revoke select (name) on staff from cp_ann
> ERROR 2BP01
begin
> BEGIN
revoke select on staff from cp_ann cascade
> REVOKE
select has_any_column_privilege('cp_ann', 'staff', 'select'), has_any_column_privilege('cp_bob', 'staff', 'select'), has_column_privilege('cp_ann', 'staff', 'name', 'update')
> f|f|t
rollback
> ROLLBACK
reset role
> RESET
drop role cp_bob
> ERROR 2BP01
alter table staff drop name cascade
> ALTER TABLE
alter group cp_owner add user cp_bob
> ALTER ROLE
select pg_has_role('cp_bob', 'cp_owner', 'member')
> t
drop role cp_bob
> DROP ROLE
drop owned by cp_owner, cp_ann cascade
> DROP OWNED
drop role cp_owner, cp_ann
> DROP ROLE
