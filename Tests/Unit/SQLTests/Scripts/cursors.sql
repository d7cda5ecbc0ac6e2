create table t (id integer primary key, v integer)
> CREATE TABLE
insert into t select g, g from generate_series(1, 4) g
> INSERT 0 4
create sequence s
> CREATE SEQUENCE
-- A rollback closes the cursors that were declared after its savepoint
begin
> BEGIN
declare older cursor for select id from t order by id
> DECLARE CURSOR
savepoint p
> SAVEPOINT
declare younger cursor for select id from t order by id
> DECLARE CURSOR
declare held cursor with hold for select 1
> DECLARE CURSOR
fetch older
> 1
> FETCH 1
rollback to p
> ROLLBACK
fetch older
> 2
> FETCH 1
fetch younger
> ERROR 34000
rollback to p
> ROLLBACK
fetch held
> ERROR 34000
rollback to p
> ROLLBACK
savepoint q
> SAVEPOINT
declare younger cursor for select 5
> DECLARE CURSOR
release q
> RELEASE
savepoint r
> SAVEPOINT
rollback to r
> ROLLBACK
fetch younger
> 5
> FETCH 1
rollback to p
> ROLLBACK
close younger
> ERROR 34000
rollback
> ROLLBACK
-- A cursor that locks rows skips those that its transaction has changed since
begin
> BEGIN
declare c cursor for select * from t order by id for update
> DECLARE CURSOR
declare plain cursor for select * from t order by id
> DECLARE CURSOR
update t set v = v where id = 1
> UPDATE 1
delete from t where id = 3
> DELETE 1
savepoint p
> SAVEPOINT
update t set v = 0 where id = 4
> UPDATE 1
rollback to p
> ROLLBACK
fetch all c
> 2|2
> 4|4
> FETCH 2
fetch all plain
> 1|1
> 2|2
> 3|3
> 4|4
> FETCH 4
declare d cursor for select v from t for share
> DECLARE CURSOR
update t set v = v + 1
> UPDATE 3
fetch all d
> FETCH 0
rollback
> ROLLBACK
-- DECLARE computes nothing, and an error belongs to the FETCH that meets it
begin
> BEGIN
declare counted cursor for select nextval('s') from t
> DECLARE CURSOR
close counted
> CLOSE CURSOR
select nextval('s')
> 1
declare sorted cursor for select 1 / (id - 2) from t order by 1
> DECLARE CURSOR
declare scrolling scroll cursor for select 1 / (id - 1) from t
> DECLARE CURSOR
select 'another statement'
> another statement
savepoint p
> SAVEPOINT
fetch sorted
> ERROR 22012
rollback to p
> ROLLBACK
fetch sorted
> ERROR 55000
rollback to p
> ROLLBACK
fetch scrolling
> ERROR 22012
rollback
> ROLLBACK
begin
> BEGIN
declare point cursor for select v from t where id = 1
> DECLARE CURSOR
update t set v = 100 where id = 1
> UPDATE 1
fetch point
> 1
> FETCH 1
rollback
> ROLLBACK
-- Moving backward
begin
> BEGIN
declare c cursor for select id from t order by id
> DECLARE CURSOR
fetch 2 c
> 1
> 2
> FETCH 2
fetch relative 0 c
> 2
> FETCH 1
move backward all c
> MOVE 1
fetch all c
> 1
> 2
> 3
> 4
> FETCH 4
fetch prior c
> 4
> FETCH 1
fetch first c
> 1
> FETCH 1
fetch next c
> 2
> FETCH 1
declare e cursor for select id from t order by id
> DECLARE CURSOR
move all e
> MOVE 4
fetch backward 2 e
> 4
> 3
> FETCH 2
declare large scroll cursor for select repeat('x', 1000) || g from generate_series(1, 3000) g
> DECLARE CURSOR
move 2500 large
> MOVE 2500
move backward 2000 large
> MOVE 2000
move all large
> MOVE 2500
declare forward_only no scroll cursor for select id from t order by id
> DECLARE CURSOR
fetch forward_only
> 1
> FETCH 1
fetch prior forward_only
> ERROR 55000
rollback
> ROLLBACK
begin
> BEGIN
declare c cursor for select id from t order by id for update
> DECLARE CURSOR
fetch c
> 1
> FETCH 1
fetch prior c
> ERROR 55000
rollback
> ROLLBACK
-- Options that exclude each other
declare c scroll no scroll cursor with hold for select 1
> ERROR 42P11
declare c cursor with hold for select * from t for update
> ERROR 0A000
declare c cursor with hold for with w as (delete from t returning *) select * from w
> ERROR 0A000
