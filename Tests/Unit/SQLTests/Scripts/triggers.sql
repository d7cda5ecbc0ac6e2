-- Each trigger appends to a journal, which `seen` returns and empties.
create table journal (n serial primary key, line text)
> CREATE TABLE
create function seen() returns setof text language sql as $$ with gone as (delete from journal returning *) select line from gone order by n $$
> CREATE FUNCTION
create function note() returns trigger language plpgsql as $$ begin insert into journal (line) values (concat_ws(' ', tg_name, tg_table_name, tg_when, tg_level, tg_op, old, new, tg_argv[0])); if tg_level = 'STATEMENT' then return null; elsif tg_op = 'DELETE' then return old; end if; return new; end $$
> CREATE FUNCTION
create table item (id int primary key, price int, label text unique)
> CREATE TABLE
create trigger br before insert or update or delete on item for each row execute function note('it''s', 7)
> CREATE TRIGGER
create trigger ar after insert or update or delete on item for each row execute function note()
> CREATE TRIGGER
create trigger bs before insert or update or delete or truncate on item execute function note()
> CREATE TRIGGER
create trigger "as" after insert or update or delete or truncate on item execute function note()
> CREATE TRIGGER

-- The order of firing.
insert into item values (1, 10, 'a'), (2, 20, 'b')
> INSERT 0 2
select seen()
> bs item BEFORE STATEMENT INSERT
> br item BEFORE ROW INSERT (1,10,a) it's
> br item BEFORE ROW INSERT (2,20,b) it's
> ar item AFTER ROW INSERT (1,10,a)
> ar item AFTER ROW INSERT (2,20,b)
> as item AFTER STATEMENT INSERT
update item set id = id + 10 returning *
> 11|10|a
> 12|20|b
> UPDATE 2
update item set price = 0 where id = 99
> UPDATE 0
select seen()
> bs item BEFORE STATEMENT UPDATE
> br item BEFORE ROW UPDATE (1,10,a) (11,10,a) it's
> br item BEFORE ROW UPDATE (2,20,b) (12,20,b) it's
> ar item AFTER ROW UPDATE (1,10,a) (11,10,a)
> ar item AFTER ROW UPDATE (2,20,b) (12,20,b)
> as item AFTER STATEMENT UPDATE
> bs item BEFORE STATEMENT UPDATE
> as item AFTER STATEMENT UPDATE
insert into item values (11, 1, 'x'), (3, 30, 'c') on conflict (id) do update set price = excluded.price returning *
> 11|1|a
> 3|30|c
> INSERT 0 2
insert into item values (3, 0, 'z') on conflict do nothing
> INSERT 0 0
select seen()
> bs item BEFORE STATEMENT INSERT
> bs item BEFORE STATEMENT UPDATE
> br item BEFORE ROW INSERT (11,1,x) it's
> br item BEFORE ROW UPDATE (11,10,a) (11,1,a) it's
> br item BEFORE ROW INSERT (3,30,c) it's
> ar item AFTER ROW UPDATE (11,10,a) (11,1,a)
> ar item AFTER ROW INSERT (3,30,c)
> as item AFTER STATEMENT UPDATE
> as item AFTER STATEMENT INSERT
> bs item BEFORE STATEMENT INSERT
> br item BEFORE ROW INSERT (3,0,z) it's
> as item AFTER STATEMENT INSERT
with gone as (delete from item where id = 3 returning *) insert into item select id + 1, price, 'd' from gone
> INSERT 0 1
-- The order among the queries of WITH is undefined.
select seen() order by 1
> ar item AFTER ROW DELETE (3,30,c)
> ar item AFTER ROW INSERT (4,30,d)
> as item AFTER STATEMENT DELETE
> as item AFTER STATEMENT INSERT
> br item BEFORE ROW DELETE (3,30,c) it's
> br item BEFORE ROW INSERT (4,30,d) it's
> bs item BEFORE STATEMENT DELETE
> bs item BEFORE STATEMENT INSERT
insert into item values (5, 0, 'e'), (6, 0, 'e')
> ERROR 23505
truncate item
> TRUNCATE TABLE
select seen()
> bs item BEFORE STATEMENT TRUNCATE
> as item AFTER STATEMENT TRUNCATE

