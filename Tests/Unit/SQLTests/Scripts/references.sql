-- Definitions
create table p (id integer primary key, code text unique, a integer, b integer, unique (a, b))
> CREATE TABLE
create table bad (x integer references nothing)
> ERROR 42P01
create table bad (x integer references p (a))
> ERROR 42830
create table bad (x text references p)
> ERROR 42804
create table bad (x integer, foreign key (x) references p (a, b))
> ERROR 42830
create table c (id integer primary key, p_id bigint references p, code varchar(5) references p (code) on update cascade on delete set null)
> CREATE TABLE
select conname, pg_get_constraintdef(oid), confupdtype, confdeltype, conkey, confkey from pg_constraint where conrelid = 'c'::regclass and contype = 'f' order by 1
> c_code_fkey|FOREIGN KEY (code) REFERENCES p(code) ON UPDATE CASCADE ON DELETE SET NULL|c|n|{3}|{2}
> c_p_id_fkey|FOREIGN KEY (p_id) REFERENCES p(id)|a|a|{2}|{1}
select constraint_name, unique_constraint_name, update_rule, delete_rule from information_schema.referential_constraints where constraint_schema = 'script' order by 1
> c_code_fkey|p_code_key|CASCADE|SET NULL
> c_p_id_fkey|p_pkey|NO ACTION|NO ACTION
select constraint_name, column_name, position_in_unique_constraint from information_schema.key_column_usage where table_schema = 'script' and table_name = 'c' order by 1
> c_code_fkey|code|1
> c_p_id_fkey|p_id|1
> c_pkey|id|NULL
-- Checks and actions
insert into p values (1, 'x', 1, 1), (2, 'y', 1, 2), (3, 'z', null, null)
> INSERT 0 3
insert into c values (1, 1, 'y'), (2, null, 'z')
> INSERT 0 2
insert into c values (3, 4, null)
> ERROR 23503
insert into c values (3, 5000000000, null)
> ERROR 23503
update c set code = 'w'
> ERROR 23503
delete from p where id = 1
> ERROR 23503
update p set id = 10 where id = 1
> ERROR 23503
update p set a = 5 where id = 1
> UPDATE 1
update p set code = upper(code)
> UPDATE 3
delete from p where id = 3
> DELETE 1
select * from c order by id
> 1|1|Y
> 2|NULL|NULL
with gone as (delete from p where id = 1) insert into p values (1, 'again') returning id
> ERROR 23505
with new as (insert into p values (7) returning id) insert into c select 7, id from new
> INSERT 0 1
insert into c values (1, 9) on conflict (id) do update set p_id = excluded.p_id
> ERROR 23503
truncate p
> ERROR 0A000
drop table p
> ERROR 2BP01
alter table p drop constraint p_pkey
> ERROR 2BP01
alter table p drop column code
> ERROR 2BP01
-- Cascades through several tables, and within one
create table tree (id integer primary key, parent integer references tree on delete cascade on update cascade)
> CREATE TABLE
create table leaf (tree_id integer default 1 references tree on delete set default on update restrict)
> CREATE TABLE
insert into tree values (3, 2), (2, 1), (1, null), (4, 3), (5, 1), (6, 6)
> INSERT 0 6
insert into leaf values (4), (5)
> INSERT 0 2
update tree set id = 20 where id = 2
> UPDATE 1
update tree set id = 50 where id = 5
> ERROR 23503
delete from tree where id = 20
> DELETE 1
select * from tree order by id
> 1|NULL
> 5|1
> 6|6
select * from leaf order by 1
> 1
> 5
delete from tree where id = 1
> ERROR 23503
delete from tree where id = 6
> DELETE 1
-- Composite keys
create table simple (a integer, b integer, foreign key (b, a) references p (b, a))
> CREATE TABLE
create table whole (a integer, b integer, foreign key (a, b) references p (a, b) match full on update set null)
> CREATE TABLE
insert into simple values (1, 2), (99, null)
> INSERT 0 2
insert into simple values (2, 1)
> ERROR 23503
insert into whole values (1, 2), (null, null)
> INSERT 0 2
insert into whole values (1, null)
> ERROR 23503
delete from simple
> DELETE 2
update p set b = 3 where b = 2
> UPDATE 1
select * from whole
> NULL|NULL
> NULL|NULL
-- Deferred checks
create table d (p_id integer constraint later references p deferrable initially deferred)
> CREATE TABLE
begin
> BEGIN
insert into d values (50)
> INSERT 0 1
insert into p values (50)
> INSERT 0 1
commit
> COMMIT
begin
> BEGIN
insert into d values (51)
> INSERT 0 1
commit
> ERROR 23503
begin
> BEGIN
insert into d values (52)
> INSERT 0 1
delete from d where p_id = 52
> DELETE 1
delete from p where id = 50
> DELETE 1
insert into p values (50)
> INSERT 0 1
commit
> COMMIT
begin
> BEGIN
savepoint s
> SAVEPOINT
insert into d values (53)
> INSERT 0 1
rollback to s
> ROLLBACK
commit
> COMMIT
begin
> BEGIN
insert into d values (54)
> INSERT 0 1
set constraints later immediate
> ERROR 23503
rollback
> ROLLBACK
begin
> BEGIN
set constraints all immediate
> SET CONSTRAINTS
insert into d values (55)
> ERROR 23503
rollback
> ROLLBACK
begin
> BEGIN
set constraints c_p_id_fkey deferred
> ERROR 42809
rollback
> ROLLBACK
insert into d values (56)
> ERROR 23503
select * from d
> 50
-- Existing rows
create table e (x integer)
> CREATE TABLE
insert into e values (2), (99)
> INSERT 0 2
alter table e add foreign key (x) references p
> ERROR 23503
alter table e add constraint e_x foreign key (x) references p not valid
> ALTER TABLE
insert into e values (98)
> ERROR 23503
alter table e validate constraint e_x
> ERROR 23503
alter table e alter column x type text, validate constraint e_x
> ERROR 42804
delete from e where x = 99
> DELETE 1
alter table e validate constraint e_x
> ALTER TABLE
alter table p alter column id type bigint
> ALTER TABLE
insert into e values (98)
> ERROR 23503
alter table e alter column x type text
> ERROR 42804
alter table e drop constraint e_x
> ALTER TABLE
insert into e values (98)
> INSERT 0 1
truncate p cascade
> TRUNCATE TABLE
select (select count(*) from c), (select count(*) from d), (select count(*) from e)
> 0|0|2
drop table p cascade
> DROP TABLE
insert into c values (1, 1, 'free')
> INSERT 0 1
