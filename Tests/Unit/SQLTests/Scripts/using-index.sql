-- A unique constraint takes over an index
create table t (id integer, code text, size integer constraint positive check (size > 0), note text)
> CREATE TABLE
insert into t values (2, 'b', 1, null), (1, 'a', 2, 'x'), (null, 'c', 3, 'y')
> INSERT 0 3
create unique index by_code on t (code) include (note)
> CREATE INDEX
comment on index by_code is 'kept'
> COMMENT
create table before as select 'by_code'::regclass::oid::bigint as index
begin
> BEGIN
alter table t add constraint undone unique using index by_code
> ALTER TABLE
rollback
> ROLLBACK
alter table t add constraint t_code unique using index by_code
> ALTER TABLE
select pg_get_constraintdef(oid), conindid::bigint = index, obj_description(conindid, 'pg_class') from pg_constraint, before where conname = 't_code'
> UNIQUE (code) INCLUDE (note)|t|kept
select to_regclass('by_code'), to_regclass('undone')
> NULL|NULL
insert into t values (5, 'a')
> ERROR 23505
insert into t values (5, 'a') on conflict on constraint t_code do nothing
> INSERT 0 0
drop index t_code
> ERROR 2BP01
create unique index by_note on t (note collate "default" text_ops) nulls not distinct
> CREATE INDEX
alter table t add unique using index by_note
> ALTER TABLE
select pg_get_constraintdef(oid) from pg_constraint where conname = 'by_note'
> UNIQUE NULLS NOT DISTINCT (note)
alter table t drop constraint by_note
> ALTER TABLE
select to_regclass('by_note')
> NULL
-- Indexes that do not qualify
create unique index elsewhere on before (index)
> CREATE INDEX
create index plain on t (id)
> CREATE INDEX
create unique index computed on t (lower(code))
> CREATE INDEX
create unique index partial on t (id) where size > 1
> CREATE INDEX
create unique index descending on t (code, id desc nulls last)
> CREATE INDEX
create unique index nulls_first on t (id nulls first)
> CREATE INDEX
create unique index patterns on t (code text_pattern_ops)
> CREATE INDEX
create unique index collated on t (code collate "C")
> CREATE INDEX
create unique index by_id on t (id) include (size)
> CREATE INDEX
alter table t add unique using index missing
> ERROR 42704
alter table t add unique using index before
> ERROR 42809
alter table t add unique using index t_code
> ERROR 55000
alter table t add unique using index elsewhere
> ERROR 55000
alter table t add unique using index plain
> ERROR 42809
alter table t add unique using index computed
> ERROR 42809
alter table t add unique using index partial
> ERROR 42809
alter table t add unique using index descending
> ERROR 42809
alter table t add unique using index nulls_first
> ERROR 42809
alter table t add unique using index patterns
> ERROR 42809
alter table t add unique using index collated
> ERROR 42809
alter table t add constraint plain unique using index by_id
> ERROR 42P07
alter table t add unique using index by_id not valid
> ERROR 0A000
create table u (id integer, unique using index by_id)
> ERROR 0A000
-- A primary key, on an index that a foreign key uses
drop index nulls_first
> DROP INDEX
create table child (parent integer references t (id) on delete cascade)
> CREATE TABLE
insert into child values (1), (2)
> INSERT 0 2
alter table t add primary key using index by_id
> ERROR 23502
update t set id = 3 where id is null
> UPDATE 1
alter table t add constraint up foreign key (size) references t, add constraint t_pkey primary key using index by_id
> ALTER TABLE
select conname, pg_get_constraintdef(oid), conindid::regclass from pg_constraint where conrelid in ('t'::regclass, 'child'::regclass) order by 1
> child_parent_fkey|FOREIGN KEY (parent) REFERENCES t(id) ON DELETE CASCADE|t_pkey
> positive|CHECK ((size > 0))|-
> t_code|UNIQUE (code) INCLUDE (note)|t_code
> t_pkey|PRIMARY KEY (id) INCLUDE (size)|t_pkey
> up|FOREIGN KEY (size) REFERENCES t(id)|t_pkey
select attname from pg_attribute where attrelid = 't'::regclass and attnum > 0 and attnotnull
> id
select * from t where id = 2
> 2|b|1|NULL
select * from t where code = 'c'
> 3|c|3|y
insert into t values (1, 'z')
> ERROR 23505
insert into child values (4)
> ERROR 23503
insert into child values (3)
> INSERT 0 1
delete from t where id = 3
> DELETE 1
select * from child order by 1
> 1
> 2
-- Replacing the primary key
create unique index wider on t (size, id) nulls not distinct
> CREATE INDEX
alter table t add primary key using index wider
> ERROR 42P16
alter table t drop constraint t_pkey cascade, add constraint t_pkey primary key using index wider
> ALTER TABLE
select indexrelid::regclass, indkey from pg_index where indrelid = 't'::regclass and indisprimary
> t_pkey|3 1
insert into t values (7, 'n', null)
> ERROR 23502
select * from t order by size, id
> 2|b|1|NULL
> 1|a|2|x