-- Modes.
alter table item disable trigger user, enable replica trigger br, enable always trigger ar, enable trigger bs
> ALTER TABLE
insert into item values (1, 10, 'a')
> INSERT 0 1
set session_replication_role = replica
> SET
insert into item values (2, 20, 'b')
> INSERT 0 1
reset session_replication_role
> RESET
select seen()
> bs item BEFORE STATEMENT INSERT
> ar item AFTER ROW INSERT (1,10,a)
> br item BEFORE ROW INSERT (2,20,b) it's
> ar item AFTER ROW INSERT (2,20,b)
alter table item disable trigger absent
> ERROR 42704
alter trigger br on item rename to ar
> ERROR 42710
alter trigger br on item rename to early
> ALTER TRIGGER
comment on trigger early on item is 'first'
> COMMENT
select tgname, tgtype, tgenabled, tgargs, obj_description(oid, 'pg_trigger'), pg_get_triggerdef(oid) from pg_trigger where tgrelid = 'item'::regclass order by 1
> ar|29|A|\x|NULL|CREATE TRIGGER ar AFTER INSERT OR DELETE OR UPDATE ON script.item FOR EACH ROW EXECUTE FUNCTION note()
> as|60|D|\x|NULL|CREATE TRIGGER "as" AFTER INSERT OR DELETE OR UPDATE OR TRUNCATE ON script.item FOR EACH STATEMENT EXECUTE FUNCTION note()
> bs|62|O|\x|NULL|CREATE TRIGGER bs BEFORE INSERT OR DELETE OR UPDATE OR TRUNCATE ON script.item FOR EACH STATEMENT EXECUTE FUNCTION note()
> early|31|R|\x69742773003700|first|CREATE TRIGGER early BEFORE INSERT OR DELETE OR UPDATE ON script.item FOR EACH ROW EXECUTE FUNCTION note('it''s', '7')
select trigger_name, event_manipulation, action_order, action_timing, action_statement from information_schema.triggers where event_object_table = 'item' and action_orientation = 'ROW' order by 1, 2
> ar|DELETE|1|AFTER|EXECUTE FUNCTION note()
> ar|INSERT|1|AFTER|EXECUTE FUNCTION note()
> ar|UPDATE|1|AFTER|EXECUTE FUNCTION note()
> early|DELETE|1|BEFORE|EXECUTE FUNCTION note('it''s', '7')
> early|INSERT|1|BEFORE|EXECUTE FUNCTION note('it''s', '7')
> early|UPDATE|1|BEFORE|EXECUTE FUNCTION note('it''s', '7')
drop trigger early on item
> DROP TRIGGER
drop trigger early on item
> ERROR 42704
drop trigger if exists early on absent
> DROP TRIGGER
alter table item disable trigger all
> ALTER TABLE

