-- A role cannot give a grant option to a role on which its own option depends.
create role gc_ann
> CREATE ROLE
create role gc_bob
> CREATE ROLE
create role gc_cat
> CREATE ROLE
grant usage on schema script to public
> GRANT
create table t (a int, b int)
> CREATE TABLE
create sequence s
> CREATE SEQUENCE
grant select, insert on t to gc_ann with grant option
> GRANT
grant update (a) on t to gc_ann with grant option
> GRANT
grant update on s to gc_ann with grant option
> GRANT
set role gc_ann
> SET
grant all on s to gc_ann with grant option
> ERROR 0LP01
grant select on t to gc_ann with grant option
> ERROR 0LP01
grant select on t to gc_ann
> GRANT
grant select, insert on t to gc_bob with grant option
> GRANT
grant update (a) on t to gc_bob with grant option
> GRANT
-- An option on a column has to come from an option on that column.
grant select (a) on t to gc_bob with grant option
> ERROR 0LP01
grant select (a) on t to gc_bob
> GRANT
set role gc_bob
> SET
grant select on t to gc_cat, gc_ann with grant option
> ERROR 0LP01
grant update (a) on t to gc_ann with grant option
> ERROR 0LP01
grant select on t to gc_cat with grant option
> GRANT
set role gc_cat
> SET
grant select on t to gc_ann with grant option
> ERROR 0LP01
-- Another source of the option allows the grant.
reset role
> RESET
grant select on t to gc_bob with grant option
> GRANT
set role gc_bob
> SET
grant select on t to gc_ann with grant option
> GRANT
grant select, insert on t to gc_ann with grant option
> ERROR 0LP01
-- So does a role whose privileges the grantor inherits.
reset role
> RESET
grant insert on t to gc_cat with grant option
> GRANT
grant gc_cat to gc_bob
> GRANT ROLE
set role gc_bob
> SET
grant insert on t to gc_ann with grant option
> GRANT
reset role
> RESET
select has_table_privilege('gc_cat', 't', 'select with grant option'), has_column_privilege('gc_bob', 't', 'a', 'update with grant option')
> t|t
drop table t
> DROP TABLE
drop sequence s
> DROP SEQUENCE
drop role gc_ann, gc_bob, gc_cat
> DROP ROLE
