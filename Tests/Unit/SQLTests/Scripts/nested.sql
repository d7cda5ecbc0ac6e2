-- A volatile function sees earlier writes. Its caller and a stable function do not.
create table t (id int primary key, n int)
> CREATE TABLE
create index on t (n)
> CREATE INDEX
insert into t values (1, 10), (2, 20), (3, 30)
> INSERT 0 3
create function total() returns int language sql as 'select sum(n) from t'
> CREATE FUNCTION
create function steady_total() returns int stable language sql as 'select sum(n) from t'
> CREATE FUNCTION
create function bump(k int) returns int language sql as 'update t set n = n + 1 where id = k returning n'
> CREATE FUNCTION
create function put(k int) returns int language sql as 'insert into t values (k, 0); select k'
> CREATE FUNCTION
select bump(3), total(), steady_total(), (select n from t where id = 3) from generate_series(1, 2)
> 31|61|60|30
> 32|62|60|30
begin
> BEGIN
update t set n = n + 100 where id > 1
> UPDATE 2
select bump(3), put(g), (select count(*) from t where id <= g), (select n from t where id = 3 + g - g), steady_total() from generate_series(4, 6) g
> 133|4|3|132|262
> 134|5|3|132|262
> 135|6|3|132|262
update t set n = steady_total() where id > 3 returning n
> 265
> 265
> 265
> UPDATE 3
update t set n = total() where id > 3 returning n
> 1060
> 1855
> 3445
> UPDATE 3
rollback
> ROLLBACK
insert into t select g, total() from generate_series(4, 6) g returning n
> 62
> 124
> 248
> INSERT 0 3
insert into t select id + 10, total() * 0 from t
> INSERT 0 6
delete from t where id > 3
> DELETE 9
update t set n = bump(id) where id = 1
> ERROR 27000
update t set n = bump(3) where id > 1
> ERROR 27000
select * from t order by n
> 1|10
> 2|20
> 3|32
create function cheat() returns int stable language sql as 'delete from t returning 1'
> CREATE FUNCTION
select cheat()
> ERROR 0A000
create function indirect() returns text stable language plpgsql as $$ begin perform bump(1); return (select n from t where id = 1) || '/' || steady_total(); end $$
> CREATE FUNCTION
select indirect()
> 10/62
create function fresh() returns int language plpgsql as $$ begin perform bump(1); return steady_total(); end $$
> CREATE FUNCTION
select steady_total(), fresh(), steady_total()
> 63|64|63
begin read only
> BEGIN
select bump(1)
> ERROR 25006
rollback
> ROLLBACK
create temp table scratch (n int)
> CREATE TABLE
create function scribble() returns int language sql as 'insert into scratch values (1) returning n'
> CREATE FUNCTION
select scribble(), (select count(*) from scratch where n <= g) from generate_series(1, 2) g
> 1|0
> 1|0
do $$ begin perform bump(1); begin perform scribble(); begin perform scribble(); raise 'x'; exception when others then null; end; exception when others then null; end; end $$
> DO
select count(*) from scratch
> 3
drop table scratch
> DROP TABLE

-- Foreign keys are checked at the end of their own statement.
create table tree (id int primary key, parent int references tree)
> CREATE TABLE
create function careful(k int) returns int language plpgsql as $$ begin perform bump(1); insert into tree values (99, 98); return 0; exception when foreign_key_violation then return k; end $$
> CREATE FUNCTION
insert into tree select careful(g), 3 - g from generate_series(1, 2) g
> INSERT 0 2
insert into tree select careful(g), case when g = 3 then 77 end from generate_series(3, 4) g
> ERROR 23503

-- Schema changes.
create function run(text) returns int language plpgsql as $$ begin execute $1; return 1; end $$
> CREATE FUNCTION
select run('alter table t add x int') from t
> ERROR 55006
update t set n = run('drop table t')
> ERROR 55006
select run('truncate t') from t
> ERROR 55006
select run('vacuum t')
> ERROR 25001
select run('commit')
> ERROR 0A000
select run('copy t to stdout')
> ERROR 0A000
select run('create table made (a int); insert into made values (4)')
> 1
create function peek() returns text language sql as 'select made::text from made'
> CREATE FUNCTION
select peek()
> (4)
alter table made add b int default 5
> ALTER TABLE
select peek()
> (4,5)
do $$ declare k int := 6; begin create table copied as select k as v; begin drop table copied; raise 'x'; exception when others then insert into copied values (k + 1); end; end $$
> DO
select * from copied
> 6
> 7