-- Conditions and columns.
create trigger dearer after update of price on item for each row when (new.price > old.price) execute function note()
> CREATE TRIGGER
create trigger changed after update on item for each row when (old.* is distinct from new.*) execute function note()
> CREATE TRIGGER
alter table item rename price to cost
> ALTER TABLE
alter table item add extra int
> ALTER TABLE
update item set cost = 15
> UPDATE 2
update item set cost = 15
> UPDATE 2
update item set extra = 1 where id = 1
> UPDATE 1
select seen()
> changed item AFTER ROW UPDATE (1,10,a,) (1,15,a,)
> dearer item AFTER ROW UPDATE (1,10,a,) (1,15,a,)
> changed item AFTER ROW UPDATE (2,20,b,) (2,15,b,)
> changed item AFTER ROW UPDATE (1,15,a,) (1,15,a,1)
select pg_get_triggerdef(oid), pg_get_triggerdef(oid, true) from pg_trigger where tgname in ('dearer', 'changed') order by tgname
> CREATE TRIGGER changed AFTER UPDATE ON script.item FOR EACH ROW WHEN ((old.* IS DISTINCT FROM new.*)) EXECUTE FUNCTION note()|CREATE TRIGGER changed AFTER UPDATE ON item FOR EACH ROW WHEN (old.* IS DISTINCT FROM new.*) EXECUTE FUNCTION note()
> CREATE TRIGGER dearer AFTER UPDATE OF cost ON script.item FOR EACH ROW WHEN ((new.cost > old.cost)) EXECUTE FUNCTION note()|CREATE TRIGGER dearer AFTER UPDATE OF cost ON item FOR EACH ROW WHEN (new.cost > old.cost) EXECUTE FUNCTION note()
alter table item alter cost type bigint
> ERROR 0A000
alter table item drop cost
> ERROR 2BP01
alter table item drop cost cascade, drop extra
> ALTER TABLE
-- PostgreSQL would still compare the values of the dropped columns.
update item set id = id
> UPDATE 2
delete from journal
> DELETE 0
create or replace trigger changed before update on item for each row execute function suppress_redundant_updates_trigger()
> CREATE TRIGGER
update item set label = case id when 1 then 'a' else 'q' end returning *
> 2|q
> UPDATE 1

-- Invalid definitions.
create trigger changed after insert on item execute function note()
> ERROR 42710
create trigger bad instead of insert on item for each row execute function note()
> ERROR 42809
create trigger bad after truncate on item for each row execute function note()
> ERROR 0A000
create trigger bad after insert on item for each row when (old.id > 0) execute function note()
> ERROR 42P17
create trigger bad after insert on item when (new.id > 0) execute function note()
> ERROR 42P17
create trigger bad after insert on item for each row when (new.id > (select 1)) execute function note()
> ERROR 0A000
create trigger bad after update of id, id on item execute function note()
> ERROR 42701
create trigger bad after insert on item execute function seen()
> ERROR 42P17
create trigger bad after insert on item execute function absent()
> ERROR 42883
create trigger bad before insert on item referencing new table as n execute function note()
> ERROR 42P17
create trigger bad after insert on item referencing old table as o execute function note()
> ERROR 42P17
create trigger bad after insert or update on item referencing new table as n execute function note()
> ERROR 0A000
create trigger bad after insert on journal_n_seq execute function note()
> ERROR 42809

-- A BEFORE trigger replaces or cancels a row, and sees the earlier ones. The statement itself does not see them.
create table ranked (id int primary key, earlier int not null, total int, body text)
> CREATE TABLE
create index on ranked (earlier)
> CREATE INDEX
create function rank_row() returns trigger language plpgsql as $$ begin if new.id < 0 then return null; end if; select count(*) into new.earlier from ranked where total is not null; return new; end $$
> CREATE FUNCTION
create trigger ranking before insert or update on ranked for each row execute function rank_row()
> CREATE TRIGGER
insert into ranked (id, total) values (1, 1), (-1, 1), (2, 1), (3, 1) returning *
> 1|0|1|NULL
> 2|1|1|NULL
> 3|2|1|NULL
> INSERT 0 3
update ranked r set total = (select sum(total) from ranked where id <= r.id) returning *
> 1|3|1|NULL
> 2|3|2|NULL
> 3|3|3|NULL
> UPDATE 3
insert into ranked select id + 3, 0, null, repeat('x', 300000) from ranked
> INSERT 0 3
update ranked set id = id + 10 where id > 4
> UPDATE 2
select id, length(body) from ranked where earlier = 3 order by 1
> 1|NULL
> 2|NULL
> 3|NULL
> 4|300000
> 15|300000
> 16|300000
create function meddle() returns trigger language plpgsql as $$ begin if pg_trigger_depth() = 1 then update ranked set total = total + 1 where id = 2; end if; return old; end $$
> CREATE FUNCTION
create trigger meddling before delete on ranked for each row execute function meddle()
> CREATE TRIGGER
delete from ranked where id = 2
> ERROR 27000
delete from ranked where id in (1, 2)
> ERROR 27000
delete from ranked where id = 1
> DELETE 1
create table chain (depth int)
> CREATE TABLE
create function extend() returns trigger language plpgsql as $$ begin insert into chain values (pg_trigger_depth()); return null; end $$
> CREATE FUNCTION
create trigger extending after insert on chain for each row when (new.depth < 3) execute function extend()
> CREATE TRIGGER
insert into chain values (0)
> INSERT 0 1
select * from chain order by 1
> 0
> 1
> 2
> 3
drop function extend
> ERROR 2BP01
drop function extend cascade
> DROP FUNCTION
insert into chain values (0)
> INSERT 0 1

