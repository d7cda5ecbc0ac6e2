-- temp_file_limit
select current_setting('temp_file_limit')
> -1
set temp_file_limit = 2048
> SET
select current_setting(name), setting, unit, context from pg_settings where name = 'temp_file_limit'
> 2MB|2048|kB|superuser
set temp_file_limit = -2
> ERROR 22023
set temp_file_limit = '1s'
> ERROR 22023
create role tl_ann
> CREATE ROLE
alter role tl_ann set temp_file_limit = '1GB'
> ALTER ROLE
set session authorization tl_ann
> SET
set temp_file_limit = -1
> ERROR 42501
reset temp_file_limit
> ERROR 42501
select set_config('temp_file_limit', '-1', true)
> ERROR 42501
alter role tl_ann reset temp_file_limit
> ERROR 42501
alter role tl_ann reset all
> ALTER ROLE
reset session authorization
> RESET
select setconfig from pg_db_role_setting where setrole = 'tl_ann'::regrole
> {temp_file_limit=1GB}
drop role tl_ann
> DROP ROLE
reset temp_file_limit
> RESET
-- The connection limit of a database
create database tl_shop connection limit 3
> CREATE DATABASE
select datconnlimit from pg_database where datname = 'tl_shop'
> 3
alter database tl_shop connection limit -2
> ERROR 22023
alter database tl_shop connection limit = 'many'
> ERROR 42601
alter database tl_shop with connection limit = 0
> ALTER DATABASE
alter database tl_shop is_template false
> ALTER DATABASE
select datconnlimit from pg_database where datname = 'tl_shop'
> 0
alter database tl_shop connection limit -1
> ALTER DATABASE
select datconnlimit from pg_database where datname = 'tl_shop'
> -1
drop database tl_shop
> DROP DATABASE
