-- Routing. One leaf has its columns in another order, and one partition has partitions.
create table t (k int, kind text default 'a', n int, primary key (k, kind)) partition by range (k)
> CREATE TABLE
create table low partition of t for values from (0) to (10)
> CREATE TABLE
create table mid (gone int, n int check (n <> 666), kind text not null, k int not null)
> CREATE TABLE
alter table mid drop gone
> ALTER TABLE
alter table t attach partition mid for values from (10) to (20)
> ALTER TABLE
create table high partition of t for values from (20) to (10000) partition by list (kind)
> CREATE TABLE
create table high_a partition of high for values in ('a')
> CREATE TABLE
create table high_rest partition of high default
> CREATE TABLE
create index on t (n)
> CREATE INDEX
create index on mid (kind)
> CREATE INDEX
insert into t values (21, 'b', 1), (1, 'a', 2), (11, 'a', 3), (21, 'a', 4), (2, 'b', null) returning tableoid::regclass, *
> high_rest|21|b|1
> low|1|a|2
> mid|11|a|3
> high_a|21|a|4
> low|2|b|NULL
> INSERT 0 5
insert into t values (-1)
> ERROR 23514
insert into t values (11)
> ERROR 23505
insert into t values (12, 'a', 666)
> ERROR 23514
insert into low values (10)
> ERROR 23514
insert into high values (5)
> ERROR 23514
insert into high_rest values (30, 'a')
> ERROR 23514
update low set k = 15
> ERROR 23514
update high set k = 15
> ERROR 23514
select * from only t
delete from only t
> DELETE 0

-- Pruning by literals, parameters, subqueries and outer rows.
select * from t where k = 11 and kind = 'a'
> 11|a|3
select * from t where k = 21 and kind = 'b'
> 21|b|1
select * from t where k = -5 and kind = 'b'
select * from t where k = 5000000000
select * from t where k in (1, 21, null) and (kind = 'a' or k < 2) order by 1, 2
> 1|a|2
> 21|a|4
select * from t where 11 >= k and k > 1 order by 1
> 2|b|NULL
> 11|a|3
select * from t where kind = 'a' and n > 2 order by 1
> 11|a|3
> 21|a|4
select * from t where k = (select max(k) from mid)
> 11|a|3
select g, (select sum(n) from t where k between g and g + 9) from generate_series(0, 30, 10) g
> 0|2
> 10|3
> 20|5
> 30|NULL
select g, t.tableoid::regclass, n from (values (1), (11), (12)) v (g) left join t on k = g order by 1
> 1|low|2
> 11|mid|3
> 12|NULL|NULL
select g, low.tableoid::regclass from (values (1), (11)) v (g) left join low on k = g order by 1
> 1|low
> 11|NULL
select tableoid::regclass::text, count(*) from t where tableoid <> 'mid'::regclass group by 1 order by 1
> high_a|1
> high_rest|1
> low|2
select tableoid from t, low
> ERROR 42702
select * from t order by k desc, kind desc limit 4
> 21|b|1
> 21|a|4
> 11|a|3
> 2|b|NULL
select n from t order by n limit 3 offset 2
> 3
> 4
> NULL
select * from t where n >= 3 order by k for update
> 11|a|3
> 21|a|4