-- Transition tables, and the actions of foreign keys.
create table tree (id int primary key, parent int references tree on delete cascade)
> CREATE TABLE
create table leaf (id int references tree on delete set null)
> CREATE TABLE
create function summarize() returns trigger language plpgsql as $$ begin insert into journal (line) select concat_ws(' ', tg_table_name, tg_op, count(*), sum(id)) from changed; return null; end $$
> CREATE FUNCTION
create trigger removed after delete on tree referencing old table as changed execute function summarize()
> CREATE TRIGGER
create trigger added after insert on tree referencing new table as changed execute function summarize()
> CREATE TRIGGER
create trigger orphaned after update on leaf for each row execute function note()
> CREATE TRIGGER
insert into tree values (1, null), (2, 1), (3, 2), (4, null)
> INSERT 0 4
delete from tree where id = 1
> DELETE 1
insert into leaf values (4)
> INSERT 0 1
delete from tree
> DELETE 1
select seen()
> tree INSERT 4 10
> tree DELETE 3 6
> tree DELETE 1 4
> orphaned leaf AFTER ROW UPDATE (4) ()
alter table leaf disable trigger all
> ALTER TABLE
insert into leaf values (-1)
> INSERT 0 1
alter table leaf enable trigger all
> ALTER TABLE
insert into leaf values (-2)
> ERROR 23503
set session_replication_role = replica
> SET
insert into leaf values (-3)
> INSERT 0 1
reset session_replication_role
> RESET

-- Deferred triggers.
create table entry (id int)
> CREATE TABLE
create constraint trigger balanced after insert on entry deferrable initially deferred for each row execute function note()
> CREATE TRIGGER
create constraint trigger other after insert on entry from leaf deferrable for each row execute function note()
> CREATE TRIGGER
select conname, contype, pg_get_constraintdef(c.oid), pg_get_triggerdef(t.oid) from pg_constraint c join pg_trigger t on tgconstraint = c.oid where conrelid = 'entry'::regclass order by 1
> balanced|t|TRIGGER DEFERRABLE INITIALLY DEFERRED|CREATE CONSTRAINT TRIGGER balanced AFTER INSERT ON script.entry DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION note()
> other|t|TRIGGER DEFERRABLE|CREATE CONSTRAINT TRIGGER other AFTER INSERT ON script.entry FROM leaf DEFERRABLE INITIALLY IMMEDIATE FOR EACH ROW EXECUTE FUNCTION note()
begin
> BEGIN
insert into entry values (1)
> INSERT 0 1
select seen()
> other entry AFTER ROW INSERT (1)
set constraints other deferred
> SET CONSTRAINTS
savepoint s
> SAVEPOINT
insert into entry values (2)
> INSERT 0 1
set constraints balanced immediate
> SET CONSTRAINTS
select seen()
> balanced entry AFTER ROW INSERT (1)
> balanced entry AFTER ROW INSERT (2)
rollback to s
> ROLLBACK
alter table entry add more int
> ERROR 55006
rollback to s
> ROLLBACK
insert into entry values (3)
> INSERT 0 1
select seen()
commit
> COMMIT
select seen()
> balanced entry AFTER ROW INSERT (1)
> balanced entry AFTER ROW INSERT (3)
> other entry AFTER ROW INSERT (3)
alter table entry drop constraint balanced
> ERROR 2BP01
drop table leaf
> DROP TABLE
select tgname from pg_trigger where tgrelid = 'entry'::regclass
> balanced

