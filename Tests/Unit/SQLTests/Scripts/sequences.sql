-- Sequences and the session's values.
create sequence s
> CREATE SEQUENCE
create sequence other
> CREATE SEQUENCE
select nextval('s')
> 1
select setval('s', 50)
> 50
select lastval()
> 50
select setval('other', 7)
> 7
select lastval()
> 50
select setval('s', 60, false)
> 60
select lastval()
> 50
drop sequence s
> DROP SEQUENCE
select lastval()
> ERROR 55000
-- A default can refer to a sequence of its own table.
create table doc (first int default pg_typeof('doc_id_seq'::regclass)::oid::int, id serial, root int default currval('doc_id_seq'))
> CREATE TABLE
insert into doc default values returning id, root
> 1|1
> INSERT 0 1
-- A change of the definition applies at once, and must fit the current value.
create sequence cached cache 10
> CREATE SEQUENCE
select nextval('cached')
> 1
alter sequence cached increment 100
> ALTER SEQUENCE
select nextval('cached')
> 110
alter sequence cached maxvalue 5
> ERROR 22023
alter sequence cached maxvalue 5 restart
> ALTER SEQUENCE
-- A statement takes the values of all its rows at once, across cycles and up to the limit.
create sequence ring increment -2 minvalue 1 maxvalue 5 start 3 cycle
> CREATE SEQUENCE
select array_agg(nextval('ring')) from generate_series(1, 7)
> {3,1,5,3,1,5,3}
select last_value, is_called from ring
> 3|t
alter sequence ring no cycle
> ALTER SEQUENCE
select nextval('ring') from generate_series(1, 2)
> ERROR 2200H
select last_value from ring
> 1
drop sequence ring
> DROP SEQUENCE
create sequence bad as nothing
> ERROR 42704
create sequence bad as text
> ERROR 22023
create sequence bad sequence name x
> ERROR 42601
-- A sequence that belongs to a column follows its table.
create table t (id int generated always as identity, n serial, k int)
> CREATE TABLE
alter sequence t_id_seq owned by none
> ERROR 0A000
alter sequence t_id_seq owned by t.k
> ERROR 0A000
create schema script_other
> CREATE SCHEMA
create role keeper
> CREATE ROLE
alter sequence t_n_seq set schema script_other
> ERROR 0A000
alter sequence t_n_seq owner to keeper
> ERROR 0A000
alter sequence t_n_seq owner to current_user
> ALTER SEQUENCE
create sequence script_other.far owned by t.k
> ERROR 55000
alter sequence other owner to keeper
> ALTER SEQUENCE
alter sequence other owned by t.k
> ERROR 55000
alter table t set schema script_other
> ALTER TABLE
select pg_get_serial_sequence('script_other.t', 'n')
> script_other.t_n_seq
alter sequence script_other.t_n_seq owned by none
> ALTER SEQUENCE
alter sequence script_other.t_n_seq set schema script
> ALTER SEQUENCE
drop schema script_other cascade
> DROP SCHEMA
drop sequence other
> DROP SEQUENCE
drop role keeper
> DROP ROLE

-- A rollback undoes a new definition together with the values that were taken by it.
create sequence undone
> CREATE SEQUENCE
select nextval('undone'), nextval('undone')
> 1|2
begin
> BEGIN
alter sequence undone increment -1
> ALTER SEQUENCE
select nextval('undone')
> 1
rollback
> ROLLBACK
select nextval('undone')
> 3
begin
> BEGIN
alter sequence undone increment 10
> ALTER SEQUENCE
select nextval('undone')
> 13
savepoint s
> SAVEPOINT
alter sequence undone increment 100
> ALTER SEQUENCE
select nextval('undone')
> 113
select setval('undone', 1)
> 1
rollback to s
> ROLLBACK
select nextval('undone')
> 23
commit
> COMMIT
select last_value, is_called from undone
> 23|t
select setval('undone', 50, false)
> 50
alter sequence undone start 7
> ALTER SEQUENCE
select last_value, is_called from undone
> 50|f
select nextval('undone')
> 50
create table undone_ids (id int generated always as identity)
> CREATE TABLE
insert into undone_ids values (default), (default) returning id
> 1
> 2
> INSERT 0 2
begin
> BEGIN
alter table undone_ids alter id set increment -1
> ALTER TABLE
insert into undone_ids default values returning id
> 1
> INSERT 0 1
rollback
> ROLLBACK
insert into undone_ids default values returning id
> 3
> INSERT 0 1
create temporary sequence undone_here
> CREATE SEQUENCE
select nextval('undone_here'), nextval('undone_here')
> 1|2
begin
> BEGIN
alter sequence undone_here increment -1
> ALTER SEQUENCE
select nextval('undone_here')
> 1
rollback
> ROLLBACK
select nextval('undone_here')
> 3
alter sequence undone_here increment 5
> ALTER SEQUENCE
select nextval('undone_here')
> 8