-- Row movement, ON CONFLICT and MERGE.
update t set k = k + 11 where kind = 'a' returning tableoid::regclass, *
> mid|12|a|2
> high_a|22|a|3
> high_a|32|a|4
> UPDATE 3
update t set k = -1
> ERROR 23514
update t set k = 22 where k = 12
> ERROR 23505
update t set kind = 'c' from (values (32), (32)) v (x) where k = x returning tableoid::regclass, t.*
> high_rest|32|c|4
> UPDATE 1
insert into t values (12, 'a', 10), (3, 'a', 10), (22, 'a', 10) on conflict (k, kind) do update set n = t.n + excluded.n returning tableoid::regclass, *
> mid|12|a|12
> low|3|a|10
> high_a|22|a|13
> INSERT 0 3
insert into t values (12), (3), (12) on conflict (k, kind) do update set n = 0
> ERROR 21000
insert into t values (12) on conflict (k, kind) do update set k = 1
> ERROR 0A000
insert into t values (12), (13), (13) on conflict do nothing
> INSERT 0 1
merge into t using (values (2), (13), (14)) v (x) on k = x when matched and kind = 'b' then update set k = 19 when matched then delete when not matched then insert values (x)
> MERGE 3
insert into t select k + 1, kind, n from low
> INSERT 0 1
select tableoid::regclass, * from t order by k, kind
> low|3|a|10
> low|4|a|10
> mid|12|a|12
> mid|14|a|NULL
> mid|19|b|NULL
> high_rest|21|b|1
> high_a|22|a|13
> high_rest|32|c|4
create view small as select k, n from t where n < 50 with check option
> CREATE VIEW
update small set k = 5, n = 50 where k = 12
> ERROR 44000
update small set k = 5 where k = 12 returning *
> 5|12
> UPDATE 1
insert into t select g from generate_series(100, 3500) g
> INSERT 0 3401
insert into t select g from generate_series(7000, 3500, -1) g
> ERROR 23505
delete from t where k >= 100
> DELETE 3401
begin
> BEGIN
declare c cursor for select k from t where k + 0 = 14 for update
> DECLARE CURSOR
fetch c
> 14
> FETCH 1
update t set n = 14 where current of c returning *
> 14|a|14
> UPDATE 1
commit
> COMMIT

-- The leaves fire the row triggers, and the named table the statement triggers.
create table log (id serial, entry text)
> CREATE TABLE
create function note() returns trigger language plpgsql as $$ begin insert into log (entry) values (concat_ws(' ', tg_table_name, tg_when, tg_op, old, new)); if new.n = 99 then new.k = 9; end if; return coalesce(new, old); end $$
> CREATE FUNCTION
create function list() returns trigger language plpgsql as $$ begin insert into log (entry) select tg_table_name || ' has ' || r::text from changed r; return null; end $$
> CREATE FUNCTION
create trigger a before insert or update or delete on mid for each row execute function note()
> CREATE TRIGGER
create trigger b after insert or update or delete on t for each row execute function note()
> CREATE TRIGGER
create trigger c after update on t referencing new table as changed execute function list()
> CREATE TRIGGER
create trigger d after update on mid referencing new table as changed execute function list()
> CREATE TRIGGER
update t set k = 15 where k = 5
> UPDATE 1
update t set n = 99 where k = 15
> UPDATE 1
insert into t values (14) on conflict (k, kind) do update set n = 1
> INSERT 0 1
insert into t values (16, 'a', 99)
> ERROR 23514
select entry from log order by id
> mid BEFORE INSERT (12,a,15)
> low AFTER DELETE (5,a,12)
> mid AFTER INSERT (12,a,15)
> t has (15,a,12)
> mid BEFORE UPDATE (12,a,15) (99,a,15)
> mid BEFORE DELETE (12,a,15)
> mid AFTER DELETE (12,a,15)
> low AFTER INSERT (9,a,99)
> t has (9,a,99)
> mid BEFORE INSERT (,a,14)
> mid BEFORE UPDATE (14,a,14) (1,a,14)
> mid AFTER UPDATE (14,a,14) (1,a,14)
> t has (14,a,1)

-- A moved row is an update for the foreign keys to the table.
create table child (k int, kind text, foreign key (kind, k) references t (kind, k) on update cascade on delete set null) partition by list ((k % 2))
> CREATE TABLE
create table even partition of child for values in (0)
> CREATE TABLE
create table other partition of child default
> CREATE TABLE
insert into child values (14, 'a'), (21, 'b')
> INSERT 0 2
insert into child values (14, 'b')
> ERROR 23503
insert into even values (-2, 'a')
> ERROR 23503
update t set k = 41 where k = 14
> UPDATE 1
delete from high_rest
> DELETE 2
select tableoid::regclass, * from child where k % 2 = 1 or k % 2 is null order by k
> other|41|a
> other|NULL|NULL
create table strict (k int, kind text, foreign key (k, kind) references high)
> CREATE TABLE
insert into strict values (41, 'a')
> INSERT 0 1
delete from t where k = 41
> ERROR 23503
update t set k = 8 where k = 41
> ERROR 0A000
