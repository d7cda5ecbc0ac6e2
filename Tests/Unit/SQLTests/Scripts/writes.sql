create table t (k integer primary key, v integer, u text unique)
> CREATE TABLE
insert into t select g, g * 10, 'u' || g from generate_series(1, 5) g
> INSERT 0 5
-- ON CONFLICT
insert into t values (1, 0, 'new') on conflict do nothing
> INSERT 0 0
insert into t values (9, 0, 'u1') on conflict do nothing
> INSERT 0 0
insert into t values (9, 0, 'u1') on conflict (k) do nothing
> ERROR 23505
insert into t values (9, 7, 'u1') on conflict (u) do update set v = t.v + excluded.v returning *
> 1|17|u1
> INSERT 0 1
insert into t values (2, 1), (6, 60) on conflict on constraint t_pkey do update set v = excluded.v returning k, v
> 2|1
> 6|60
> INSERT 0 2
insert into t values (2, 1), (2, 2) on conflict (k) do update set v = excluded.v
> ERROR 21000
insert into t values (7, 1), (7, 2) on conflict do nothing returning *
> 7|1|NULL
> INSERT 0 1
insert into t values (2, 5) on conflict (k) do update set v = 5 where t.v > 100
> INSERT 0 0
insert into t values (2, 5) on conflict (v) do nothing
> ERROR 42P10
insert into t values (2, 5) on conflict do update set v = 1
> ERROR 42601
insert into t values (2, 5) on conflict (k) do update set u = 'u3'
> ERROR 23505
insert into t values (2, 5) on conflict (k) do update set v = v + 1
> ERROR 42702
-- UPDATE and DELETE
update t set k = k + 100 where k > 5 returning k
> 106
> 107
> UPDATE 2
update t set k = 1 where k = 2
> ERROR 23505
update t set (v, u) = (0, 'zero') where k = 3 returning *
> 3|0|zero
> UPDATE 1
update t set v = default where k = 4 returning v
> NULL
> UPDATE 1
update t set v = 1, v = 2
> ERROR 42601
update t set nothing = 1
> ERROR 42703
update t set v = (select max(v) from t) + 1 where k < 3 returning v
> 61
> 61
> UPDATE 2
with changed as (update t set v = s.v from (values (1, 11), (5, 55)) s (k, v) where t.k = s.k returning t.k, s.v) select * from changed order by k
> 1|11
> 5|55
update t set v = 1 from generate_series(1, 3) where k = 1
> UPDATE 1
update t set v = sum(v)
> ERROR 42803
delete from t using (values (106), (106), (107)) d (k) where t.k = d.k
> DELETE 2
delete from t where k = 99
> DELETE 0
insert into t select k + 10, v from t
> INSERT 0 5
select * from t order by k
> 1|1|u1
> 2|61|u2
> 3|0|zero
> 4|NULL|u4
> 5|55|u5
> 11|1|NULL
> 12|61|NULL
> 13|0|NULL
> 14|NULL|NULL
> 15|55|NULL
with moved as (delete from t where k > 10 returning *) select count(*), (select count(*) from t) from moved
> 5|10
with a as (insert into t values (20, 1) returning k), b as (insert into t select k + 1, 2 from a returning k) select * from b
> 21
with unused as (delete from t where k >= 20) select 1
> 1
select k from t order by k
> 1
> 2
> 3
> 4
> 5
select k from t where k < 3 order by k for update
> 1
> 2
select k from t order by k limit 1 for share skip locked
> 1
select count(*) from t for update
> ERROR 0A000
-- Transactions
begin
> BEGIN
insert into t values (30)
> INSERT 0 1
savepoint a
> SAVEPOINT
insert into t values (31)
> INSERT 0 1
savepoint b
> SAVEPOINT
insert into t values (30)
> ERROR 23505
select 1
> ERROR 25P02
rollback to b
> ROLLBACK
select k from t where k >= 30 order by k
> 30
> 31
rollback to a
> ROLLBACK
release b
> ERROR 3B001
rollback to a
> ROLLBACK
release a
> RELEASE
commit
> COMMIT
select k from t where k >= 30
> 30
begin
> BEGIN
delete from t
> DELETE 6
select 1 / 0
> ERROR 22012
commit
> ROLLBACK
select count(*) from t
> 6
savepoint outside
> ERROR 25P01
commit
> COMMIT
begin read only
> BEGIN
insert into t values (40)
> ERROR 25006
rollback
> ROLLBACK
begin isolation level serializable
> BEGIN
show transaction_isolation
> serializable
> SHOW
select count(*) from t
> 6
set transaction isolation level read committed
> ERROR 25001
rollback
> ROLLBACK
begin isolation level repeatable read
> BEGIN
update t set v = 2 where k = 1
> UPDATE 1
select v from t where k = 1
> 2
commit and chain
> COMMIT
show transaction_isolation
> repeatable read
> SHOW
end
> COMMIT
insert into t values (50); insert into t values (50)
> ERROR 23505
insert into t values (51); commit; insert into t values (51)
> ERROR 23505
select k from t where k >= 50
> 51
truncate t
> TRUNCATE TABLE
select count(*) from t
> 0
-- Prepared statements and settings
prepare put (integer, text) as insert into t (k, u) values ($1, $2) returning u
> PREPARE
execute put (1, 'one')
> one
> INSERT 0 1
execute put (1)
> ERROR 42601
prepare put as select 1
> ERROR 42P05
prepare get as select u from t where k = $1
> PREPARE
execute get (1)
> one
deallocate put
> DEALLOCATE
execute put (2, 'two')
> ERROR 26000
deallocate all
> DEALLOCATE ALL
set time zone 'America/New_York'
> SET
select timestamptz '2021-03-14 02:30', timestamptz '2021-11-07 01:30', timestamptz '2021-03-13 12:00' + interval '1 day'
> 2021-03-14 03:30:00-04|2021-11-07 01:30:00-05|2021-03-14 12:00:00-04
begin
> BEGIN
set local time zone 'Asia/Tokyo'
> SET
show timezone
> Asia/Tokyo
> SHOW
commit
> COMMIT
show timezone
> America/New_York
> SHOW
reset timezone
> RESET
set timezone = 'Nowhere/Land'
> ERROR 22023
set nothing = 1
> ERROR 42704
set statement_timeout = '2s'
> SET
select current_setting('statement_timeout'), set_config('application_name', 'test', false), current_setting('a.b', true)
> 2s|test|NULL
reset statement_timeout
> RESET
