create table t (k int primary key, n int)
create view v as select k from t
-- Functions and procedures
create function plus(a int, b int default 1) returns int immutable strict leakproof parallel safe cost 5 return a + b
create function minus(int, int) returns int language sql immutable strict parallel restricted as 'select $1 - $2'
create function listed(variadic keys int[]) returns table (k int) language sql stable rows 3 security definer set search_path = public as 'select unnest(keys)'
create procedure store(inout a int, out b int) begin atomic insert into t values (a, plus(a)) returning k, n; end
create function doubled(t) returns int language sql as 'select $1.n * 2'
create view attributes as select t.doubled from t
create function fire() returns trigger language plpgsql as 'begin return new; end'
comment on function fire is 'function'
-- Aggregates, operators and casts
create aggregate total(int) (sfunc = plus, stype = int, initcond = '0', sspace = 8, finalfunc = int4abs, finalfunc_modify = shareable, combinefunc = plus, msfunc = plus, minvfunc = minus, mstype = int, minitcond = '0', mfinalfunc = int4abs, mfinalfunc_modify = read_write)
create aggregate highest(int) (sfunc = int4larger, stype = int, sortop = >)
create operator === (function = int4eq, leftarg = int, rightarg = int, commutator = ===, restrict = eqsel, join = eqjoinsel, hashes, merges)
create operator !== (function = int4ne, leftarg = int, rightarg = int, negator = ===)
create type mood as enum ('ok')
create function score(mood) returns int return 1
create cast (mood as int) with function score(mood) as implicit
create cast (varchar as mood) with inout as assignment
create cast (mood as date) with inout
alter table t add check (plus(n) !== 0)
-- Triggers
create trigger a before insert or update of n on t for each row when (new.n > 0) execute function fire('argument')
create trigger b after update on t referencing old table as earlier new table as later execute function fire()
create trigger c after delete or truncate on t execute function fire()
create constraint trigger d after insert on t from t deferrable initially deferred for each row execute function fire()
create trigger e instead of insert on v for each row execute function fire()
alter table t enable replica trigger a, enable always trigger b, disable trigger c
comment on trigger a on t is 'trigger'
