-- What a view, a policy, a standard body and a stored expression keep of their literals, calls and fields.
create type mood as enum ('sad', 'ok')
create type pair as (a int, b mood)
create schema other
create table t (k int primary key, p pair, at timestamptz)
create operator other.### (leftarg = int, rightarg = int, function = int4pl)
set timezone = 'Asia/Tokyo'
create view v as select round(k, 1), k operator(other.###) 1 as next, (p).b = 'ok' as fine, '{t}'::regclass[], 'other'::regnamespace from t where at < '2030-01-01'
create materialized view m as select 'sad'::mood with no data
create policy early on t using (at < '2030-01-01' and p <> '(1,sad)'::pair)
create function f() returns mood return 'ok'::mood
create table defaults (a timestamptz default '2030-01-01', b regtype default 'mood[]', c regclass[] default '{t}', d regnamespace default 'other', e text default 'ok'::mood)
