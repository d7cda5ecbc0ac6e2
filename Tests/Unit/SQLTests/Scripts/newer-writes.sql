-- PostgreSQL 18. MERGE with RETURNING, BY SOURCE and views, and OLD and NEW in RETURNING.
create table stock (item int primary key, n int default 7, twice int generated always as (n * 2) stored)
> CREATE TABLE
create table moves (item int, n int)
> CREATE TABLE
insert into stock values (1, 10), (2, 20), (3, 30)
> INSERT 0 3
insert into moves values (2, 5), (3, -30), (4, 1)
> INSERT 0 3
begin
> BEGIN
with m as (merge into stock s using moves m on s.item = m.item when matched and s.n + m.n = 0 then delete when matched then update set n = s.n + m.n when not matched by target then insert values (m.item) when not matched by source then update set n = 0 returning merge_action() as action, m.item as source, m is null as lone, s.*, old.n as before, new.n as after) select * from m order by item
> UPDATE|NULL|t|1|0|0|10|0
> UPDATE|2|f|2|25|50|20|25
> DELETE|3|f|3|30|60|30|NULL
> INSERT|4|f|4|7|14|NULL|7
select * from stock order by item
> 1|0|0
> 2|25|50
> 4|7|14
rollback
> ROLLBACK
begin
> BEGIN
merge into stock s using moves m on s.item = m.item when not matched by source then delete returning *
> NULL|NULL|1|10|20
> MERGE 1
merge into stock s using moves m on s.item = m.item when not matched then insert values (m.item, m.n) returning old, new, (select merge_action() || m.item)
> NULL|(4,1,2)|INSERT4
> MERGE 1
merge into stock s using moves m on s.item = m.item and m.n < 0 when matched then delete returning old, new, new is null, s.tableoid::regclass
> (3,30,60)|NULL|t|stock
> MERGE 1
merge into stock s using (select 1 as item where false) m on s.item < m.item when not matched by source and s.item = 4 then do nothing when not matched by source then update set n = -1 when not matched then do nothing
> MERGE 1
select * from stock order by item
> 2|-1|-2
> 4|1|2
rollback
> ROLLBACK
merge into stock s using moves m on true when not matched by source then update set n = m.n
> ERROR 42P01
merge into stock s using moves m on true when not matched by source then delete when not matched by source and s.n > 0 then do nothing
> ERROR 42601
merge into stock s using moves m on true when matched and merge_action() = 'UPDATE' then delete
> ERROR 42601
select merge_action()
> ERROR 42601
update stock set n = 1 returning merge_action()
> ERROR 42601
with m as (merge into stock using moves on false when matched then delete) select * from m
> ERROR 0A000

-- OLD and NEW.
insert into stock values (5, 50) returning old.*, new.*, old is null, new
> NULL|NULL|NULL|5|50|100|t|(5,50,100)
> INSERT 0 1
update stock set n = n + 1, item = 6 where item = 5 returning old.*, new.*, n, old, new.n - old.n
> 5|50|100|6|51|102|51|(5,50,100)|1
> UPDATE 1
update stock set n = n where item = 6 returning old.n, old.item, (select max(m.n) + old.n from moves m where m.item < new.item)
> 51|6|56
> UPDATE 1
insert into stock values (6, 1), (7, 2) on conflict (item) do update set n = excluded.n + stock.n returning old.n, new.n, old.item is null, old
> 51|52|f|(6,51,102)
> NULL|2|t|NULL
> INSERT 0 2
delete from stock where item = 7 returning old.*, new.*, new is null
> 7|2|4|NULL|NULL|NULL|t
> DELETE 1
update stock as old set n = 3 where item = 6 returning old.n, new.n
> 3|3
> UPDATE 1
update stock set n = 4 from moves as new where stock.item = 6 and new.item = 4 returning old.n, new.n
> 3|1
> UPDATE 1
update stock set n = old.n
> ERROR 42P01
select old.n from stock
> ERROR 42P01
create function clamp() returns trigger language plpgsql as $$ begin new.n := least(new.n, 100); return new; end $$
> CREATE FUNCTION
create trigger clamp before insert or update on stock for each row execute function clamp()
> CREATE TRIGGER
update stock set n = 500 where item = 6 returning old.n, new.n, new.twice
> 4|100|200
> UPDATE 1
insert into stock values (6, 0) on conflict (item) do update set n = 99 returning old.n, new.n
> 100|99
> INSERT 0 1
drop trigger clamp on stock
> DROP TRIGGER

-- Partitions.
create table parts (k int primary key, v text) partition by range (k)
> CREATE TABLE
create table low partition of parts for values from (0) to (10)
> CREATE TABLE
create table high (v text, k int not null)
> CREATE TABLE
alter table parts attach partition high for values from (10) to (20)
> ALTER TABLE
insert into parts values (1, 'a'), (2, 'b'), (11, 'c')
> INSERT 0 3
update parts set k = 12, v = 'moved' where k = 1 returning old.*, new.*, tableoid::regclass
> 1|a|12|moved|high
> UPDATE 1
update parts set v = 'kept' where k = 2 returning old.v, new.v
> b|kept
> UPDATE 1
insert into parts values (11, 'd'), (3, 'e') on conflict (k) do update set v = excluded.v returning old.*, new.*
> 11|c|11|d
> NULL|NULL|3|e
> INSERT 0 2
with m as (merge into parts p using (values (2), (13)) s (k) on p.k = s.k when matched then update set k = 14 when not matched then insert values (s.k, 'new') when not matched by source and p.k = 3 then delete returning merge_action(), old.k, new.k, p.tableoid::regclass) select * from m order by 1
> DELETE|3|NULL|low
> INSERT|NULL|13|high
> UPDATE|2|14|high