-- Events beyond work_mem.
set work_mem = 64
> SET
create table wide (id int, filler text)
> CREATE TABLE
create function number() returns trigger language plpgsql as $$ begin insert into journal (line) values (new.id + length(new.filler)); return null; end $$
> CREATE FUNCTION
create constraint trigger numbering after insert on wide initially deferred for each row execute function number()
> CREATE TRIGGER
create trigger added after insert on wide referencing new table as changed execute function summarize()
> CREATE TRIGGER
begin
> BEGIN
insert into wide select g, repeat('x', 4000) from generate_series(1, 40) g
> INSERT 0 40
savepoint s
> SAVEPOINT
insert into wide select g, repeat('y', 5000) from generate_series(1, 40) g
> INSERT 0 40
rollback to s
> ROLLBACK
insert into wide select g, repeat('z', 6000) from generate_series(1, 30) g
> INSERT 0 30
commit
> COMMIT
select string_agg(line, ',') from seen() line
> wide INSERT 40 820,wide INSERT 30 465,4001,4002,4003,4004,4005,4006,4007,4008,4009,4010,4011,4012,4013,4014,4015,4016,4017,4018,4019,4020,4021,4022,4023,4024,4025,4026,4027,4028,4029,4030,4031,4032,4033,4034,4035,4036,4037,4038,4039,4040,6001,6002,6003,6004,6005,6006,6007,6008,6009,6010,6011,6012,6013,6014,6015,6016,6017,6018,6019,6020,6021,6022,6023,6024,6025,6026,6027,6028,6029,6030
reset work_mem
> RESET

-- Views.
create view labels as select distinct id, upper(label) as label from item order by id
> CREATE VIEW
create trigger bad before insert on labels for each row execute function note()
> ERROR 42809
create trigger redirect instead of insert or update or delete on labels for each row execute function note()
> CREATE TRIGGER
create trigger around after update on labels execute function note()
> CREATE TRIGGER
insert into labels values (7) returning *
> 7|NULL
> INSERT 0 1
update labels set label = label || n from (values ('!')) v(n) where id = 1 returning *
> 1|A!|!
> UPDATE 1
delete from labels where id = 2 returning label
> Q
> DELETE 1
select seen()
> redirect labels INSTEAD OF ROW INSERT (7,)
> redirect labels INSTEAD OF ROW UPDATE (1,A) (1,A!)
> around labels AFTER STATEMENT UPDATE
> redirect labels INSTEAD OF ROW DELETE (2,Q)
create view constant as select 1 as n
> CREATE VIEW
delete from constant
> ERROR 55000
create trigger redirect instead of delete on constant for each row execute function note()
> CREATE TRIGGER
delete from constant returning n
> 1
> DELETE 1
drop function note cascade
> DROP FUNCTION
select * from labels
> 1|A
> 2|Q
delete from labels
> ERROR 55000

create table page (title text, body text, terms tsvector)
> CREATE TABLE
create trigger indexing before insert or update on page for each row execute function tsvector_update_trigger(terms, 'pg_catalog.english', title, body)
> CREATE TRIGGER
insert into page values ('Cats of', 'the running dogs'), (null, 'mice') returning terms
> 'cat':1 'dog':5 'run':4
> 'mice':1
> INSERT 0 2
update page set terms = null returning terms
> NULL
> NULL
> UPDATE 2