-- Results of bodies in SQL.
create function wrong() returns int language sql as 'select true'
> ERROR 42P13
create function wrong() returns int language sql as 'select 1, 2'
> ERROR 42P13
create function wrong() returns t language sql as 'select 1'
> ERROR 42P13
create function wrong() returns int language sql as 'delete from t'
> ERROR 42P13
create function wrong() returns int language sql as 'select $1'
> ERROR 42P02
create function rows_of(n int) returns setof t language sql as 'select id, n::numeric from t where id <= rows_of.n order by 1'
> CREATE FUNCTION
select * from rows_of(2)
> 1|13
> 2|20
create function whole(r t) returns t language sql as 'select t from t where id = r.id + 1'
> CREATE FUNCTION
select whole(t) from t order by id
> (2,20)
> (3,32)
> NULL
create function pair() returns record language sql as $$ select 1, 'a' $$
> CREATE FUNCTION
select pair(), * from pair() p(a bigint, b text)
> (1,a)|1|a
create function many() returns setof int language sql as 'select generate_series(1, 1100)'
> CREATE FUNCTION
select count(*), sum(m) from many() m
> 1100|605550
create function fact(n int) returns numeric immutable language sql as 'select case when n = 0 then 1 else n * fact(n - 1) end'
> CREATE FUNCTION
select fact(20)
> 2432902008176640000
select fact(-1)
> ERROR 54001

-- SET clauses.
set app.a = 'outer'
> SET
create function configured(text) returns text set app.a = 'inner' language plpgsql as $$ begin execute $1; return current_setting('app.a'); end $$
> CREATE FUNCTION
select configured('select'), current_setting('app.a')
> inner|outer
select configured('set local app.a = brief'), current_setting('app.a')
> brief|outer
select configured('select 1 / 0')
> ERROR 22012
show app.a
> outer
> SHOW
select configured('set app.a = lasting'), current_setting('app.a')
> lasting|lasting

-- Procedures.
create procedure steps(inout k int) language plpgsql as $$ declare r record; begin for r in select generate_series(1, 20) g loop insert into copied values (r.g * 100); if r.g % 2 = 0 then commit; else rollback; end if; end loop; k := 10 / k; end $$
> CREATE PROCEDURE
call steps(5)
> 2
> CALL
call steps(0)
> ERROR 22012
select count(*), sum(v) from copied
> 22|22013
begin
> BEGIN
call steps(5)
> ERROR 2D000
rollback
> ROLLBACK
select run('call steps(5)')
> ERROR 2D000
do $$ declare k int := 1; begin call steps(k); commit; set transaction isolation level serializable; commit and chain; insert into copied values (-k - length(current_setting('transaction_isolation'))); end $$
> DO
select min(v) from copied
> -22
do $$ begin commit; exception when division_by_zero then null; end $$
> ERROR 2D000

-- Cursors.
create function opened(c refcursor) returns refcursor language plpgsql as $$ begin open c scroll for select id from t order by id; return c; end $$
> CREATE FUNCTION
begin
> BEGIN
select opened('ids')
> ids
delete from t
> DELETE 3
fetch last from ids
> 3
> FETCH 1
fetch backward 5 from ids
> 2
> 1
> FETCH 2
select name, is_scrollable, is_holdable from pg_cursors
> ids|t|f
rollback
> ROLLBACK
begin
> BEGIN
declare c cursor for select v from copied where v between 6 and 7
> DECLARE CURSOR
savepoint s
> SAVEPOINT
delete from copied where current of c
> ERROR 24000
rollback to s
> ROLLBACK
fetch 2 from c
> 6
> 7
> FETCH 2
update copied set v = v + 1 where current of c returning v
> 8
> UPDATE 1
update copied set v = v + 1 where current of c returning v
> 9
> UPDATE 1
savepoint s
> SAVEPOINT
delete from t where current of c
> ERROR 24000
rollback to s
> ROLLBACK
delete from copied where current of c
> DELETE 1
delete from copied where current of c
> DELETE 0
delete from copied where current of missing
> ERROR 34000
rollback
> ROLLBACK
do $$ declare c cursor for select * from t order by id for update; begin for r in c loop update t set n = r.id * 7 where current of c; end loop; end $$
> DO
select * from t order by n
> 1|7
> 2|14
> 3|21