-- Views.
create view few (id, amount, negated) as select item, n, -n from stock where n < 25 with check option
> CREATE VIEW
alter view few alter amount set default 11
> ALTER VIEW
begin
> BEGIN
with m as (merge into few f using moves m on f.id = m.item and m.item < 4 when matched then update set amount = f.amount + 1 when not matched and m.item = 4 then insert (id) values (m.item) when not matched by source then delete returning merge_action(), f.*, old.negated, new.negated) select * from m order by id
> DELETE|1|10|-10|-10|NULL
> UPDATE|2|21|-21|-20|-21
> INSERT|4|11|-11|NULL|-11
select * from stock order by item
> 2|21|42
> 3|30|60
> 4|11|22
> 6|99|198
rollback
> ROLLBACK
merge into few f using moves m on f.id = m.item when matched then update set amount = 99
> ERROR 44000
merge into few f using moves m on f.id = m.item when matched then update set negated = 1
> ERROR 0A000
merge into few f using (values (8)) m (id) on f.id = m.id when not matched then insert values (m.id, 80)
> ERROR 44000
update few set amount = 9 where id = 1 returning old, new.negated
> (1,10,-10)|-9
> UPDATE 1
create view totals as select item, sum(n) as total from moves group by item
> CREATE VIEW
merge into totals t using stock s on t.item = s.item when matched then delete
> ERROR 55000
create table journal (entry text)
> CREATE TABLE
create function journal() returns trigger language plpgsql as $$ begin insert into journal values (concat_ws(' ', tg_op, old, new)); if new.item = 6 then return null; end if; return coalesce(new, old); end $$
> CREATE FUNCTION
create trigger a instead of update on totals for each row execute function journal()
> CREATE TRIGGER
merge into totals t using stock s on t.item = s.item when matched then update set total = 1 when not matched then insert values (s.item, 0)
> ERROR 55000
create trigger b instead of insert or delete on totals for each row execute function journal()
> CREATE TRIGGER
with m as (merge into totals t using stock s on t.item = s.item when matched then update set total = t.total + s.n when not matched then insert values (s.item, 0) when not matched by source then delete returning merge_action(), t.*, old.total) select * from m order by item
> INSERT|1|0|NULL
> UPDATE|2|25|5
> UPDATE|3|0|-30
> DELETE|4|1|1
select * from journal order by 1
> DELETE (4,1)
> INSERT (1,0)
> INSERT (6,0)
> UPDATE (2,5) (2,25)
> UPDATE (3,-30) (3,0)
merge into totals t using stock s on t.item = s.item when not matched and s.item = 1 then insert values (s.item, 5) returning t.*
> 1|5
> MERGE 1
merge into totals t using stock s on t.item = s.item when matched then do nothing
> MERGE 0
update totals set total = 0 where item = 4 returning old.total, new.total
> 1|0
> UPDATE 1
create trigger c instead of delete on few for each row execute function journal()
> CREATE TRIGGER
merge into few f using moves m on f.id = m.item when matched then update set amount = 1 when not matched by source then delete
> ERROR 0A000

-- Routines.
create function restock(wanted int) returns table (action text, before int, after int) language sql begin atomic merge into stock s using (values (wanted)) w (item) on s.item = w.item when matched then update set n = 0 when not matched by source and s.n < 0 then delete returning merge_action(), old.n, new.n; end
> CREATE FUNCTION
select * from restock(2)
> UPDATE|20|0
do $$ begin execute pg_get_functiondef('restock'::regproc); end $$
> DO
select * from restock(3)
> UPDATE|30|0
create function emptied(wanted int) returns text language plpgsql as $$ declare action text; begin merge into stock s using (values (wanted)) w (item) on s.item = w.item when matched then delete returning merge_action() into action; return action || found; end $$
> CREATE FUNCTION
select emptied(3)
> DELETEtrue

-- SET EXPRESSION.
create table boxes (w int, h int, area int generated always as (w + h) stored check (area < 100) unique)
> CREATE TABLE
insert into boxes values (2, 3), (4, 5)
> INSERT 0 2
alter table boxes alter area set expression as (w * h)
> ALTER TABLE
insert into boxes values (1, 1) returning area
> 1
> INSERT 0 1
select area from boxes where area > 1 order by area
> 6
> 20
alter table boxes alter area set expression as (w * h * 10)
> ERROR 23514
alter table boxes alter area set expression as (1)
> ERROR 23505
alter table boxes alter area set expression as (area)
> ERROR 42P17
alter table boxes alter area set expression as (random())
> ERROR 42P17
alter table boxes alter w set expression as (1)
> ERROR 55000
create table labels (area int references boxes (area))
> CREATE TABLE
insert into labels values (6)
> INSERT 0 1
alter table boxes alter area set expression as (w)
> ERROR 23503

-- A new column of a partitioned table keeps the expression that a partition has set for another one.
create table crates (k int, size int generated always as (k + 1) stored) partition by list (k)
> CREATE TABLE
create table crates_1 partition of crates for values in (1)
> CREATE TABLE
alter table crates_1 alter size set expression as (k + 10)
> ALTER TABLE
alter table crates add label text
> ALTER TABLE
insert into crates (k) values (1) returning size
> 11
> INSERT 0 1
