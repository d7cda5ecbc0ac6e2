-- The first clause whose condition holds decides.
create table stock (item int primary key, n int not null default 7 check (n < 1000), tags text[], twice int generated always as (2 * n) stored)
> CREATE TABLE
create table moves (item int, n int)
> CREATE TABLE
insert into stock (item, n) values (1, 10), (2, 20), (3, 30)
> INSERT 0 3
insert into moves values (1, 5), (2, -20), (3, 0), (4, 4), (5, null), (6, -1)
> INSERT 0 6
merge into stock s using moves m on s.item = m.item when matched and m.n = 0 then do nothing when matched and s.n + m.n = 0 then delete when matched then update set n = s.n + m.n, tags[1] = 'moved' when not matched and n > 0 then insert values (item, n) when not matched and n is null then insert (item, n, tags[1]) values (item, default, 'new')
> MERGE 4
select * from stock order by 1
> 1|15|{moved}|30
> 3|30|NULL|60
> 4|4|NULL|8
> 5|7|{new}|14
with big as (select * from moves where n > 0) merge into stock using big b join (values (1), (4)) v (item) using (item) on stock.item = b.item when matched then update set (n, tags) = (select sum(n), array['sum'] from stock)
> MERGE 2
merge into stock s using stock t on s.item = t.item + 1 when not matched then insert values (t.item + 1, t.n) when matched then update set item = s.item + 100
> MERGE 4
select * from stock order by 1
> 1|56|{sum}|112
> 2|56|NULL|112
> 3|30|NULL|60
> 6|7|NULL|14
> 104|56|{sum}|112
> 105|7|{new}|14
with gone as (delete from moves where item > 4 returning item) merge into stock using gone on stock.item = gone.item when matched then delete
> MERGE 1
merge into stock using generate_series(1000, 3499) g on item = g when not matched then insert values (g, g % 100)
> MERGE 2500
merge into stock using generate_series(1000, 3499) g on item = g when matched and n = g % 100 then delete
> MERGE 2500
prepare add (int, int) as merge into stock using (select $1 as k) v on item = k when matched then update set n = n + $2 when not matched then insert values (k, $2)
> PREPARE
execute add (9, 1)
> MERGE 1
execute add (9, 2)
> MERGE 1
select n, twice, tableoid::regclass from stock where item = 9
> 3|6|stock

-- A row can be changed only once.
merge into stock using (values (1), (1)) v (k) on item = k when matched then update set n = 0
> ERROR 21000
merge into stock using (values (1), (1)) v (k) on item = k when matched then delete
> ERROR 21000
merge into stock using (values (1, true), (1, false)) v (k, wanted) on item = k when matched and wanted then update set n = 0
> MERGE 1
merge into stock using (values (50), (50)) v (k) on item = k when not matched then insert values (k)
> ERROR 23505

-- Errors.
merge into stock using moves m on false when not matched then insert default values
> ERROR 23502
merge into stock using moves m on stock.item = m.item when matched then update set n = 1000
> ERROR 23514
merge into stock using moves m on stock.item = m.item when matched then update set twice = 1
> ERROR 428C9
merge into stock using moves m on true when matched then delete when matched and m.n > 0 then do nothing
> ERROR 42601
merge into stock using stock on true when matched then delete
> ERROR 42712
merge into stock using moves m on true when not matched then insert values (stock.item)
> ERROR 42P01
merge into stock using moves m on true when not matched then insert values (max(m.item))
> ERROR 42803
merge into stock using moves m on true when not matched then insert values (generate_series(1, 2))
> ERROR 0A000
merge into stock using moves m on true when matched and count(*) > 0 then delete
> ERROR 42803
merge into stock using moves m on true when matched and 1 then delete
> ERROR 42804
merge into stock using (select stock.n) m on true when matched then delete
> ERROR 42P01
with recursive m as (select 1) merge into stock using m on true when matched then delete
> ERROR 42601

-- Triggers, foreign keys and PL/pgSQL.
create table log (id serial, entry text)
> CREATE TABLE
create function note() returns trigger language plpgsql as $$ begin insert into log (entry) values (concat_ws(' ', tg_when, tg_op, tg_level, old.item, new.item)); if new.n = 13 then return null; end if; return coalesce(new, old); end $$
> CREATE FUNCTION
create trigger a before insert or update or delete on stock execute function note()
> CREATE TRIGGER
create trigger b before insert or update or delete on stock for each row execute function note()
> CREATE TRIGGER
create trigger c after insert or update or delete on stock for each row execute function note()
> CREATE TRIGGER
create trigger d after insert or update or delete on stock execute function note()
> CREATE TRIGGER
create table orders (item int references stock on delete cascade)
> CREATE TABLE
insert into orders values (1), (9)
> INSERT 0 2
create function put(k int, v int) returns text language plpgsql as $$ declare rows int; begin merge into stock using (select) s on item = k when matched and v = 0 then delete when matched then update set n = v when not matched then insert values (k, v); get diagnostics rows = row_count; return rows || ' ' || found; end $$
> CREATE FUNCTION
select put(9, 0)
> 1 true
select entry from log order by id
> BEFORE INSERT STATEMENT
> BEFORE UPDATE STATEMENT
> BEFORE DELETE STATEMENT
> BEFORE DELETE ROW 9
> AFTER DELETE ROW 9
> AFTER DELETE STATEMENT
> AFTER UPDATE STATEMENT
> AFTER INSERT STATEMENT
select put(1, 13), put(1, 14), put(70, 13), put(70, 1)
> 0 false|1 true|0 false|1 true
select entry from log where entry like '%ROW%' order by id
> BEFORE DELETE ROW 9
> AFTER DELETE ROW 9
> BEFORE UPDATE ROW 1 1
> BEFORE UPDATE ROW 1 1
> AFTER UPDATE ROW 1 1
> BEFORE INSERT ROW 70
> BEFORE INSERT ROW 70
> AFTER INSERT ROW 70
select * from orders
> 1
merge into orders using (values (8)) v (k) on item = k when not matched then insert values (k)
> ERROR 23503