-- The action of a foreign key counts as a trigger, but its AFTER triggers fire with those of the statement.
create table depths (n serial, line text)
> CREATE TABLE
create function note_depth() returns trigger language plpgsql as $$ begin insert into depths (line) values (concat_ws(' ', tg_name, old, pg_trigger_depth())); return coalesce(new, old); end $$
> CREATE FUNCTION
create table folder (id int primary key, parent int references folder on delete cascade on update set null)
> CREATE TABLE
insert into folder values (1, null), (2, 1), (3, 2), (4, null), (5, 4)
> INSERT 0 5
create table shortcut (folder int references folder on update cascade)
> CREATE TABLE
create trigger before_statement before update on shortcut execute function note_depth()
> CREATE TRIGGER
create trigger before_row before update or delete on folder for each row execute function note_depth()
> CREATE TRIGGER
create trigger after_row after update or delete on folder for each row execute function note_depth()
> CREATE TRIGGER
create trigger only_direct after update or delete on folder for each row when (pg_trigger_depth() = 0) execute function note_depth()
> CREATE TRIGGER
delete from folder where id = 1
> DELETE 1
update folder set id = 6 where id = 4
> UPDATE 1
select line from depths order by line collate "C"
> after_row (1,) 1
> after_row (2,1) 1
> after_row (3,2) 1
> after_row (4,) 1
> after_row (5,4) 1
> before_row (1,) 1
> before_row (2,1) 2
> before_row (3,2) 2
> before_row (4,) 1
> before_row (5,4) 2
> before_statement 2
> only_direct (1,) 1
> only_direct (4,) 1
create table pinned (folder int not null references folder on delete set null)
> CREATE TABLE
insert into pinned values (5)
> INSERT 0 1
delete from folder where id = 5
> ERROR 23502
select pg_trigger_depth()
> 0

-- The action for one key sees what the triggers of the action for an earlier key have done.
create table team (id int primary key)
> CREATE TABLE
create table player (id int primary key, team int references team on delete cascade on update cascade, seen int default 0)
> CREATE TABLE
create table moves (n serial, line text)
> CREATE TABLE
create function note_move() returns trigger language plpgsql as $$ begin insert into moves (line) values (concat_ws(' ', tg_name, old, new)); return coalesce(new, old); end $$
> CREATE FUNCTION
create function note_all_gone() returns trigger language plpgsql as $$ begin insert into moves (line) select concat_ws(' ', tg_name, count(*)) from gone; return null; end $$
> CREATE FUNCTION
create function touch_next() returns trigger language plpgsql as $$ begin if pg_trigger_depth() = 2 then update player set seen = seen + 1 where id = old.id + 1; end if; return coalesce(new, old); end $$
> CREATE FUNCTION
create trigger touching before update of team or delete on player for each row execute function touch_next()
> CREATE TRIGGER
create trigger each_row after update of team or delete on player for each row execute function note_move()
> CREATE TRIGGER
create trigger first_of_all before delete on player execute function note_move()
> CREATE TRIGGER
create trigger last_of_all after delete on player referencing old table as gone execute function note_all_gone()
> CREATE TRIGGER
insert into team select generate_series(1, 200)
> INSERT 0 200
insert into player values (1, 2), (2, 3), (3, 65), (4, 66), (5, 200)
> INSERT 0 5
begin
> BEGIN
delete from team
> DELETE 200
select line from moves order by n
> first_of_all
> each_row (1,2,0)
> each_row (2,3,1)
> each_row (3,65,1)
> each_row (4,66,1)
> each_row (5,200,1)
> last_of_all 5
rollback
> ROLLBACK
begin
> BEGIN
delete from team where id between 4 and 6
> DELETE 3
select line from moves order by n
> first_of_all
> last_of_all 0
rollback
> ROLLBACK
-- Each new key is the old key of the row before it.
begin
> BEGIN
update team set id = id - 1
> UPDATE 200
select * from player order by id
> 1|1|0
> 2|2|1
> 3|64|1
> 4|65|1
> 5|199|1
rollback
> ROLLBACK
-- A row of the same key still must not change.
update player set team = 2 where id = 2
> UPDATE 1
delete from team
> ERROR 27000
drop table player
> DROP TABLE
-- The trigger of a partition deletes a row of a later key.
create table player (id int, team int references team on delete set null) partition by range (id)
> CREATE TABLE
create table young partition of player for values from (0) to (10)
> CREATE TABLE
create table older partition of player default
> CREATE TABLE
create function remove_older() returns trigger language plpgsql as $$ begin delete from player where id = old.id + 10; return new; end $$
> CREATE FUNCTION
create trigger removing before update on young for each row execute function remove_older()
> CREATE TRIGGER
insert into player values (1, 1), (11, 2), (12, 3)
> INSERT 0 3
delete from team
> DELETE 200
select * from player order by id
> 1|NULL
> 12|NULL
