-- The objects of CREATE STATISTICS in the catalog.
create table t as select g % 4 as a, g % 2 as b, 'N' || g % 2 as c, '1'::json as d from generate_series(1, 40) g
create view listed as select pg_get_statisticsobjdef(oid), stxkeys, stxkind, stxstattarget, obj_description(oid, 'pg_statistic_ext') from pg_statistic_ext order by stxname
> CREATE VIEW
create statistics s on b, a from t
> CREATE STATISTICS
create statistics s on b, a from t
> ERROR 42710
create statistics if not exists s on b, c from t
> CREATE STATISTICS
create statistics e (mcv, ndistinct) on lower(c), (a + b), a from t
> CREATE STATISTICS
create statistics one on (a + 1) from t
> CREATE STATISTICS
create statistics bad on a from t
> ERROR 42P17
create statistics bad on a, a from t
> ERROR 42701
create statistics bad on a, x from t
> ERROR 42703
create statistics bad on a, d from t
> ERROR 0A000
create statistics bad (x) on a, b from t
> ERROR 42601
create statistics bad (mcv) on (a + 1) from t
> ERROR 0A000
create statistics bad on a, a, a, a, a, a, a, a, a from t
> ERROR 54011
create statistics bad on a, b from missing
> ERROR 42P01
create statistics bad on a, b from t, t
> ERROR 0A000
create statistics bad on stxkind, stxkeys from listed
> ERROR 42809
comment on statistics s is 'both'
> COMMENT
alter statistics s set statistics 50
> ALTER STATISTICS
alter statistics s set statistics -2
> ERROR 22023
alter statistics missing set statistics 1
> ERROR 42704
alter statistics if exists missing set statistics 1
> ALTER STATISTICS
alter statistics e rename to s
> ERROR 42710
alter statistics e rename to f
> ALTER STATISTICS
alter table t rename a to z
> ALTER TABLE
table listed
> CREATE STATISTICS script.f (ndistinct, mcv) ON z, lower(c), (z + b) FROM t|1|{d,m,e}|-1|NULL
> CREATE STATISTICS script.one ON (z + 1) FROM t||{e}|-1|NULL
> CREATE STATISTICS script.s ON z, b FROM t|1 2|{d,f,m}|50|both
analyze t
> ANALYZE
select statistics_name, attnames, exprs, n_distinct, dependencies, most_common_freqs, array(select unnest(most_common_base_freqs) order by 1) from pg_stats_ext where statistics_name <> 'one' order by 1
> f|{z}|{lower(c),"(z + b)"}|{"1, -1": 4, "1, -2": 4, "-1, -2": 4, "1, -1, -2": 4}|NULL|{0.25,0.25,0.25,0.25}|{0.03125,0.03125,0.0625,0.0625}
> s|{z,b}|NULL|{"1, 2": 4}|{"1 => 2": 1.000000}|{0.25,0.25,0.25,0.25}|{0.125,0.125,0.125,0.125}
select expr, null_frac from pg_stats_ext_exprs order by 1
> (z + 1)|0
> (z + b)|0
> lower(c)|0
select pg_describe_object(classid, objid, 0), refobjsubid, deptype from pg_depend join pg_statistic_ext s on objid = s.oid and stxname = 's' order by 2
> statistics object s|0|n
> statistics object s|1|a
> statistics object s|2|a
create table u (first int, like t including all)
> CREATE TABLE
select stxname, stxkeys, pg_get_statisticsobjdef_columns(oid) from pg_statistic_ext where stxrelid = 'u'::regclass order by 3
> u_expr_stat||(z + 1)
> u_z_b_stat|2 3|z, b
> u_z_expr_expr_stat|2|z, lower(c), (z + b)
drop table u
> DROP TABLE
alter table t drop c
> ALTER TABLE
drop statistics one, missing
> ERROR 42704
drop statistics if exists one, missing
> DROP STATISTICS
alter table t alter b type bigint
> ALTER TABLE
select stxname from pg_statistic_ext
> s
create schema script_other
> CREATE SCHEMA
alter statistics s set schema script_other
> ALTER STATISTICS
select pg_statistics_obj_is_visible(oid) from pg_statistic_ext
> f
drop schema script_other
> ERROR 2BP01
drop table t
> DROP TABLE
drop schema script_other
> DROP SCHEMA
table listed
