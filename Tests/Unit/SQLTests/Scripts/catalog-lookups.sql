create table owner (id serial primary key, name text unique default 'x')
> CREATE TABLE
create table pet (id integer primary key, owner integer references owner, age integer check (age > 0))
> CREATE TABLE
create table pet_toy (name text)
> CREATE TABLE
create table "petXtoy" (name text)
> CREATE TABLE
comment on column pet.age is 'years'
> COMMENT
-- Queries that scan no system table that has keys. Tests/sql/test_system_tables.py checks their plans.
select attname from pg_attribute where attrelid = 'pet'::regclass and attnum > 0 order by attnum
> id
> owner
> age
select relname from pg_class where relname in ('pet', 'owner', 'pet', null, 'pg_class') order by 1
> owner
> pet
> pg_class
select relname from pg_class where 'pet'::text = relname or oid = 'pet'::regclass or (relname = 'owner'::varchar and relkind = 'r') order by 1
> owner
> pet
select relname from pg_class where oid = to_regclass('missing')
select relname from pg_class where oid = any (array(select conrelid from pg_constraint where confrelid = 'owner'::regclass))
> pet
select relname from pg_class where relname ~ '^(pet)$' collate "default" or relname ~ '^owner$' order by 1
> owner
> pet
select relname from pg_class where relname like 'pet\_toy'
> pet_toy
select count(*) from pg_attribute where attnum > 0 and attrelid = (select oid from pg_class where relname = 'pet')
> 3
select count(*) from pg_attribute where attnum > 0 and attrelid in (select oid from pg_class where relname = 'pet')
> 3
select relname, (select count(*) from pg_index where indrelid = c.oid) from pg_class c where relname in ('owner', 'pet', 'pet_toy') order by 1
> owner|2
> pet|1
> pet_toy|0
select relname from pg_class c where relname in ('owner', 'pet_toy') and not exists (select from pg_index where indrelid = c.oid)
> pet_toy
select n, attname from unnest('{pet,owner,pet}'::regclass[]) n, lateral (select attname from pg_attribute where attrelid = n order by attnum desc limit 1) a order by 2
> pet|age
> pet|age
> owner|name
select attname, typname, pg_get_expr(adbin, adrelid) from pg_attribute a left join pg_attrdef d on attrelid = adrelid and attnum = adnum join pg_type t on atttypid = t.oid join pg_class c on attrelid = c.oid join pg_namespace n on relnamespace = n.oid where relname = 'owner' and nspname = 'script' and attnum > 0 order by attnum
> id|int4|nextval('owner_id_seq'::regclass)
> name|text|'x'::text
select c2.relname, attname from (select * from pg_index i, unnest(i.indkey) k) x left join pg_class c on x.indrelid = c.oid left join pg_class c2 on x.indexrelid = c2.oid left join pg_attribute on attrelid = c.oid and attnum = k where c.relname = 'owner' order by 1
> owner_name_key|name
> owner_pkey|id
select attname, description from pg_attribute left join pg_description on objoid = attrelid and objsubid = attnum where attrelid = 'pet'::regclass and attnum > 0 order by 1
> age|years
> id|NULL
> owner|NULL
select relname from pg_class s join pg_depend on objid = s.oid where refobjid = 'owner'::regclass and relkind = 'S'
> owner_id_seq
select k.column_name, u.table_name from information_schema.table_constraints t join information_schema.key_column_usage k using (constraint_schema, constraint_name) join information_schema.constraint_column_usage u using (constraint_schema, constraint_name) where t.table_schema = 'script' and t.table_name = 'pet' order by 1
> id|pet
> owner|owner
-- Conditions from which no lookup follows
select relname from pg_class where relname like 'pet_toy' order by 1
> petXtoy
> pet_toy
select relname from pg_class where relname ~ '^(pet.toy|owner)$' order by 1
> owner
> petXtoy
> pet_toy
select relname from pg_class where relname ~* '^PET$'
> pet
select relname from pg_class where relname = 'owner' or relchecks = 1 and pg_table_is_visible(oid) order by 1
> owner
> pet
select relname from pg_class where relname::varchar(3) = 'pet' and relkind = 'r' order by 1
> pet
> petXtoy
> pet_toy
select count(*) > 0 from pg_class where oid = relfilenode and relname = all ('{}')
> t
select n, relname from unnest('{pet,none}'::text[]) n left join pg_class on relname = n where relname = 'pet' or relname is null order by 1
> none|NULL
> pet|pet
-- Parameters, and the transaction's own changes
prepare named (text) as select relkind from pg_class where relname = $1
> PREPARE
execute named ('pet')
> r
execute named ('pet_pkey')
> i
execute named (null)
begin
> BEGIN
alter table pet rename to animal
> ALTER TABLE
execute named ('pet')
execute named ('animal')
> r
rollback
> ROLLBACK
execute named ('animal')
deallocate named
> DEALLOCATE
-- More defaults than fit in a packed OID
create table wide (c0 int default 0, c1 int default 0, c2 int default 0, c3 int default 0, c4 int default 0, c5 int default 0, c6 int default 0, c7 int default 0, c8 int default 0, c9 int default 0, c10 int default 0, c11 int default 0, c12 int default 0, c13 int default 0, c14 int default 0, c15 int default 0, c16 int default 0, c17 int default 0, c18 int default 0, c19 int default 0, c20 int default 0, c21 int default 0, c22 int default 0, c23 int default 0, c24 int default 0, c25 int default 0, c26 int default 0, c27 int default 0, c28 int default 0, c29 int default 0, c30 int default 0, c31 int default 0, c32 int default 0, c33 int default 0, c34 int default 0, c35 int default 0, c36 int default 0, c37 int default 0, c38 int default 0, c39 int default 0, c40 int default 0, c41 int default 0, c42 int default 0, c43 int default 0, c44 int default 0, c45 int default 0, c46 int default 0, c47 int default 0, c48 int default 0, c49 int default 0, c50 int default 0, c51 int default 0, c52 int default 0, c53 int default 0, c54 int default 0, c55 int default 0, c56 int default 0, c57 int default 0, c58 int default 0, c59 int default 0, c60 int default 0, c61 int default 0, c62 int default 0, c63 int default 0, c64 int default 0, c65 int default 0)
> CREATE TABLE
create table wider (c0 int default 0, c1 int default 0, c2 int default 0, c3 int default 0, c4 int default 0, c5 int default 0, c6 int default 0, c7 int default 0, c8 int default 0, c9 int default 0, c10 int default 0, c11 int default 0, c12 int default 0, c13 int default 0, c14 int default 0, c15 int default 0, c16 int default 0, c17 int default 0, c18 int default 0, c19 int default 0, c20 int default 0, c21 int default 0, c22 int default 0, c23 int default 0, c24 int default 0, c25 int default 0, c26 int default 0, c27 int default 0, c28 int default 0, c29 int default 0, c30 int default 0, c31 int default 0, c32 int default 0, c33 int default 0, c34 int default 0, c35 int default 0, c36 int default 0, c37 int default 0, c38 int default 0, c39 int default 0, c40 int default 0, c41 int default 0, c42 int default 0, c43 int default 0, c44 int default 0, c45 int default 0, c46 int default 0, c47 int default 0, c48 int default 0, c49 int default 0, c50 int default 0, c51 int default 0, c52 int default 0, c53 int default 0, c54 int default 0, c55 int default 0, c56 int default 0, c57 int default 0, c58 int default 0, c59 int default 0, c60 int default 0, c61 int default 0, c62 int default 0, c63 int default 0, c64 int default 0, c65 int default 0)
> CREATE TABLE
select count(distinct d.oid), count(*) from pg_attrdef d join pg_depend on objid = d.oid and refobjid = adrelid and refobjsubid = adnum where adrelid in ('wide'::regclass, 'wider'::regclass)
> 132|132
select adrelid::regclass, adnum from pg_attrdef where oid = (select oid from pg_attrdef where adrelid = 'wider'::regclass and adnum = 66)
> wider|66
